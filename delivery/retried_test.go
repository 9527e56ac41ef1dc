package delivery

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"quorumta/delivery/suspension"
	"quorumta/mail"
	"quorumta/queue"
)

// A retry routes its own message again, and none of the others that wait for the same suspension.
func TestRetryDuringSuspensionRoutesOnlyTheRetriedMail(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := open(t, nil)
		a := h.remote("a.example")
		var routed atomic.Int64
		h.rules(func(r *Rules) {
			r.TransportUsesVars = func(string) bool {
				routed.Add(1)
				return false
			}
		})
		h.suspend(suspension.SubjectSite, siteOf(h, "1@a.example"))
		time.Sleep(time.Second) // of virtual time
		before := len(a.got())
		const count = 20
		var ids []mail.MessageID
		for range count {
			ids = append(ids, h.submit(nil, "1@a.example"))
		}
		time.Sleep(time.Second)
		routed.Store(0)
		for _, id := range ids {
			if err := h.ApplyAction(t.Context(), queue.ActionRetry, id, "op", ""); err != nil {
				t.Fatal(err)
			}
			time.Sleep(100 * time.Millisecond)
		}
		if n := routed.Load(); n < count || n > 2*count {
			t.Errorf("%d retries routed a message %d times, want about once each", count, n)
		}
		if n := len(a.got()) - before; n != 0 {
			t.Errorf("%d messages were delivered during the suspension", n)
		}
	})
}
