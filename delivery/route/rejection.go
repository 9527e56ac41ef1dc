package route

import (
	"regexp"
	"strings"

	"quorumta/mail"
	"quorumta/policy"
)

// badDomainCode is the default enhanced code for next-hop errors (RFC 3463, section 3.2).
const badDomainCode = "5.1.2"

// sendmailErrors maps the keywords after "error:" in Sendmail tables to reply codes.
var sendmailErrors = map[string]mail.Reply{
	"nouser": {Code: 550, Enhanced: "5.1.1"}, "nohost": {Code: 550, Enhanced: "5.1.2"}, "usage": {Code: 550, Enhanced: "5.5.4"},
	"unavailable": {Code: 550, Enhanced: "5.0.0"}, "config": {Code: 550, Enhanced: "5.3.5"}, "protocol": {Code: 550, Enhanced: "5.5.0"},
	"tempfail": {Code: 451, Enhanced: "4.0.0"},
}

// enhancedCodePattern matches a leading enhanced status code.
var enhancedCodePattern = regexp.MustCompile(`^([45])\.\d{1,3}\.\d{1,3}( |$)`)

// ParseErrorReply parses the text after "error:" in a table: "5.7.1 text", "5.7.1:550 text", "nohost text", or plain
// text, which gets the enhanced code defaultCode.
func ParseErrorReply(text, defaultCode string) mail.Reply {
	text = strings.TrimSpace(text)
	word, rest, _ := strings.Cut(text, " ")
	reply, named := sendmailErrors[strings.ToLower(word)]
	if named {
		text = strings.TrimSpace(rest)
	} else {
		reply = mail.Reply{Code: 550, Enhanced: defaultCode}
	}
	coded := "ERROR:" + text
	if m := enhancedCodePattern.FindStringSubmatch(text); m != nil {
		coded = map[string]string{"4": "451 ", "5": "550 "}[m[1]] + text
	}
	if _, parsed, err := policy.ParseVerdict(coded); err == nil && text != "" {
		if named {
			parsed.Enhanced = reply.Enhanced
		}
		return parsed
	}
	reply.Text = text
	if text == "" {
		reply.Text = "delivery to this address is not permitted"
	}
	return reply
}

// parseRetryReply parses the text after "retry:" in a transport table into a 4xx reply.
func parseRetryReply(text string) mail.Reply {
	reply := ParseErrorReply(text, badDomainCode)
	if reply.Code >= 500 {
		reply.Code = 451
		reply.Enhanced = "4" + strings.TrimLeft(reply.Enhanced, "45")
	}
	return reply
}
