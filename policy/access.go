package policy

import (
	"fmt"
	"regexp"
	"strings"

	"quorumta/mail"
)

// Action is a parsed access table action.
type Action struct {
	// Verdict is accept, reject, defer, discard or hold. "" means no decision: evaluation continues with the next
	// rule.
	Verdict string
	// IfLaterVerdict, when set to accept or reject, makes Verdict replace that verdict of a later rule. Otherwise Verdict applies at
	// once.
	IfLaterVerdict string
	// Reply holds the parts of the SMTP reply that the action specifies.
	Reply mail.Reply
	// PrependField is a header field to prepend, as "Name: value".
	PrependField string
	// RedirectTo replaces the recipient (REDIRECT), and Bcc is an additional one (BCC).
	RedirectTo, Bcc string
	// NextHop overrides the next hop (FILTER), in transport(5) syntax.
	NextHop string
	// LogText is text to log, as a warning if Warn is set.
	LogText string
	Warn    bool
	// Restrictions holds the words of a main.cf restriction list.
	Restrictions []string
}

// accessVerdicts maps the keywords of access tables and policy services to verdicts. OK does not permit relaying:
// like DUNNO, it continues with the next rule.
var accessVerdicts = map[string]string{
	"ok": "", "dunno": "", "skip": "", "permit": "", "relay": "accept", "accept": "accept",
	"reject": "reject", "defer": "defer", "discard": "discard", "hold": "hold",
}

// argumentActions maps the remaining keywords to functions that store their argument.
var argumentActions = map[string]func(a *Action, rest string){
	"prepend":  func(a *Action, rest string) { a.PrependField = rest },
	"redirect": func(a *Action, rest string) { a.RedirectTo = rest },
	"bcc":      func(a *Action, rest string) { a.Bcc = rest },
	"filter":   func(a *Action, rest string) { a.NextHop = rest },
	"info":     func(a *Action, rest string) { a.LogText = rest },
	"warn": func(a *Action, rest string) {
		a.LogText = rest
		a.Warn = true
	},
	"defer_if_permit": func(a *Action, rest string) {
		a.Verdict = "defer"
		a.IfLaterVerdict = "accept"
		a.Reply = newAccessReply(0, replyClassByVerdict["defer"], rest)
	},
	"defer_if_reject": func(a *Action, rest string) {
		a.Verdict = "defer"
		a.IfLaterVerdict = "reject"
		a.Reply = newAccessReply(0, replyClassByVerdict["defer"], rest)
	},
}

// restrictionPattern matches the name of a main.cf restriction.
var restrictionPattern = regexp.MustCompile(`^(?:(?:permit|reject|defer|check|warn_if)_[a-z0-9_]+|sleep)$`)

// rejectionPattern matches a 4xx or 5xx code, with an optional enhanced code and optional text.
var rejectionPattern = regexp.MustCompile(`^([45]\d\d)(?:[ -]+([245]\.\d{1,3}\.\d{1,3}))?(?:[ -]+(.*))?$`)

// enhancedCodePattern matches an enhanced status code and optional text.
var enhancedCodePattern = regexp.MustCompile(`^([245]\.\d{1,3}\.\d{1,3})(?:[ :]+(.*))?$`)

// parseAccessAction parses a single-line action. An error describes the expected syntax.
func parseAccessAction(text string) (a Action, err error) {
	text = strings.TrimSpace(text)
	// Three digits are a reply code, which is parsed below.
	if text == "" || text[0] == '#' || (len(text) != 3 && strings.Trim(text, "0123456789") == "") {
		return a, nil // an all-numeric result means OK; POP-before-SMTP programs write these
	}
	word, rest, _ := strings.Cut(text, " ")
	word = strings.ToLower(strings.TrimSuffix(word, ","))
	rest = strings.TrimSpace(rest)
	if verdict, ok := accessVerdicts[word]; ok {
		a.Verdict = verdict
		if verdict == "reject" || verdict == "defer" {
			a.Reply = newAccessReply(0, replyClassByVerdict[verdict], rest)
		}
		return a, nil
	}
	if setArgument := argumentActions[word]; setArgument != nil {
		var a Action // this escapes to the heap; using the result variable would allocate on every call
		setArgument(&a, rest)
		if rest == "" && a.Verdict == "" && a.LogText == "" && word != "info" && word != "warn" {
			return Action{}, fmt.Errorf("action %q has a missing or invalid argument: %s", text, actionUsage[word])
		}
		return a, nil
	}
	if restrictionPattern.MatchString(word) {
		a.Restrictions = strings.FieldsFunc(text, func(r rune) bool { return r == ' ' || r == ',' })
		return a, nil
	}
	replyText := text
	enhancedCode := ""
	// Sendmail's access database has the form ERROR:code:text.
	if len(text) > len("error:") && strings.EqualFold(text[:len("error:")], "error:") {
		replyText, enhancedCode = parseSendmailError(text[len("error:"):])
	}
	if verdict, reply, ok := parseRejection(replyText); ok {
		if enhancedCode != "" {
			reply.Enhanced = replyClassByVerdict[verdict] + enhancedCode[1:]
		}
		return Action{Verdict: verdict, Reply: reply}, nil
	}
	return a, fmt.Errorf("%q is not a valid action: expected REJECT, DEFER, DISCARD, HOLD, RELAY, OK, DUNNO, another access(5) action or a reply such as 550 5.7.1 text", text)
}

// actionUsage shows the syntax of the actions that require an argument.
var actionUsage = map[string]string{
	"prepend": "expected PREPEND Name: value", "redirect": "expected REDIRECT ann@corp.example",
	"bcc": "expected BCC ann@corp.example", "filter": "expected FILTER smtp:[127.0.0.1]:10025",
}

// replyClassByVerdict maps a verdict to the first digit of its reply code.
var replyClassByVerdict = map[string]string{"reject": "5", "defer": "4"}

// parseSendmailError splits the text after Sendmail's "ERROR:", such as "5.7.1:550 text" or "550 text", into the reply
// and the enhanced code. The reply may be quoted.
func parseSendmailError(text string) (replyText, code string) {
	if before, after, ok := strings.Cut(text, ":"); ok && enhancedCodePattern.MatchString(strings.TrimSpace(before)) {
		code = strings.TrimSpace(before)
		text = after
	}
	return strings.TrimSpace(strings.Trim(strings.TrimSpace(text), `"`)), code
}

// parseRejection parses a 4xx or 5xx reply. ok is false if text is not one.
func parseRejection(text string) (verdict string, reply mail.Reply, ok bool) {
	// The groups are the code, the enhanced code and the text.
	m := rejectionPattern.FindStringSubmatch(text)
	if m == nil {
		return "", reply, false
	}
	verdict = "reject"
	if m[1][0] == '4' {
		verdict = "defer"
	}
	code := int(m[1][0]-'0')*100 + int(m[1][1]-'0')*10 + int(m[1][2]-'0')
	return verdict, newAccessReply(code, m[1][:1], strings.TrimSpace(m[2]+" "+m[3])), true
}

// newAccessReply builds a reply from text that may start with an enhanced code, whose first digit is replaced by
// class (RFC 3463, section 3.1).
func newAccessReply(code int, class, text string) mail.Reply {
	reply := mail.Reply{Code: code, Text: text}
	if m := enhancedCodePattern.FindStringSubmatch(text); m != nil {
		reply.Enhanced = class + m[1][1:]
		reply.Text = m[2]
	}
	return reply
}
