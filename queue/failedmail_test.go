package queue

import (
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"quorumta/cluster"
	"quorumta/mail"
	"quorumta/queue/query"
)

// acceptOwn queues a message from one of our own clients.
func (h failingQueue) acceptOwn(to ...string) mail.MessageID {
	h.t.Helper()
	u, err := h.Begin(h.t.Context(), nil, nil, received)
	h.must(err)
	s := submission(to...)
	s.OwnClient = true
	id, err := u.Commit(s)
	h.must(err)
	return id
}

func TestAllFailedMailOfOwnClientsIsRetained(t *testing.T) {
	withFailures(t, Options{Retention: retain(Retention{Failed: time.Minute, Undelivered: time.Hour})}, func(t *testing.T, h failingQueue) {
		told := h.acceptOwn("told@b.example")
		h.succeed(h.bounce(told, 0), 0, 1)
		silent := h.acceptOwn("silent@b.example")
		h.reject(silent, 0)
		partly := h.acceptOwn("partly@b.example", "waits@b.example")
		h.reject(partly, 0)
		stranger := h.accept(10, "stranger@b.example")
		h.reject(stranger, 0)
		delivered := h.acceptOwn("delivered@b.example")
		h.succeed(delivered, 0)
		dismissed := h.acceptOwn("dismissed@b.example")
		h.reject(h.bounce(dismissed, 0), 0, 1)
		h.expect(dismissed, "content true, dead [0], bounces failed")
		h.must(h.Dismiss(t.Context(), dismissed, nil, "op", ""))
		h.expect(dismissed, "content false, dead [], bounces failed")
		h.expect(told, "content true, dead [], bounces delivered")
		h.expect(stranger, "content false, dead [], bounces")
		h.expect(delivered, "content false, dead [], bounces")

		copies := h.resendAll(query.FailedRecipients)
		if got := strings.Trim(h.pending(copies), "[]"); got != "partly silent told" {
			t.Fatalf("resent to %q, want partly, silent and told", got)
		}
		h.reject(copies[0], 0)
		time.Sleep(time.Second)
		if again := h.resendAll(query.FailedRecipients); len(again) != 1 {
			t.Errorf("a repetition made %d copies, want one, of the copy that has failed", len(again))
		}

		dead := h.acceptOwn("dead@b.example")
		h.reject(h.bounce(dead, 0), 0, 1)
		time.Sleep(time.Minute + failedSweepInterval)
		h.expect(told, "content false, dead [], bounces delivered")
		h.expect(partly, "content true, dead [], bounces")
		h.expect(dead, "content true, dead [0], bounces failed")
	})
}

func TestNoFailedMailWithoutRetention(t *testing.T) {
	withFailures(t, Options{}, func(t *testing.T, h failingQueue) {
		id := h.acceptOwn("a@b.example")
		h.reject(id, 0)
		if h.hasContent(id) {
			t.Errorf("the content is retained with the periods %+v", h.retention())
		}
	})
}

func TestFailedMailOfSeveralPagesSurvivesARestart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const messages = 250
		disk := cluster.Options{Shards: 1, FS: vfs.NewMem()}
		h := openFailing(t, disk)
		for range messages / 2 {
			h.reject(h.acceptOwn("a@b.example"), 0)
			h.bounce(h.acceptOwn("a@b.example", "waits@b.example"), 0)
		}
		h.close()
		h = openFailing(t, disk)
		defer h.close()
		listed := 0
		h.must(h.EachRetained(t.Context(), query.RetainedQuery{Only: query.FailedRecipients}, func(page []query.Retained) error {
			listed += len(page)
			return nil
		}))
		if copies := len(h.resendAll(query.FailedRecipients)); listed != messages || copies != messages {
			t.Errorf("listed %d and resent %d of %d messages", listed, copies, messages)
		}
	})
}

// openFailing starts a queue that retains failed mail for an hour.
func openFailing(t *testing.T, c cluster.Options) failingQueue {
	h := openWith(t, c, Options{Retention: retain(Retention{Failed: time.Hour, Undelivered: time.Hour})})
	leader := h.awaitLeader()
	eventually(t, "the queue to be ready", func() bool { return h.Ready() == nil })
	return failingQueue{h, leader}
}

// gaugedDisk reports the free space that a test sets.
type gaugedDisk struct {
	vfs.FS
	free atomic.Uint64
}

func (d *gaugedDisk) GetDiskUsage(string) (vfs.DiskUsage, error) {
	return vfs.DiskUsage{AvailBytes: d.free.Load(), TotalBytes: 1 << 40}, nil
}

func TestFailedMailIsEvictedBeforeNewMailIsRefused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const reserve = 8 << 20
		disk := &gaugedDisk{FS: vfs.NewMem()}
		disk.free.Store(2 * reserve)
		h := openFailing(t, cluster.Options{Shards: 1, FS: disk, MinFreeBytes: reserve})
		defer h.close()
		old, dead := h.acceptOwn("old@b.example"), h.acceptOwn("dead@b.example")
		h.reject(old, 0)
		h.reject(h.bounce(dead, 0), 0, 1)
		time.Sleep(time.Minute)
		recent := h.acceptOwn("recent@b.example")
		h.reject(recent, 0)
		h.expect(old, "content true, dead [], bounces")

		disk.free.Store(reserve + reserve/10)
		for start := time.Now(); h.hasContent(old) && time.Since(start) < time.Minute; {
			h.acceptOwn("new@b.example")
			time.Sleep(time.Second)
		}
		disk.free.Store(2 * reserve)
		time.Sleep(time.Minute)
		h.expect(old, "content false, dead [], bounces")
		h.expect(recent, "content true, dead [], bounces")

		disk.free.Store(reserve - 1)
		time.Sleep(2 * failedSweepInterval)
		h.expect(recent, "content false, dead [], bounces")
		h.expect(dead, "content true, dead [0], bounces failed")
	})
}
