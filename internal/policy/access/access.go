// Package access reads what access tables say of mail, as Postfix (access(5)) and
// Sendmail have them.
package access

import (
	"fmt"
	"regexp"
	"strings"

	"quorumta/mail"
)

// Action is what a text says is to be done with mail.
type Action struct {
	// Do is accept, reject, defer, discard or hold; "" decides nothing, and later rules are
	// asked.
	Do string
	// If is the verdict of later rules that Do takes the place of, accept or reject; "": Do
	// counts at once.
	If string
	// Reply is what the text has of a refusal's reply.
	Reply mail.Reply
	// Field is "Name: value" for the header.
	Field string
	// To gets the mail in the recipient's place, and Copy beside it.
	To, Copy string
	// Next is where the mail goes before all others, as transport(5) has it.
	Next string
	// Note is for the log, with Warn as a warning.
	Note string
	Warn bool
	// Restrictions are what main.cf has, word by word.
	Restrictions []string
}

// words are those of access tables, and of policy services, that decide. What says OK there
// opens no relay here: it goes on to the next rule, as DUNNO does.
var words = map[string]string{
	"ok": "", "dunno": "", "skip": "", "permit": "", "relay": "accept", "accept": "accept", "reject": "reject", "defer": "defer", "discard": "discard", "hold": "hold",
}

// others are the words that do something else with what stands behind them.
var others = map[string]func(a *Action, rest string){
	"prepend":  func(a *Action, rest string) { a.Field = rest },
	"redirect": func(a *Action, rest string) { a.To = rest },
	"bcc":      func(a *Action, rest string) { a.Copy = rest },
	"filter":   func(a *Action, rest string) { a.Next = rest },
	"info":     func(a *Action, rest string) { a.Note = rest },
	"warn":     func(a *Action, rest string) { a.Note, a.Warn = rest, true },
	"defer_if_permit": func(a *Action, rest string) {
		a.Do, a.If, a.Reply = "defer", "accept", replyOf(0, classes["defer"], rest)
	},
	"defer_if_reject": func(a *Action, rest string) {
		a.Do, a.If, a.Reply = "defer", "reject", replyOf(0, classes["defer"], rest)
	},
}

// restriction is a word of main.cf.
var restriction = regexp.MustCompile(`^(?:(?:permit|reject|defer|check|warn_if)_[a-z0-9_]+|sleep)$`)

// refusal is a reply as tables write it: a code, an enhanced code or none, a text or none.
var refusal = regexp.MustCompile(`^([45]\d\d)(?:[ -]+([245]\.\d{1,3}\.\d{1,3}))?(?:[ -]+(.*))?$`)

// enhanced is an enhanced code before a text.
var enhanced = regexp.MustCompile(`^([245]\.\d{1,3}\.\d{1,3})(?:[ :]+(.*))?$`)

// Parse reads a text on one line. An error says what is expected.
func Parse(text string) (a Action, err error) {
	text = strings.TrimSpace(text)
	if text == "" || text[0] == '#' || len(text) != 3 && strings.Trim(text, "0123456789") == "" {
		return a, nil // numbers alone are OK: programs write them that note who has logged in elsewhere
	}
	word, rest, _ := strings.Cut(text, " ")
	word, rest = strings.ToLower(strings.TrimSuffix(word, ",")), strings.TrimSpace(rest)
	if do, ok := words[word]; ok {
		if a.Do = do; do == "reject" || do == "defer" {
			a.Reply = replyOf(0, classes[do], rest)
		}
		return a, nil
	}
	if other := others[word]; other != nil {
		var a Action // on the heap, where the result would be for every text
		if other(&a, rest); rest == "" && a.Do == "" && a.Note == "" && word != "info" && word != "warn" {
			return Action{}, fmt.Errorf("action %q has a missing or invalid argument: %s", text, usage[word])
		}
		return a, nil
	}
	if restriction.MatchString(word) {
		a.Restrictions = strings.FieldsFunc(text, func(r rune) bool { return r == ' ' || r == ',' })
		return a, nil
	}
	refused, code := text, ""
	if len(text) > len("error:") && strings.EqualFold(text[:len("error:")], "error:") {
		refused, code = parseError(text[len("error:"):])
	}
	if do, reply, ok := parseRefusal(refused); ok {
		if code != "" {
			reply.Enhanced = classes[do] + code[1:]
		}
		return Action{Do: do, Reply: reply}, nil
	}
	return a, fmt.Errorf("%q is not a valid action: expected REJECT, DEFER, DISCARD, HOLD, RELAY, OK, DUNNO, another access(5) action or a reply such as 550 5.7.1 text", text)
}

// usage is what stands behind words that say nothing alone.
var usage = map[string]string{
	"prepend": "expected PREPEND Name: value", "redirect": "expected REDIRECT ann@corp.example",
	"bcc": "expected BCC ann@corp.example", "filter": "expected FILTER smtp:[127.0.0.1]:10025",
}

// classes are the first digits of the codes of refusals.
var classes = map[string]string{"reject": "5", "defer": "4"}

// parseError takes apart what stands behind Sendmail's "ERROR:", as "5.7.1:550 text" or
// "550 text", with quotes around it or not.
func parseError(text string) (refused, code string) {
	if before, after, ok := strings.Cut(text, ":"); ok && enhanced.MatchString(strings.TrimSpace(before)) {
		code, text = strings.TrimSpace(before), after
	}
	return strings.TrimSpace(strings.Trim(strings.TrimSpace(text), `"`)), code
}

// parseRefusal reads a reply; ok is false where the text is none.
func parseRefusal(text string) (do string, reply mail.Reply, ok bool) {
	m := refusal.FindStringSubmatch(text)
	if m == nil {
		return "", reply, false
	}
	if do = "reject"; m[1][0] == '4' {
		do = "defer"
	}
	code := int(m[1][0]-'0')*100 + int(m[1][1]-'0')*10 + int(m[1][2]-'0')
	return do, replyOf(code, m[1][:1], strings.TrimSpace(m[2]+" "+m[3])), true
}

// replyOf is a reply with a text that may begin with an enhanced code. The first digit
// of that is the class of the reply (RFC 3463, section 3.1).
func replyOf(code int, class, text string) mail.Reply {
	reply := mail.Reply{Code: code, Text: text}
	if m := enhanced.FindStringSubmatch(text); m != nil {
		reply.Enhanced, reply.Text = class+m[1][1:], m[2]
	}
	return reply
}
