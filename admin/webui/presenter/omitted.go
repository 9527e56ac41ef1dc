package presenter

import (
	"fmt"
	"strings"

	"quorumta/admin/api"
	"quorumta/queue/search/syntax"
)

// addOmitted adds the recipients that were rejected or discarded in the message's transaction.
func (m *Message) addOmitted(a *api.Acceptance) {
	var list []Recipient
	for _, x := range a.Omitted {
		r := Recipient{Address: x.Address, State: stateRejected}
		if x.Reply == "" {
			r.State = stateDiscarded
		} else {
			r.Security = append(r.Security, NewLine(replyWords(x.Reply)))
		}
		if strings.HasPrefix(x.Reply, "4") {
			r.State = stateTempRejected
		}
		if x.State == syntax.Suppressed {
			r.State = stateSuppressed
			r.Security = append(r.Security, NewLine("On the suppression list of its application"))
		} else if x.Rule != "" {
			r.Security = append(r.Security, NewLine("By the rule “", Untrusted(x.Rule), "”"))
		}
		list = append(list, r)
	}
	m.Recipients = append(list, m.Recipients...)
	if note := omittedNote(a.Omitted, a.MoreOmitted); note != nil {
		m.Detail = NewLine(endSentence(m.Detail), note, ".")
	}
}

// omittedNote names the recipients that were rejected or discarded, and counts those that are not listed. It returns nil
// if there are none.
func omittedNote(list []api.OmittedRecipient, more int) (note Line) {
	if len(list)+more == 0 {
		return nil
	}
	note = NewLine("Not queued: ")
	for i, x := range list[:min(len(list), maxShownNames)] {
		if i > 0 {
			note = NewLine(note, ", ")
		}
		note = NewLine(note, Untrusted(x.Address), " (", x.State, ")")
	}
	more += max(len(list)-maxShownNames, 0)
	if more > 0 {
		note = NewLine(note, " and ", FormatCount(uint64(more)), " more")
	}
	return note
}

// writeOmitted adds the recipients that were rejected or discarded to a customer summary.
func writeOmitted(b *strings.Builder, a *api.Acceptance) {
	for _, x := range a.Omitted {
		text := describeOmission(x.Reply)
		if x.State == syntax.Suppressed {
			text = "not delivered, the address is suppressed for this sender."
		}
		fmt.Fprintf(b, "%s: %s\n", RevealHidden(x.Address), text)
	}
	if a.MoreOmitted > 0 {
		fmt.Fprintf(b, "Also not accepted for delivery: %s.\n", Plural(uint64(a.MoreOmitted), "more recipient", "more recipients"))
	}
}
