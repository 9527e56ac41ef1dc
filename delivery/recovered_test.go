package delivery

import (
	"bytes"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"quorumta/delivery/failures"
	"quorumta/mail"
	"quorumta/queue/event"
)

// lines is a log buffer that is safe for concurrent use.
type lines struct {
	mu  sync.Mutex
	all bytes.Buffer
}

func (l *lines) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.all.Write(p)
}

func (l *lines) count(text string) int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return strings.Count(l.all.String(), text)
}

// When many destinations recover together, their mail is delivered at once without a separate queue scan for
// each.
func TestMassRecoveryBatchesQueueScans(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const many = 200
		tracker := failures.New(failures.Options{Name: "n1"})
		var log lines
		h := openLogged(t, slog.New(slog.NewTextHandler(&log, nil)), func(o *Options) {
			o.Rules.Retry = every(t, 2*time.Hour, 96*time.Hour)
			o.Failures = tracker
		})
		var remotes []*remote
		for i := range many {
			r := h.remote(fmt.Sprintf("h%d.example", i))
			r.refuse = true
			remotes = append(remotes, r)
			h.submit(nil, fmt.Sprintf("1@h%d.example", i))
		}
		time.Sleep(10 * time.Minute)
		for _, r := range remotes {
			r.change(func(r *remote) { r.refuse = false })
		}
		for i := range many {
			key := failures.HostKey(fmt.Sprintf("h%d.example", i), "192.0.2.1:25")
			tracker.RecordFailure("", key, event.ErrorRefused, mail.Reply{})
			tracker.RecordSuccess(key, []failures.Key{key})
		}
		start := time.Now()
		h.waitEmpty()
		if elapsed := time.Since(start); elapsed > time.Minute {
			t.Errorf("delivery took %v, want at most a minute", elapsed)
		}
		if n := log.count("host recovered"); n == 0 || n > 20 {
			t.Errorf("the queue was scanned %d times for %d hosts, want 1 to 20", n, many)
		}
	})
}
