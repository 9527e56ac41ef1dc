package sendapi

import (
	"testing"
	"testing/synctest"
	"time"

	"quorumta/mail"
	"quorumta/queue/state"
)

func TestOnlyARecentBounceIsAMistakenSuppression(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := newQueue(t)
		const automatic = `{"event_id":"1"}`
		for name, c := range map[string]struct {
			value, reason string
			age           time.Duration
			stays         bool
		}{
			"recent":    {automatic, "550 5.1.1 User unknown", time.Second, false},
			"older":     {automatic, "550 5.1.1 User unknown", 30 * time.Second, true},
			"complaint": {automatic, "complaint: abuse", time.Second, true},
			"manual":    {"{}", "unsubscribed", time.Second, true},
		} {
			a := mail.Address{Local: name, Domain: "else.example"}
			if err := q.SetOperatorEntry(t.Context(), state.Entry{Key: suppressionKey("news", a), Value: c.value, Reason: c.reason}); err != nil {
				t.Fatal(err)
			}
			time.Sleep(c.age)
			if err := RemoveMistakenSuppression(t.Context(), q, "news", a, 10*time.Second); err != nil {
				t.Fatal(err)
			}
			if got := IsSuppressed(q, "news", a); got != c.stays {
				t.Errorf("%s: suppressed = %t, want %t", name, got, c.stays)
			}
		}
	})
}
