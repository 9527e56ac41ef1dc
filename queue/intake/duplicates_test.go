package intake

import (
	"fmt"
	"slices"
	"testing"

	"quorumta/mail"
)

// A repeated recipient gets the message once, however its domain is spelled, and the submitted envelope is not
// modified.
func TestDuplicateRecipientsAreRemoved(t *testing.T) {
	to := func(local, domain string, n mail.Notify) mail.Recipient {
		return mail.Recipient{Address: mail.Address{Local: local, Domain: domain}, Notify: n}
	}
	named := []mail.Recipient{
		to("b", "x.example", 0), to("c", "x.example", mail.NotifyNever), to("b", "x.example", mail.NotifySuccess), to("B", "x.example", 0),
		to("g", "bücher.example", 0), to("g", "xn--bcher-kva.example", 0), to("c", "x.example", mail.NotifyNever), to("d", "x.example", 0),
	}
	before := slices.Clone(named)
	var got []string
	one, removed := dedupRecipients(mail.Envelope{Recipients: named})
	for _, r := range one.Recipients {
		got = append(got, fmt.Sprintf("%s %d", r.Address, r.Notify))
	}
	want := []string{"b@x.example 0", "c@x.example 1", "b@x.example 2", "B@x.example 0", "g@bücher.example 0", "d@x.example 0"}
	if !slices.Equal(got, want) || !slices.Equal(named, before) || !slices.Equal(removed, []uint32{5, 6}) {
		t.Errorf("dedupRecipients() = %q, want %q; input afterward %v; removed %v, want [5 6]", got, want, named, removed)
	}
	if e, removed := dedupRecipients(mail.Envelope{Recipients: named[:2]}); len(e.Recipients) != 2 || removed != nil {
		t.Errorf("dedupRecipients() without duplicates = %v, want it unchanged", e.Recipients)
	}
}
