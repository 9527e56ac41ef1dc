package certs

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"quorumta/cluster"
	"quorumta/cluster/control"
	"quorumta/config/value"
	"quorumta/internal/formatversion"
	"quorumta/queue"
)

// TestOrderWaitsForBootstrap checks that no certificate is ordered until the cluster can store it, that
// the reason is shown, and that the wait causes no backoff.
func TestOrderWaitsForBootstrap(t *testing.T) {
	x := value.ACMECertificate{Name: "public", Names: []string{"mx.corp.example"}}
	pair, err := temporaryCertificate(x.Names, time.Now())
	if err != nil {
		t.Fatal(err)
	}
	k := &ACMEManager{settings: &value.ACME{Certificates: []value.ACMECertificate{x}}, states: map[string]*certState{x.Name: {pair: pair}}}
	for _, level := range []int{0, formatversion.Released} {
		allowed := level != 0
		if got := k.updateReadiness(control.Map{FormatVersion: level}); got != allowed {
			t.Errorf("updateReadiness() at format version %d = %v, want %v", level, got, allowed)
		}
		if reported := k.List()[0].Error; (reported == "") != allowed || (!allowed && !strings.Contains(reported, "bootstrapping")) {
			t.Errorf("error at format version %d = %q, want one only while the cluster is bootstrapping", level, reported)
		}
	}
	if !k.isOrderDue(x, "", time.Now()) {
		t.Error("orderDue() = false for the first order, want true")
	}
}

// A clock that is ahead may cause one early renewal, but not one after another.
func TestWrongClockDoesNotRepeatOrders(t *testing.T) {
	x := value.ACMECertificate{Name: "public", Names: []string{"mx.corp.example"}}
	pair, err := temporaryCertificate(x.Names, time.Now())
	if err != nil {
		t.Fatal(err)
	}
	h := &certState{pair: pair, itemNumber: 1, names: namesLabel(x)}
	k, ahead := &ACMEManager{states: map[string]*certState{x.Name: h}}, time.Now().AddDate(1, 0, 0)
	for renewed, want := range map[time.Time]bool{{}: true, time.Now(): false, time.Now().AddDate(0, 0, -60): true} {
		if h.renewedAt = renewed; k.isOrderDue(x, "", ahead) != want {
			t.Errorf("orderDue() = %t after a renewal at %v, want %t", !want, renewed, want)
		}
	}
}

// A reload cancels the backoff whether it comes during the failing order or after it, but never a delay that the same
// CA has requested.
func TestReloadCancelsBackoff(t *testing.T) {
	x := value.ACMECertificate{Name: "public", Names: []string{"mx.corp.example"}}
	pair, err := temporaryCertificate(x.Names, time.Now())
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		failure   error
		directory string
		due       bool
	}{
		{errors.New("challenge failed"), "first", true},
		{retryLaterError{time.Hour}, "first", false},
		{retryLaterError{time.Hour}, "second", true},
	} {
		for _, during := range []bool{false, true} {
			old := &value.ACME{Directory: "first", Certificates: []value.ACMECertificate{x}}
			k := &ACMEManager{o: ACMEOptions{Log: slog.New(slog.DiscardHandler)}, settings: old, states: map[string]*certState{x.Name: {pair: pair}}}
			if !during {
				k.scheduleRetry(old, x.Name, c.failure, time.Now())
				if k.isOrderDue(x, old.Directory, time.Now()) {
					t.Errorf("%v: orderDue() = true before the reload, want a backoff", c.failure)
				}
			}
			if err := k.Configure(&value.ACME{Directory: c.directory, Certificates: old.Certificates}); err != nil {
				t.Fatal(err)
			}
			if during {
				k.scheduleRetry(old, x.Name, c.failure, time.Now())
			}
			if got := k.isOrderDue(x, c.directory, time.Now()); got != c.due {
				t.Errorf("%v, %s CA, reload during the order %t: orderDue() = %t, want %t", c.failure, c.directory, during, got, c.due)
			}
		}
	}
}

// A failed fetch is retried within seconds, at growing intervals, even if the cluster map does not change.
func TestFailedFetchIsRetried(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		discard := slog.New(slog.DiscardHandler)
		node, err := cluster.Open(cluster.Options{
			Name: "n1", Shards: 1, MaxFormatVersion: formatversion.Newest, FS: vfs.NewMem(), MemoryBytes: 16 << 20, Log: discard,
		})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = node.Close() })
		q := queue.New(node, queue.Options{Log: discard, SpoolDir: t.TempDir()})
		var log strings.Builder
		k, err := NewACMEManager(ACMEOptions{Node: node, DataDir: t.TempDir(), Log: slog.New(slog.NewTextHandler(&log, nil))},
			&value.ACME{Directory: "https://127.0.0.1:1", Certificates: []value.ACMECertificate{{Name: "public", Names: []string{"mx.corp.example"}}}})
		if err != nil {
			t.Fatal(err)
		}
		<-k.wake
		var running sync.WaitGroup
		t.Cleanup(running.Wait)
		running.Go(func() { _ = node.Run(t.Context()) })
		running.Go(func() { _ = q.Run(t.Context()) })
		time.Sleep(10 * time.Second) // virtual time, in which the cluster bootstraps
		if err := node.StoreItem(t.Context(), control.Item{Name: certificateItem + "public"}, []byte("not PEM"), 0, 1); err != nil {
			t.Fatal(err)
		}
		synctest.Wait()

		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
		defer cancel()
		if err := k.Run(ctx); err != nil {
			t.Fatal(err)
		}
		if got := strings.Count(log.String(), "failed to fetch"); got != 4 {
			t.Errorf("%d fetches in 10 s, want 4 (after 0, 1, 3 and 7 s):\n%s", got, log.String())
		}
	})
}
