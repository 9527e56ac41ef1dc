package resend

import (
	"slices"

	"quorumta/mail"
	"quorumta/queue/event"
	"quorumta/queue/summary"
)

// Selection is the set of recipients that a resend reaches.
type Selection struct {
	// Recipients are the selected recipients of the original.
	Recipients []uint32
	// OptedOut lists the addresses that are left out at their own wish. Withdrawn lists those that are left out because
	// they were removed, replaced or dropped.
	OptedOut, Withdrawn []mail.Address

	family      *Family
	hasOptedOut func(mail.Recipient) bool
	// named holds the members of aliases that the operator has named, which the copy has in its envelope.
	named map[uint32]bool
	// added lists the addresses that the original does not have. corrected holds the failures that they replace.
	added     []mail.Address
	corrected map[key]bool
}

// Select returns an empty selection, which leaves out the recipients for which hasOptedOut returns true.
func (f *Family) Select(hasOptedOut func(mail.Recipient) bool) *Selection {
	return &Selection{family: f, hasOptedOut: hasOptedOut, named: map[uint32]bool{}, corrected: map[key]bool{}}
}

// Add selects recipient n of the original, unless it or one of its aliases has opted out.
func (s *Selection) Add(n uint32) {
	m := s.family.Original
	if slices.ContainsFunc(append(m.Aliases(n), n), func(i uint32) bool { return s.hasOptedOut(m.Recipients[i].Recipient) }) {
		s.OptedOut = append(s.OptedOut, m.Recipients[n].Address)
		return
	}
	s.Recipients = append(s.Recipients, n)
}

// AddAll selects the recipients as they are after all edits. It leaves out the blind copies in the envelope if
// withoutCopies is set.
func (s *Selection) AddAll(withoutCopies bool) {
	for n := range s.family.Original.Recipients {
		if r := &s.family.Original.Recipients[n]; r.Parent == 0 && (!r.Copy || !withoutCopies) {
			s.addTree(uint32(n))
		}
	}
}

// addTree selects the final recipients that recipient n has led to, except those that the mail was kept from.
func (s *Selection) addTree(n uint32) {
	r := &s.family.Original.Recipients[n]
	switch {
	case !r.IsFinal() && !r.Replaced:
	case r.State == summary.Sandboxed && !s.family.staysSandboxed(r): // only the mailbox of the sandbox gets it
	case r.Replaced, r.State == summary.Removed, r.State == summary.Dropped, s.family.latest[keyOf(&r.Child)].isWithdrawn():
		if !r.Copy {
			s.Withdrawn = append(s.Withdrawn, r.Address)
		}
	default:
		s.Add(n)
	}
	for _, child := range r.Children {
		s.addTree(child)
	}
}

// staysSandboxed reports whether a copy would confine the recipient whatever the configuration says.
func (f *Family) staysSandboxed(r *summary.Recipient) bool {
	sandbox := &f.Original.Accepted.Sandbox
	return !sandbox.IsZero() && !sandbox.Allows(r.Address)
}

// AddAddresses selects the addresses that an operator has named.
func (s *Selection) AddAddresses(to []mail.Address) {
	known := map[key][]uint32{}
	for n := range s.family.Original.Recipients {
		k := addressKey(s.family.Original.Recipients[n].Address)
		known[k] = append(known[k], uint32(n))
	}
	seen := map[key]bool{}
	for _, address := range to {
		switch k := addressKey(address); {
		case seen[k]:
		case len(known[k]) > 0:
			s.addNamed(known[k])
		case s.hasOptedOut(mail.Recipient{Address: address}):
			s.OptedOut = append(s.OptedOut, address)
		default:
			s.added = append(s.added, address)
		}
		seen[addressKey(address)] = true
	}
	s.findCorrections(seen)
}

// addressKey returns the key of a mailbox.
func addressKey(a mail.Address) key { return keyOf(&event.Child{Address: a}) }

// addNamed selects an address, given the recipients that have it. If it has failed, the recipients that it was
// forwarded or copied to are left alone. An address that the mail was kept from gets it, because it is named.
func (s *Selection) addNamed(same []uint32) {
	recipients := s.family.Original.Recipients
	first := same[0]
	s.named[first] = true
	before := len(s.Recipients) + len(s.OptedOut)
	for _, n := range same {
		if recipients[n].State.HasFailed() {
			s.Add(n)
		}
	}
	if len(s.Recipients)+len(s.OptedOut) == before && recipients[first].State == summary.Expanded && !recipients[first].Replaced {
		s.addTree(first)
	}
	if len(s.Recipients)+len(s.OptedOut) == before {
		s.Add(first)
	}
}

// findCorrections determines the failures that the new addresses replace: all of them if there are enough new
// addresses, and otherwise those that a new address resembles.
func (s *Selection) findCorrections(named map[key]bool) {
	f := s.family
	for _, n := range s.Recipients { // the members of a named alias
		named[keyOf(&f.Original.Recipients[n].Child)] = true
	}
	failed := slices.DeleteFunc(f.outstanding(), func(k key) bool { return named[k] })
	var old, fresh []string
	for _, k := range failed {
		old = append(old, f.latest[k].Address.String())
	}
	for _, address := range s.added {
		if _, known := f.latest[addressKey(address)]; !known {
			fresh = append(fresh, address.String())
		}
	}
	pairs := PairCorrections(old, fresh)
	for i, k := range failed {
		if pairs[old[i]] != "" || (len(fresh) > len(pairs) && len(fresh)+f.unassigned >= len(failed)) {
			s.corrected[k] = true
		}
	}
}

// Settled returns the failed recipients of the other members that the selection makes up for.
func (s *Selection) Settled() map[mail.MessageID][]uint32 {
	selected := map[key]bool{}
	for _, n := range s.Recipients {
		selected[keyOf(&s.family.Original.Recipients[n].Child)] = true
	}
	for _, address := range s.added {
		selected[addressKey(address)] = true
	}
	settled := map[mail.MessageID][]uint32{}
	for _, m := range s.family.Members {
		for n := range m.Recipients {
			r := &m.Recipients[n]
			open := m != s.family.Original && r.State.HasFailed() && !r.Resent && !r.Dismissed
			if open && (selected[keyOf(&r.Child)] || s.corrected[keyOf(&r.Child)]) {
				settled[m.Accepted.ID] = append(settled[m.Accepted.ID], uint32(n))
			}
		}
	}
	return settled
}
