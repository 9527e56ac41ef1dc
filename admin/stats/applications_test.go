package stats

import (
	"fmt"
	"maps"
	"testing"

	"quorumta/mail"
	"quorumta/queue/event"
)

// submit records a message of 10 bytes from an application, to two recipients and a blind copy.
func (r *replica) submit(application mail.Application) mail.MessageID {
	g := r.accepted(int(r.index))
	a := g.Events[0].(*event.Accepted)
	a.AssignedApplication = application
	a.Content = make([]byte, 10)
	a.Size = 10
	blindCopy := recipientAt("archive.example")
	blindCopy.Copy = true
	a.Envelope.Recipients = append(a.Envelope.Recipients, recipientAt("other.example"), blindCopy)
	r.record(g)
	return g.ID
}

func TestOnlyTheLeaderCountsDeclaredApplications(t *testing.T) {
	shop := mail.NamedApplication("shop")
	all := applicationCounts{messages: 1, recipients: 2, bytes: 10, deferred: 2, removed: 2, refusedByQuota: 1}
	for leader, want := range map[Leader]applicationCounts{
		{Node: "n1", Term: 1}: all,
		{Node: "n2", Term: 1}: {refusedByQuota: 1},
		{Node: "n1", Term: 2}: {refusedByQuota: 1}, // it replays an earlier term
	} {
		r := newReplica(t)
		c := r.keepers["n1"]
		c.o.Node = "n1"
		c.o.Leaders = func() map[uint16]Leader { return map[uint16]Leader{1: leader} }
		c.DeclareApplications([]string{"shop", "idle"})
		id := r.submit(shop)
		r.record(groupOf(id, &event.Deferred{Recipients: []uint32{0, 1, 2}, Error: event.ErrorConnect}))
		r.record(groupOf(id, &event.Removed{}))
		c.CountRefusal(shop, true)
		for _, other := range []mail.Application{mail.NamedApplication("by-rule"), mail.LoginApplication("shop")} {
			r.submit(other)
			c.CountRefusal(other, false)
		}
		if got := c.currentApplicationCounts(); !maps.Equal(got, map[string]applicationCounts{"shop": want, "idle": {}}) {
			t.Errorf("with the leader %+v: %+v, want %+v for shop and zeros for idle", leader, got, want)
		}
	}
}

func TestMetricsFollowTheDeclaredApplications(t *testing.T) {
	c := newWorld(t, "n1").keepers["n1"]
	c.DeclareApplications([]string{"kept", "removed"})
	c.CountRefusal(mail.NamedApplication("kept"), false)
	c.CountRefusal(mail.NamedApplication("removed"), false)
	names := []string{"kept"}
	for i := range maxIdleApplications {
		names = append(names, fmt.Sprint("idle", i))
	}
	c.DeclareApplications(names)
	if got := c.currentApplicationCounts(); !maps.Equal(got, map[string]applicationCounts{"kept": {refusedOtherwise: 1}}) {
		t.Errorf("counters = %+v, want only those of kept", got)
	}
}
