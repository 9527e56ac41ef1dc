package delivery

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"quorumta/delivery/explain"
	"quorumta/delivery/retry"
	"quorumta/internal/testenv"
	"quorumta/queue/intake"
)

// A scheduled message is first tried at its release time, from which warnings and expiry are counted (RFC
// 4865). Explain reports the wait.
func TestRelease(t *testing.T) {
	testenv.SkipIfShort(t, "takes several seconds")
	synctest.Test(t, func(t *testing.T) {
		h := open(t, func(o *Options) {
			o.Rules.Retry = every(t, 10*time.Minute, 100*time.Minute)
			o.Rules.Warnings = retry.Warnings{15 * time.Minute}
		})
		grey, senders := h.remote("grey.example"), h.remote("sender.example")
		grey.reply = always("RCPT", "450 4.7.1 greylisted")
		release := time.Now().Add(20 * time.Minute).UTC().Truncate(time.Millisecond)
		id := h.submit(func(s *intake.Submission) { s.ReleaseAt = release }, "1@grey.example")

		time.Sleep(time.Until(release) - time.Second)
		synctest.Wait()
		if story := h.history(id); story != "accepted" {
			t.Fatalf("history before the release time = %s, want only accepted", story)
		}
		all, _ := h.delivery.Explain(id)
		if len(all) != 1 || all[0].For != explain.ForDate || !all[0].Until.Equal(release) || !all[0].Expires.IsZero() {
			t.Errorf("Explain() = %+v, want ForDate until the release time", all)
		}
		time.Sleep(2 * time.Second)
		synctest.Wait()
		if story := h.history(id); story != "accepted claimed[0] deferred[0] 450" {
			t.Fatalf("history at the release time = %s, want one deferred attempt", story)
		}
		if all, _ = h.delivery.Explain(id); len(all) != 1 || all[0].For != explain.ForTime ||
			all[0].Expires.Sub(release).Round(time.Minute) != 100*time.Minute {
			t.Errorf("Explain() = %+v, want ForTime with expiry 100 minutes after the release", all)
		}
		h.waitFor("the warning", func() bool { return len(senders.got()) == 1 })
		if late := time.Since(release); late < 15*time.Minute || late > 21*time.Minute {
			t.Errorf("the warning came %v after the release, want 15 to 21 minutes", late)
		}
		if text := senders.got()[0].content; !strings.Contains(text, "\r\nFuture-Release-Request: until; "+release.Format(time.RFC3339)+"\r\n") {
			t.Errorf("the warning lacks Future-Release-Request:\n%s", text)
		}
		h.waitEmpty()
		if after := time.Since(release).Round(10 * time.Minute); after != 100*time.Minute {
			t.Errorf("the message expired %v after the release, want 100 minutes", after)
		}
	})
}
