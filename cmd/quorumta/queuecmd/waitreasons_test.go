package queuecmd

import (
	"bytes"
	"encoding/json"
	"strings"
	"testing"
	"time"

	"quorumta/admin/api"
)

func TestPrintWaits(t *testing.T) {
	at := func(hour int) *api.Time { return &api.Time{Time: time.Date(2026, 11, 24, hour, 0, 0, 0, time.UTC)} }
	m := &api.Message{Recipients: []api.Recipient{
		{Address: "a@far.example", State: "pending", Error: "refused", Host: "mx",
			Reply: "connection\nrefused", FirstFailed: at(1), LastFailed: at(3), WaitReason: &api.WaitReason{
				Kind: "host", Until: at(4), Reason: "mx 192.0.2.1:25 has failed", Rule: "default", Step: "F 2h 15m", Expires: at(23), WarnAt: at(5),
			}, Route: json.RawMessage(`{"steps":[{"router":"r","verdict":"accepted"}],"result":"fail","reply":"550 no"}`)},
		{Address: "b@far.example", State: "in_flight", WaitReason: &api.WaitReason{Kind: "answer"}},
		{Address: "c@far.example", State: "delivered"},
		{
			Address: "d@far.example", State: "pending", Error: "recipient", Reply: "450 later",
			FirstFailed: at(1), LastFailed: at(1), WaitReason: &api.WaitReason{Kind: "elsewhere", Expires: at(2)},
		},
	}}
	var out bytes.Buffer
	if err := printWaits(&out, m); err != nil {
		t.Fatal(err)
	}
	want := `<a@far.example> waits because its next hop has been failing (mx 192.0.2.1:25 has failed)
    next at 2026-11-24T04:00:00Z
    first failure 2026-11-24T01:00:00Z, last failure 2026-11-24T03:00:00Z: refused at mx: connection refused
    retry rule default, step F 2h 15m; bounces at the first failure after 2026-11-24T23:00:00Z
    the sender gets a delay warning at the first attempt after 2026-11-24T05:00:00Z
    r: accepted
    → fails: 550 no
<b@far.example> is being delivered
<d@far.example> waits: elsewhere
    first failure 2026-11-24T01:00:00Z, last failure 2026-11-24T01:00:00Z: recipient: 450 later
    default retry schedule; bounces at the first failure after 2026-11-24T02:00:00Z
`
	if out.String() != want {
		t.Errorf("printWaits() printed\n%s\nwant\n%s", out.String(), want)
	}
}

// The list gives a short wait reason for each message, even if the node supplied none.
func TestListShowsWaitReason(t *testing.T) {
	now := time.Now()
	later := &api.Time{Time: now.Add(48 * time.Hour)}
	for want, x := range map[string]struct {
		m api.Message
		r api.Recipient
	}{
		"put on hold: in doubt": {m: api.Message{Held: true, HeldReason: "in doubt"}, r: api.Recipient{State: "pending"}},
		"put on hold by lena: looks odd": {
			m: api.Message{Held: true, HeldBy: "lena", HeldReason: "looks odd"}, r: api.Recipient{State: "pending"},
		},
		"held by a policy rule or rate limit until released": {r: api.Recipient{State: "held"}},
		"held by the policy rule or rate limit hourly until released": {
			r: api.Recipient{State: "held", PolicyActions: []api.PolicyAction{{Rule: "hourly", Hold: true}}},
		},
		"waits for its next attempt at ": {r: api.Recipient{State: "pending", Due: later}},
		"waits for a suspension to end (moving house) until": {
			r: api.Recipient{State: "pending", WaitReason: &api.WaitReason{Kind: "order", Reason: "moving house", Until: later}},
		},
		"is due":             {r: api.Recipient{State: "pending"}},
		"is being delivered": {r: api.Recipient{State: "in_flight"}},
	} {
		if got := waitReason(&x.m, &x.r, now); !strings.HasPrefix(got, want) {
			t.Errorf("waitReason() = %q, want %q", got, want)
		}
	}
	if got := waitReason(&api.Message{}, &api.Recipient{State: "delivered"}, now); got != "" {
		t.Errorf("waitReason() for a delivered recipient = %q, want none", got)
	}
}
