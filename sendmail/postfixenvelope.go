package sendmail

import (
	"cmp"
	"slices"
	"strings"

	"quorumta/mail"
	"quorumta/mail/submission"
)

// postfixEnvelope is the envelope in a Postfix queue file.
type postfixEnvelope struct {
	from string
	// pending lists the recipients that Postfix has yet to try, and done the others.
	pending, done []postfixRecipient
	// redirect and filter are the results of the last REDIRECT action, and of the last FILTER action or content_filter.
	redirect, filter string
	// original belongs to the next recipient.
	original string
}

// postfixRecipient is a recipient after virtual aliasing, and the address from which it was expanded.
type postfixRecipient struct{ address, original string }

// add applies an envelope record.
func (e *postfixEnvelope) add(kind byte, text string) {
	switch kind {
	case recordFrom:
		e.from = quoteAddress(text)
	case recordOriginal:
		e.original = text
	case recordRecipient, recordDone:
		r := postfixRecipient{quoteAddress(text), cmp.Or(e.original, text)}
		e.original = ""
		if kind == recordDone {
			e.done = append(e.done, r)
		} else {
			e.pending = append(e.pending, r)
		}
	case recordRedirect:
		e.redirect = quoteAddress(text)
	case recordFilter:
		e.filter = text
	}
}

// quoteAddress converts an address from Postfix's internal form, in which the local part is never quoted.
func quoteAddress(text string) string {
	at := strings.LastIndexByte(text, '@')
	if at < 0 { // Postfix has not processed the files in maildrop
		return text
	}
	return mail.Address{Local: text[:at], Domain: text[at+1:]}.String()
}

// route returns the recipients to whom Postfix would send the message, and what a node must know to do the same. Unless
// essential is "", it explains why the message could go astray without that.
//
// Postfix has already expanded virtual aliases and added blind copies, but not expanded local aliases. The node cannot
// tell these apart, so it repeats all of them, and omits the addresses that are done. It never sends two copies to a
// pending address.
func (e *postfixEnvelope) route() (to []string, routing submission.QueueFile, essential string) {
	pending := e.pending
	done := e.done
	if e.redirect != "" { // it replaces all recipients, and overrides a filter
		pending = []postfixRecipient{{address: e.redirect}}
		done = slices.Concat(e.pending, e.done)
	} else if e.filter != "" {
		routing.Filter = e.filter
		essential = "it must go through the filter " + mail.Printable(e.filter)
	}
	isPending := map[string]bool{}
	isUnfinished := map[string]bool{}
	for _, r := range pending {
		to = append(to, r.address)
		isPending[r.address] = true
		isUnfinished[r.original] = true
	}
	var members, others []string
	for _, r := range done {
		switch _, err := mail.ParseAddress(r.address); {
		case err != nil || isPending[r.address]:
		case isUnfinished[r.original]:
			members = append(members, r.address)
			essential = cmp.Or(essential, "some members of the alias "+mail.Printable(r.original)+" must not get it again")
		default:
			others = append(others, r.address)
		}
	}
	all := append(members, others...)
	routing.Done = all[:min(len(all), submission.MaxDone)]
	return to, routing, essential
}
