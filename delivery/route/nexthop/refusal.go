package nexthop

import (
	"regexp"
	"strings"

	"quorumta/internal/policy"
	"quorumta/mail"
)

// badDomain is for what is said of where mail goes (RFC 3463, section 3.2).
const badDomain = "5.1.2"

// words are those behind "error:" in Sendmail's tables, with the codes that they stand
// for.
var words = map[string]mail.Reply{
	"nouser": {Code: 550, Enhanced: "5.1.1"}, "nohost": {Code: 550, Enhanced: "5.1.2"}, "usage": {Code: 550, Enhanced: "5.5.4"},
	"unavailable": {Code: 550, Enhanced: "5.0.0"}, "config": {Code: 550, Enhanced: "5.3.5"}, "protocol": {Code: 550, Enhanced: "5.5.0"},
	"tempfail": {Code: 451, Enhanced: "4.0.0"},
}

// enhanced finds an enhanced code with a text behind it.
var enhanced = regexp.MustCompile(`^([45])\.\d{1,3}\.\d{1,3}( |$)`)

// Refusal reads what stands behind "error:" in a table: "5.7.1 text", "5.7.1:550 text",
// "nohost text", or a text alone, for which the enhanced code otherwise stands.
func Refusal(text, otherwise string) mail.Reply {
	text = strings.TrimSpace(text)
	word, rest, _ := strings.Cut(text, " ")
	reply, named := words[strings.ToLower(word)]
	if named {
		text = strings.TrimSpace(rest)
	} else {
		reply = mail.Reply{Code: 550, Enhanced: otherwise}
	}
	coded := "ERROR:" + text
	if m := enhanced.FindStringSubmatch(text); m != nil {
		coded = map[string]string{"4": "451 ", "5": "550 "}[m[1]] + text
	}
	if _, said, err := policy.ParseVerdict(coded); err == nil && text != "" {
		if named {
			said.Enhanced = reply.Enhanced
		}
		return said
	}
	if reply.Text = text; text == "" {
		reply.Text = "delivery to this address is not permitted"
	}
	return reply
}

// later reads what stands behind "retry:" in a transport table.
func later(text string) mail.Reply {
	reply := Refusal(text, badDomain)
	if reply.Code >= 500 {
		reply.Code = 451
		reply.Enhanced = "4" + strings.TrimLeft(reply.Enhanced, "45")
	}
	return reply
}
