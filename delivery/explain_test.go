package delivery

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"quorumta/delivery/explain"
	"quorumta/delivery/retry"
	"quorumta/queue"
)

// Explain reports what each recipient is waiting for, under which rule, and until when.
func TestExplain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := open(t, func(o *Options) {
			o.Rules.Retry = ruled(t, retry.Options{}, retry.Step{Letter: 'F', Cutoff: 10 * time.Hour, Interval: 2 * time.Hour, Factor: 1})
		})
		grey, dead, slow := h.remote("grey.example"), h.remote("dead.example"), h.remote("slow.example")
		grey.reply = always("RCPT", "450 4.7.1 greylisted")
		slow.reply = always("DATA", "wait")
		dead.refuse = true
		id := h.submit(nil, "1@grey.example", "1@dead.example", "1@slow.example", "1@alive.example")
		h.remote("alive.example")
		start := time.Now()
		time.Sleep(2 * time.Second)
		second := h.submit(nil, "2@dead.example")
		reported := func() map[uint32]explain.Waiting {
			all, ok := h.delivery.Explain(id)
			if !ok {
				t.Fatal("Explain() does not know the message")
			}
			byN := map[uint32]explain.Waiting{}
			for _, w := range all {
				byN[w.Recipient] = w
			}
			return byN
		}
		got := reported()
		if w := got[0]; w.For != explain.ForTime || w.Rule != "test" || w.Step != "F 10h 2h" ||
			w.Until.Sub(start).Round(time.Minute) != 2*time.Hour || w.Expires.Sub(start).Round(time.Minute) != 10*time.Hour {
			t.Errorf("greylisted recipient = %+v, want a 2h wait under rule test that expires after 10h", w)
		}
		if w := got[1]; w.For != explain.ForHost || !strings.Contains(w.Reason, "dead.example 192.0.2.2:25 has been failing since 2000-01-01T00:00:") ||
			!strings.Contains(w.Reason, "connection refused") {
			t.Errorf("recipient at a failing host = %+v, want ForHost with the failure", w)
		}
		if w := got[2]; w.For != explain.ForReply || w.Rule != "" || !w.Expires.IsZero() {
			t.Errorf("recipient in progress = %+v, want ForAnswer without rule or expiry", w)
		}
		if _, present := got[3]; present && len(h.remote("alive.example").got()) > 0 {
			t.Error("Explain() lists a delivered recipient")
		}
		synctest.Wait()
		all, _ := h.delivery.Explain(second)
		if len(all) != 1 || all[0].For != explain.ForSite || all[0].Until.IsZero() || !strings.Contains(all[0].Reason, "dead.example: connection refused") {
			t.Errorf("recipient at a destination in backoff = %+v, want ForSite with a time and reason", all)
		}
		if err := h.ApplyAction(t.Context(), queue.ActionHold, id, "me", "for a look"); err != nil {
			t.Fatal(err)
		}
		if w := reported()[0]; w.For != explain.ForRelease || !strings.Contains(w.Reason, "for a look") {
			t.Errorf("held recipient = %+v, want ForRelease with the reason", w)
		}
		if _, ok := h.delivery.Explain("00000000000000000000"); ok {
			t.Error("Explain() succeeded for an unknown message")
		}
	})
}
