package policy

import (
	"quorumta/internal/policy/access"
	"quorumta/internal/policy/taint"
	"quorumta/mail"
)

// Verdict is what a rule decides; "" decides nothing, and later rules are asked.
type Verdict string

// The verdicts.
const (
	Accept Verdict = "accept"
	Reject Verdict = "reject"
	Defer  Verdict = "defer"
	// Discard has the client believe that its mail was taken, and sends nothing.
	Discard Verdict = "discard"
	// Hold takes the mail, and an operator decides what becomes of it.
	Hold Verdict = "hold"
)

// Reply is what a client is told of a verdict where nobody says more (RFC 3463, X.7.1:
// delivery not authorized); the zero Reply where that is not refused.
func (v Verdict) Reply() mail.Reply {
	switch v {
	case Reject:
		return mail.Reply{Code: 550, Enhanced: "5.7.1", Text: "Refused by policy"}
	case Defer:
		return mail.Reply{Code: 451, Enhanced: "4.7.1", Text: "Deferred by policy, try again later"}
	}
	return mail.Reply{}
}

// FilterVar is the variable with the host that mail goes to before all routers, as FILTER has
// said; it is written as transport(5) has it.
const FilterVar = "access_filter"

// Action is what a text of a table or a service says is to be done with mail.
type Action = access.Action

// ParseAction reads what a table or a service says of mail: "REJECT text", "550 5.7.1 text",
// "ERROR:5.7.1:550 text", "DISCARD", and all else that access(5) has, in small letters or
// capitals. RELAY accepts; OK and DUNNO decide nothing. Of a refusal's reply the verdict's own
// stands for what the text does not say. An error says what is expected, and means that
// nobody can tell now.
func ParseAction(text string) (Action, error) {
	a, err := access.Parse(taint.OneLine(text))
	own := Verdict(a.Do).Reply()
	if a.Reply.Code == 0 {
		a.Reply.Code = own.Code
	}
	if a.Reply.Enhanced == "" {
		a.Reply.Enhanced = own.Enhanced
	}
	if a.Reply.Text == "" {
		a.Reply.Text = own.Text
	}
	return a, err
}

// ParseVerdict reads such a text where it can do nothing but decide.
func ParseVerdict(text string) (Verdict, mail.Reply, error) {
	a, err := ParseAction(text)
	if a.If == string(Reject) {
		return "", mail.Reply{}, err
	}
	return Verdict(a.Do), a.Reply, err
}
