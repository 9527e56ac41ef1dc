package spf

import (
	"fmt"
	"net/netip"
	"regexp"
	"strconv"
	"strings"
)

// record is a parsed SPF record.
type record struct {
	directives []directive
	// redirect and explanation are the targets of redirect= and exp=, or nil.
	redirect, explanation macroString
}

// directive is a mechanism and the result that it yields if it matches.
type directive struct {
	result    Result
	mechanism string
	// domain is the target name, or nil for the record's own domain.
	domain macroString
	// net is the network of an ip4 or ip6 mechanism.
	net netip.Prefix
	// prefixLen4 and prefixLen6 are the prefix lengths of an a or mx mechanism.
	prefixLen4, prefixLen6 int
	// source is the directive's original text.
	source string
}

const version = "v=spf1"

// isRecord reports whether a TXT record is an SPF record (RFC 7208, section 4.5).
func isRecord(s string) bool {
	return len(s) >= len(version) && strings.EqualFold(s[:len(version)], version) && (len(s) == len(version) || s[len(version)] == ' ')
}

// qualifiers maps each qualifier to its result (section 4.6.2).
var qualifiers = map[byte]Result{'+': Pass, '-': Fail, '~': SoftFail, '?': Neutral}

// modifierPattern matches a name=value term (section 4.6.1).
var modifierPattern = regexp.MustCompile(`^([A-Za-z][-0-9A-Za-z_.]*)=(.*)$`)

// parseRecord parses an SPF record. Any invalid term is an error.
func parseRecord(s string) (*record, error) {
	r := &record{}
	for term := range strings.SplitSeq(s[len(version):], " ") {
		if term == "" {
			continue
		}
		var err error
		if found := modifierPattern.FindStringSubmatch(term); found != nil {
			err = r.setModifier(strings.ToLower(found[1]), found[2])
		} else {
			var d directive
			d, err = parseDirective(term)
			r.directives = append(r.directives, d)
		}
		if err != nil {
			return nil, fmt.Errorf("%q: %w", term, err)
		}
	}
	return r, nil
}

// setModifier stores a redirect or exp modifier. Unknown modifiers are only checked for syntax (section 6).
func (r *record) setModifier(name, value string) error {
	into := map[string]*macroString{"redirect": &r.redirect, "exp": &r.explanation}[name]
	if into == nil {
		_, err := parseMacroString(value, false)
		return err
	}
	if *into != nil {
		return fmt.Errorf("the modifier %s= appears twice", name)
	}
	var err error
	*into, err = parseDomain(value)
	return err
}

// parseDirective parses an optional qualifier and a mechanism.
func parseDirective(term string) (directive, error) {
	d := directive{result: Pass, source: term, prefixLen4: 32, prefixLen6: 128}
	if result, ok := qualifiers[term[0]]; ok {
		d.result = result
		term = term[1:]
	}
	end := strings.IndexAny(term, ":/")
	if end < 0 {
		end = len(term)
	}
	d.mechanism = strings.ToLower(term[:end])
	rest := term[end:]
	var err error
	switch d.mechanism {
	case "all":
		if rest != "" {
			err = errCharacter
		}
	case "include", "exists":
		err = d.parseTarget(rest)
		if rest == "" {
			err = errDomain
		}
	case "a", "mx":
		rest, err = d.cutPrefixLengths(rest)
		if err == nil {
			err = d.parseTarget(rest)
		}
	case "ptr":
		err = d.parseTarget(rest)
	case "ip4", "ip6":
		d.net, err = parseNet(d.mechanism, strings.TrimPrefix(rest, ":"))
	default:
		err = fmt.Errorf("unknown mechanism %q", d.mechanism)
	}
	return d, err
}

// parseTarget parses the optional ":domain-spec" of a mechanism.
func (d *directive) parseTarget(rest string) error {
	if rest == "" {
		return nil
	}
	name, ok := strings.CutPrefix(rest, ":")
	if !ok {
		return errCharacter
	}
	var err error
	d.domain, err = parseDomain(name)
	return err
}

// dualCIDR matches a dual-cidr-length (section 5.6) at the end of a mechanism.
var dualCIDR = regexp.MustCompile(`^(.*?)(?:/([0-9]+))?(?://([0-9]+))?$`)

// cutPrefixLengths stores the trailing prefix lengths of a mechanism and returns the text before them.
func (d *directive) cutPrefixLengths(rest string) (string, error) {
	found := dualCIDR.FindStringSubmatch(rest)
	if found == nil {
		return "", errCharacter
	}
	var err error
	if found[2] != "" {
		d.prefixLen4, err = parsePrefixLength(found[2], 32)
	}
	if found[3] != "" && err == nil {
		d.prefixLen6, err = parsePrefixLength(found[3], 128)
	}
	return found[1], err
}

// parsePrefixLength parses a prefix length of at most limit, without leading zeros.
func parsePrefixLength(s string, limit int) (int, error) {
	n, err := strconv.Atoi(s)
	if err != nil || n > limit || s != strconv.Itoa(n) {
		return 0, fmt.Errorf("invalid prefix length %q", s)
	}
	return n, nil
}

// parseNet parses the address or network of an ip4 or ip6 mechanism.
func parseNet(mechanism, s string) (netip.Prefix, error) {
	address, length, found := strings.Cut(s, "/")
	addr, err := netip.ParseAddr(address)
	if err != nil || addr.Is4() != (mechanism == "ip4") || addr.Zone() != "" {
		return netip.Prefix{}, fmt.Errorf("%q is not a valid %s address", address, mechanism)
	}
	n := addr.BitLen()
	if found {
		n, err = parsePrefixLength(length, n)
		if err != nil {
			return netip.Prefix{}, err
		}
	}
	return addr.Prefix(n)
}
