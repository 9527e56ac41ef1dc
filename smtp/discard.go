package smtp

import (
	"cmp"
	"maps"
	"slices"

	"quorumta/mail"
	"quorumta/policy/filter"
	"quorumta/queue/event"
	"quorumta/smtp/rules"
)

// Discard describes recipients that one rule or filter has dropped from an acknowledged message.
type Discard struct {
	// Stage is rcpt or data.
	Stage  string
	Rule   string
	Client event.Client
	// App and Assigned are as in Rejection.
	App, Assigned string
	// From and To are as the client gave them. Rewritten has the addresses that rules had put in place of some recipients.
	From      string
	To        []string
	Rewritten []string
	// HeaderID is the Message-ID. ID is the queue ID if the message was queued for other recipients.
	HeaderID string
	ID       mail.MessageID
}

// discardCause is the rule that has discarded a recipient, and the stage at which it did so.
type discardCause struct{ stage, rule string }

// discardedRecipient is a discarded recipient. given is the address in RCPT, and address what had become of it.
type discardedRecipient struct {
	given, address mail.Address
	discardCause
}

// discardList collects the recipients that a transaction discards. They are reported only if the client gets 250.
type discardList struct {
	recipients []discardedRecipient
	// replacements maps a recipient that the client gave to the addresses that rules have put in its place.
	replacements map[mail.Address][]mail.Address
	// dropped maps the addresses that were removed from the envelope after DATA to the responsible rules.
	dropped map[mail.Address]string
	// rule has discarded the whole message, if that has happened.
	rule string
}

// recordReplacements records what becomes of a recipient that was rewritten to address, given the effects of its rules.
func (l *discardList) recordReplacements(given, address mail.Address, effects []rules.EvaluatedEffects) {
	var to []mail.Address
	if address != given {
		to = []mail.Address{address}
	}
	for i := range effects {
		if len(effects[i].To) > 0 {
			to = effects[i].To // the last redirect wins
		}
	}
	if to == nil {
		return
	}
	if l.replacements == nil {
		l.replacements = map[mail.Address][]mail.Address{}
	}
	l.replacements[given] = to
}

// drop records that a rule has removed an address from the envelope.
func (l *discardList) drop(address mail.Address, rule string) {
	if l.dropped == nil {
		l.dropped = map[mail.Address]string{}
	}
	l.dropped[address] = rule
}

// dropFiltered records the recipients that filters have removed.
func (l *discardList) dropFiltered(found *filter.Findings) {
	if len(found.Combined.RemoveRcpt) == 0 {
		return
	}
	remover := map[mail.Address]string{}
	for _, name := range slices.Sorted(maps.Keys(found.ByFilter)) {
		for _, address := range found.ByFilter[name].RemoveRcpt {
			remover[address] = name
		}
	}
	for _, address := range found.Combined.RemoveRcpt {
		l.drop(address, remover[address])
	}
}

// discardMessage records that a rule discards all remaining recipients, and returns errDiscarded.
func (t *transaction) discardMessage(rule string) error {
	t.addRule(rule)
	t.discards.rule = rule
	return errDiscarded
}

// discardedRecipients returns the recipients that the client gave and that have been discarded, or all of them if the
// whole message has. Copies that rules have added are left out, since the sender's team must not learn of them.
func (t *transaction) discardedRecipients(wholeMessage bool) []discardedRecipient {
	l := &t.discards
	if !wholeMessage && len(l.dropped) == 0 {
		return l.recipients
	}
	all := slices.Clone(l.recipients)
	listed := map[mail.Address]bool{}
	for _, r := range all {
		listed[r.given] = true
	}
	for _, given := range t.recorded.givenRecipients {
		if listed[given] {
			continue
		}
		listed[given] = true
		addresses := l.replacements[given]
		if len(addresses) == 0 {
			addresses = []mail.Address{given}
		}
		for _, address := range addresses {
			if rule, dropped := l.dropped[address]; dropped {
				all = append(all, discardedRecipient{given, address, discardCause{"data", rule}})
			} else if wholeMessage {
				all = append(all, discardedRecipient{given, address, discardCause{"data", l.rule}})
			}
		}
	}
	return all
}

// reportDiscards passes the discarded recipients of an acknowledged message to Options.OnDiscarded. id is "" if the
// message was not queued.
func (s *session) reportDiscards(t *transaction, headerID string, id mail.MessageID) {
	if s.server.o.OnDiscarded == nil {
		return
	}
	var causes []discardCause
	byCause := map[discardCause][]discardedRecipient{}
	for _, r := range t.discardedRecipients(id == "") {
		if byCause[r.discardCause] == nil {
			causes = append(causes, r.discardCause)
		}
		byCause[r.discardCause] = append(byCause[r.discardCause], r)
	}
	for _, cause := range causes {
		for recipients := range slices.Chunk(byCause[cause], loggedRecipients) {
			d := Discard{
				Stage: cause.stage, Rule: cause.rule, Client: s.client, App: s.state.app.Event().Name, Assigned: t.application,
				From: cmp.Or(t.originalSender.String(), "<>"), HeaderID: headerID, ID: id,
			}
			for _, r := range recipients {
				d.To = append(d.To, r.given.String())
				if r.address != r.given {
					d.Rewritten = append(d.Rewritten, r.address.String())
				}
			}
			d.To = slices.Compact(d.To)
			s.server.o.OnDiscarded(d)
		}
	}
}
