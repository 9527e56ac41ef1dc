package delivery

import (
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"quorumta/internal/encryption"
	"quorumta/mail"
	"quorumta/queue"
	"quorumta/queue/intake"
)

// removableKey is an encryption.Keys with one key, which can go missing.
type removableKey struct {
	ring    *encryption.Ring
	missing atomic.Bool
}

func (k *removableKey) Ring() *encryption.Ring {
	if k.missing.Load() {
		return nil
	}
	return k.ring
}

func (k *removableKey) Active() (*encryption.Key, error) { return k.Ring().Key(k.ring.Newest().ID()) }

// PROTOCOL 66: the key disappears during an attempt that is rejected, and stays away for longer than the retry
// period. The mail neither bounces, expires nor is held, and is delivered with its header edits afterward.
func TestMissingKeyLeavesMailAlone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ring, err := encryption.ParseRing([]byte(encryption.GenerateKey()))
		if err != nil {
			t.Fatal(err)
		}
		key := &removableKey{ring: ring}
		h := openQueue(t, queue.Options{Keys: key}, func(o *Options) { o.Rules.Retry = every(t, 10*time.Second, 30*time.Second) })
		a := h.remote("a.example")
		var rejected atomic.Bool
		a.reply = func(line string) string {
			if strings.HasPrefix(line, "RCPT") && !rejected.Swap(true) {
				key.missing.Store(true)
				return "550 5.1.1 who?"
			}
			return ""
		}
		id := h.submit(func(s *intake.Submission) { s.Header = []mail.HeaderEdit{{Insert: "X-Rule: yes\r\n"}} }, "ann@a.example")
		time.Sleep(2 * time.Minute)
		if story := h.history(id); story != "accepted claimed[0] returned[0]" {
			t.Errorf("history without the key = %q, want one returned attempt", story)
		}
		key.missing.Store(false)
		h.waitEmpty()
		if got := a.got(); len(got) != 1 || !strings.HasSuffix(got[0].content, "X-Rule: yes\r\nSubject: test\r\n\r\n.dot\r\n") {
			t.Errorf("delivered %+v, want the edited message", got)
		}
	})
}
