package queuecmd

import (
	"testing"
	"time"

	"quorumta/admin/api"
)

// The list shows the same state names that --state accepts, and the older names still work.
func TestListAndStateFlagUseSameNames(t *testing.T) {
	now := time.Now()
	later, before := &api.Time{Time: now.Add(time.Hour)}, &api.Time{Time: now.Add(-time.Hour)}
	for want, x := range map[string]struct {
		m api.Message
		r api.Recipient
	}{
		"due":       {r: api.Recipient{State: "pending", Due: before}},
		"deferred":  {r: api.Recipient{State: "pending", Due: later}},
		"in_flight": {r: api.Recipient{State: "in_flight"}},
		"delivered": {r: api.Recipient{State: "delivered"}},
		"held":      {m: api.Message{Held: true}, r: api.Recipient{State: "pending"}},
		"restored":  {m: api.Message{Restored: true}, r: api.Recipient{State: "pending"}},
	} {
		if got := recipientState(&x.m, &x.r, now); got != want {
			t.Errorf("recipientState() = %s, want %s", got, want)
		}
	}
	for _, x := range []struct {
		flags selectionFlags
		want  api.Selection
	}{
		{selectionFlags{State: "due"}, api.Selection{State: "due"}},
		{selectionFlags{State: "in_flight"}, api.Selection{State: "in_flight"}},
		{selectionFlags{State: "restored"}, api.Selection{Restored: true}},
		{selectionFlags{State: "pending"}, api.Selection{If: `state in ["due", "deferred"] // pending recipient`}},
		{
			selectionFlags{State: "pending", If: "size > 1 || tries > 1"},
			api.Selection{If: `state in ["due", "deferred"] && (size > 1 || tries > 1) // pending recipient`},
		},
	} {
		if got, err := x.flags.parseSelection(); err != nil || got != x.want {
			t.Errorf("parseSelection(%+v) = %+v, %v; want %+v", x.flags, got, err, x.want)
		}
	}
}

func TestDeliveryShowsTLSAndDKIM(t *testing.T) {
	got := formatEventDetails(api.Event{AttemptDetails: &api.AttemptDetails{TLS: "TLS 1.3 TLS_AES_128_GCM_SHA256 dane", DKIM: "a._domainkey.x.example"}})
	if want := "TLS 1.3 TLS_AES_128_GCM_SHA256 dane; DKIM a._domainkey.x.example"; got != want {
		t.Errorf("formatEventDetails() = %q, want %q", got, want)
	}
}
