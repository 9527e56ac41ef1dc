package policy

import (
	"strings"

	"quorumta/mail"
	"quorumta/policy/taint"
)

// Verdict is the decision of a rule. "" means no decision: evaluation continues with the next rule.
type Verdict string

// The verdicts.
const (
	Accept Verdict = "accept"
	Reject Verdict = "reject"
	Defer  Verdict = "defer"
	// Discard accepts the mail from the client, but does not deliver it.
	Discard Verdict = "discard"
	// Hold accepts the mail and holds it for an operator.
	Hold Verdict = "hold"
)

// Reply returns the default reply for a verdict (RFC 3463, X.7.1: delivery not authorized), or the zero Reply
// unless it is Reject or Defer.
func (v Verdict) Reply() mail.Reply {
	switch v {
	case Reject:
		return mail.Reply{Code: 550, Enhanced: "5.7.1", Text: "Refused by policy"}
	case Defer:
		return mail.Reply{Code: 451, Enhanced: "4.7.1", Text: "Deferred by policy, try again later"}
	}
	return mail.Reply{}
}

// FilterVar names the variable that holds the next hop set by a FILTER action, in transport(5) syntax. It
// overrides all routers.
const FilterVar = "access_filter"

// DoneVar names the variable that lists, separated by tabs, the addresses that got a message before it was taken from
// Postfix's queue. Expansions omit them.
const DoneVar = "postfix_done"

// ParseAction parses an action from a table or a policy service, ignoring case: "REJECT text", "550 5.7.1
// text", "ERROR:5.7.1:550 text", "DISCARD" and the rest of access(5). RELAY accepts, while OK and DUNNO decide
// nothing. Missing parts of a reply default to those of Verdict.Reply. An error describes the expected syntax,
// and is a temporary failure.
func ParseAction(text string) (Action, error) {
	a, err := parseAccessAction(taint.ToOneLine(text))
	defaultReply := Verdict(a.Verdict).Reply()
	if a.Reply.Code == 0 {
		a.Reply.Code = defaultReply.Code
	}
	if a.Reply.Enhanced == "" {
		a.Reply.Enhanced = defaultReply.Enhanced
	}
	if a.Reply.Text == "" {
		a.Reply.Text = defaultReply.Text
	}
	return a, err
}

// IsPlainRejection reports whether text starts like most entries of a block list, which makes it a valid action that
// accepts no mail. It is much faster than ParseAction, but misses other spellings.
func IsPlainRejection(text string) bool {
	word, rest, _ := strings.Cut(text, " ")
	switch word {
	case "REJECT", "DEFER", "DISCARD", "HOLD", "reject", "defer", "discard", "hold":
		return true
	case "421", "450", "451", "521", "550", "551", "553", "554":
		return rest != ""
	}
	return false
}

// isHoldAction reports whether the value of a table's entry is the action HOLD.
func isHoldAction(value string) bool {
	a, err := ParseAction(value)
	return err == nil && Verdict(a.Verdict) == Hold
}

// ParseVerdict is like ParseAction, but returns only the verdict and the reply. DEFER_IF_REJECT decides
// nothing.
func ParseVerdict(text string) (Verdict, mail.Reply, error) {
	a, err := ParseAction(text)
	if a.IfLaterVerdict == string(Reject) {
		return "", mail.Reply{}, err
	}
	return Verdict(a.Verdict), a.Reply, err
}
