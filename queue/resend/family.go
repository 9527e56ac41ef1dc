package resend

import (
	"slices"

	"quorumta/mail"
	"quorumta/queue/event"
	"quorumta/queue/state"
	"quorumta/queue/summary"
)

// Family is a message that may be resent, and the messages that are related to it by earlier resends.
type Family struct {
	// Original is the message to resend. Members includes it, and is sorted by age, oldest first.
	Original *Member
	Members  []*Member

	// latest holds the recipient that has last stood for each address.
	latest map[key]fate
	// unassigned counts the new addresses to which Original was resent without a record of whom they replace.
	unassigned int
}

// Member is a message of a Family.
type Member struct {
	*summary.Message
	History []state.Record

	// parent is the message of which this one is a copy, and resent the event that says so. The oldest has neither.
	parent *Member
	resent *event.Resent
}

// key identifies a mailbox, or a command or file of an alias.
type key struct{ local, domain, item string }

// keyOf returns the key of a recipient. Local-parts are case-sensitive (RFC 5321, section 2.4).
func keyOf(r *event.Child) key { return key{r.Address.Local, mail.Fold(r.Address.Domain), r.Item} }

// fate is a recipient of a member. corrected is set if a resend has since gone to another address in its place.
type fate struct {
	*summary.Recipient
	member    *Member
	corrected bool
}

// isWithdrawn reports whether an operator has removed or replaced the recipient.
func (f fate) isWithdrawn() bool { return f.corrected || f.Replaced || f.State == summary.Removed }

// isOutstanding reports whether the recipient has failed, and no operator has dealt with that.
func (f fate) isOutstanding() bool { return f.State.HasFailed() && !f.Resent && !f.Dismissed }

// Load returns the family of the message with the given history. read returns the history of another message, which is
// empty if it has expired.
func Load(history []state.Record, read func(mail.MessageID) ([]state.Record, error)) (*Family, error) {
	f := &Family{Original: &Member{Message: summary.New(history), History: history}, latest: map[key]fate{}}
	loaded := map[mail.MessageID]*Member{f.Original.Accepted.ID: f.Original}
	load := func(id mail.MessageID) (*Member, error) {
		if id == "" || loaded[id] != nil {
			return loaded[id], nil
		}
		records, err := read(id)
		if m := summary.New(records); m != nil {
			loaded[id] = &Member{Message: m, History: records}
		}
		return loaded[id], err
	}
	oldest := f.Original
	for {
		parent, err := load(oldest.Accepted.Resent.OriginalID)
		if err != nil {
			return nil, err
		}
		if parent == nil || parent.resendOf(oldest.Accepted.ID) == nil {
			break
		}
		oldest = parent
	}
	f.Members = []*Member{oldest}
	for i := 0; i < len(f.Members); i++ {
		for _, e := range f.Members[i].Resends {
			m, err := load(e.CopyID)
			if err != nil {
				return nil, err
			}
			if m != nil && m.parent == nil {
				m.parent = f.Members[i]
				m.resent = e
				f.Members = append(f.Members, m)
			}
		}
	}
	slices.SortStableFunc(f.Members, func(a, b *Member) int { return a.AcceptedAt.Compare(b.AcceptedAt) })
	for _, m := range f.Members {
		f.recordFates(m)
	}
	return f, nil
}

// resendOf returns the event that has created a copy of the member, or nil.
func (m *Member) resendOf(id mail.MessageID) *event.Resent {
	if i := slices.IndexFunc(m.Resends, func(e *event.Resent) bool { return e.CopyID == id }); i >= 0 {
		return m.Resends[i]
	}
	return nil
}

// recordFates lets the recipients of a member supersede those of the older ones.
func (f *Family) recordFates(m *Member) {
	isNew := func(r mail.Recipient) bool { return f.latest[addressKey(r.Address)].Recipient == nil }
	if m.parent != nil && slices.ContainsFunc(m.Accepted.Envelope.Recipients, isNew) {
		for _, n := range m.resent.Recipients { // those that the copy has too are overwritten below
			r := &m.parent.Recipients[n]
			f.latest[keyOf(&r.Child)] = fate{r, m.parent, true}
		}
	}
	for n := range m.Recipients {
		r := &m.Recipients[n]
		earlier, known := f.latest[keyOf(&r.Child)]
		if !known && m.parent == f.Original && len(m.resent.Recipients) == 0 && r.Source == summary.FromEnvelope {
			f.unassigned++
		}
		if earlier.member != m || (earlier.State != summary.Delivered && !earlier.State.IsQueued()) {
			f.latest[keyOf(&r.Child)] = fate{r, m, false}
		}
	}
}

// IsSuperseded reports whether recipient n of the original has been resent, or has got another chance from an edit.
func (f *Family) IsSuperseded(n uint32) bool {
	r := &f.Original.Recipients[n]
	last := f.latest[keyOf(&r.Child)]
	return r.Resent || last.corrected || last.member != f.Original || (last.State != r.State && !last.State.HasFailed())
}

// IsRedirected reports whether the original has been resent to as many new addresses as it has outstanding failures,
// although its history does not link them.
func (f *Family) IsRedirected() bool {
	return f.unassigned > 0 && f.unassigned >= len(f.outstanding())
}

// outstanding returns the failures that a new address may correct.
func (f *Family) outstanding() (list []key) {
	for _, m := range f.Members {
		for n := range m.Recipients {
			r := &m.Recipients[n]
			if last := f.latest[keyOf(&r.Child)]; last.Recipient == r && last.isOutstanding() && !r.Copy {
				list = append(list, keyOf(&r.Child))
			}
		}
	}
	return list
}

// Excluded returns the recipients that the aliases of a copy must not reach when they are expanded again: those of the
// family that the resend did not select. history is that of the copy, and read is as for Load.
func Excluded(history []state.Record, read func(mail.MessageID) []state.Record) (list []event.Child) {
	copied := summary.New(history)
	if copied == nil {
		return nil
	}
	original := read(copied.Accepted.Resent.OriginalID)
	if len(original) == 0 {
		return nil
	}
	f, _ := Load(original, func(id mail.MessageID) ([]state.Record, error) {
		if id == copied.Accepted.ID {
			return nil, nil
		}
		return read(id), nil
	})
	if e := f.Original.resendOf(copied.Accepted.ID); e != nil {
		for _, n := range e.Recipients {
			delete(f.latest, keyOf(&f.Original.Recipients[n].Child))
		}
	}
	for n := range copied.Recipients {
		delete(f.latest, keyOf(&copied.Recipients[n].Child))
	}
	for _, last := range f.latest {
		// An archive and the mailbox of a sandbox get every message. So does a failure that an earlier resend selected.
		selectedEarlier := last.Resent || (last.member != f.Original && last.member.parent != nil)
		retried := last.State.HasFailed() && !last.Dismissed && selectedEarlier
		if last.isWithdrawn() || (last.IsFinal() && !last.Copy && !last.Caught && !retried) {
			list = append(list, last.Child)
		}
	}
	return list
}
