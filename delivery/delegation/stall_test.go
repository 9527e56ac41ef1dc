package delegation

import (
	"log/slog"
	"testing"
	"time"
)

func TestOwnDeliveryEndsOnlyADelegationAfterAStall(t *testing.T) {
	stalled := time.Unix(1e9, 0)
	before, after := stalled.Add(-time.Second), stalled.Add(time.Second)
	for name, x := range map[string]struct {
		failure              Failure
		session, transaction time.Time
		ends                 bool
	}{
		"a later transaction":    {Failure{Stage: Transaction, StalledAt: stalled}, before, after, true},
		"an earlier transaction": {Failure{Stage: Transaction, StalledAt: stalled}, before, before, false},
		"a later session":        {Failure{Stage: Connecting, StalledAt: stalled}, after, after, true},
		"an earlier session":     {Failure{Stage: Connecting, StalledAt: stalled}, before, after, false},
		"during the content":     {Failure{Stage: Transaction}, after, after, false},
	} {
		table := &Table{Now: func() time.Time { return after }, Log: slog.New(slog.DiscardHandler)}
		c := table.NewCauses(func() {})
		started := c.RecordHelp(x.failure, "n2")
		c.RecordOwnDelivery(x.session, x.transaction)
		if !started || c.IsDelegated() == x.ends {
			t.Errorf("%s: started = %t, still delegated = %t", name, started, c.IsDelegated())
		}
	}
}
