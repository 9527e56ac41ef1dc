package queuecmd

import (
	"regexp"
	"strings"

	"quorumta/mail"
)

// senderPattern stands for the return paths that a program generates for each message or recipient, such as
// bounce-4711@news.example. A list of the past ones would reject its next message.
//
// Unlike the families by which delivery shares its turns, a pattern grants access, so it must not take john.doe or
// no-reply for a generated address.
type senderPattern struct {
	// prefix is the constant start of the local part: lowercase ASCII letters and at most one separator. It is "" if
	// the start varies.
	prefix string
	domain string
}

// minSeriesLength is the number of similar addresses that make a pattern if none of them is evidently generated.
const minSeriesLength = 3

var (
	// A local part is tagged (bounce+17), numbered (bounce17), or else variable if it has a digit or "=".
	taggedLocal   = regexp.MustCompile(`^([a-z]+[-+._])(.+)$`)
	numberedLocal = regexp.MustCompile(`^([a-z]+)[0-9]+$`)
	variableLocal = regexp.MustCompile(`^[a-z][-+._a-z]*[0-9=]|^[0-9]`)
	// encodedLocal matches a local part that starts with the recipient's, or with an SRS or BATV tag.
	encodedLocal = regexp.MustCompile(`^[^-+]+=`)
	// generatedLocal matches a local part that is named for bounces, encodes an address, or has a long ID.
	generatedLocal = regexp.MustCompile(`^bounces?[-+._0-9]|=|[0-9][a-z0-9]{9}`)
)

// senderPatternOf returns the pattern that an address may belong to.
func senderPatternOf(local, domain string) (p senderPattern, ok bool) {
	p.domain = domain
	if encodedLocal.MatchString(local) {
		return p, true
	}
	if m := taggedLocal.FindStringSubmatch(local); m != nil {
		p.prefix = m[1]
		return p, strings.ContainsAny(local, "+0123456789") || generatedLocal.MatchString(local)
	}
	if m := numberedLocal.FindStringSubmatch(local); m != nil {
		p.prefix = m[1]
	}
	return p, variableLocal.MatchString(local)
}

// localCondition returns the expression that tests the sender's local part for the pattern.
func (p senderPattern) localCondition() string {
	test := "startsWith(" + celString(p.prefix) + ")"
	switch {
	case p.prefix == "":
		test = `matches("[0-9=]")`
	case !strings.ContainsAny(p.prefix, "-+._"):
		test = `matches("^` + p.prefix + `[0-9]")`
	}
	return "sender.local.lowerAscii()." + test
}

// extractSenderPatterns removes the generated addresses from a set, and returns the patterns that replace them.
func extractSenderPatterns(addresses map[string]bool) (patterns []senderPattern) {
	members := map[senderPattern][]string{}
	evident := map[senderPattern]bool{}
	for address := range addresses {
		a, err := mail.ParseAddress(address)
		if err != nil || !(mail.Address{Local: a.Local}).IsASCII() {
			continue
		}
		local := strings.ToLower(a.Local)
		if p, ok := senderPatternOf(local, strings.ToLower(a.Domain)); ok {
			members[p] = append(members[p], address)
			evident[p] = evident[p] || generatedLocal.MatchString(local)
		}
	}
	for p, series := range members {
		if !evident[p] && len(series) < minSeriesLength {
			continue
		}
		patterns = append(patterns, p)
		for _, address := range series {
			delete(addresses, address)
		}
	}
	return patterns
}
