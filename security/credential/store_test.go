package credential

import (
	"context"
	"errors"
	"log/slog"
	"net/netip"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"quorumta/cluster"
	"quorumta/internal/formatversion"
	"quorumta/internal/rpc"
	"quorumta/queue"
	"quorumta/queue/state"
)

// fixture is a Store on a single-node cluster, with its own clock. A second Store stands in for its only peer.
type fixture struct {
	*Store
	t    *testing.T
	peer *Store
	now  time.Time
	// hasEntry and peerHasEntry apply to every application.
	hasEntry, peerHasEntry bool
	version                int
	revoked                []string
}

func newFixture(t *testing.T) *fixture {
	log := slog.New(slog.DiscardHandler)
	node, err := cluster.Open(cluster.Options{Name: "n1", Shards: 2, FS: vfs.NewMem(), MemoryBytes: 16 << 20, Log: log})
	if err != nil {
		t.Fatal(err)
	}
	q := queue.New(node, queue.Options{Log: log, SpoolDir: t.TempDir()})
	var running sync.WaitGroup
	running.Go(func() { _ = node.Run(t.Context()) })
	running.Go(func() { _ = q.Run(t.Context()) })
	t.Cleanup(func() {
		running.Wait()
		_ = node.Close()
	})
	for start := time.Now(); q.AwaitEntries(t.Context()) != nil; {
		if time.Since(start) > time.Minute {
			t.Fatal("the entries were not loaded")
		}
	}
	f := &fixture{t: t, now: time.Now(), hasEntry: true, version: formatversion.Newest}
	handlers := rpc.Handlers{}
	o := Options{
		Entries: q.Entries(), Now: func() time.Time { return f.now }, FormatVersion: func() int { return f.version }, Log: log,
		HasEntry: func(string) bool { return f.peerHasEntry },
		Peers:    func() ([]string, bool) { return []string{"n2"}, true },
		Call: func(ctx context.Context, _, method string, request []byte) ([]byte, error) {
			return handlers[method](ctx, "n1", request)
		},
		OnRevoked: func(_ context.Context, ref Ref, _ string, _ error) { f.revoked = append(f.revoked, ref.ID) },
	}
	f.peer = New(handlers, o)
	o.HasEntry = func(string) bool { return f.hasEntry }
	f.Store = New(rpc.Handlers{}, o)
	return f
}

func (f *fixture) add(lifetime time.Duration) (Credential, string) {
	f.t.Helper()
	c, secret, err := f.Add(f.t.Context(), "billing.eu", "ann", lifetime)
	if err != nil {
		f.t.Fatal(err)
	}
	return c, secret
}

func (f *fixture) expect(secret string, want error) {
	f.t.Helper()
	if err := f.Verify(f.t.Context(), secret); !errors.Is(err, want) {
		f.t.Errorf("Verify() = %v, want %v", err, want)
	}
}

// pass advances the clock, and does one round of the coordinator's work.
func (f *fixture) pass(d time.Duration) {
	f.now = f.now.Add(d)
	all := f.readInventory("")
	f.updateExpiring(all.credentials)
	f.storeUses(f.t.Context(), all.credentials, useInterval)
	f.trackEntries(f.t.Context(), &all)
	f.removeAbandoned(f.t.Context(), &all)
}

func TestOnlyTheWholeSecretWorks(t *testing.T) {
	f := newFixture(t)
	c, secret := f.add(0)
	_, other := f.add(0)
	f.expect(secret, nil)
	random := secret[len(secret)-randomLength:]
	for _, wrong := range []string{
		"", c.ID, secret[:len(secret)-1], strings.ToUpper(secret), strings.Replace(secret, "billing.eu", "shop", 1), other[:len(other)-randomLength] + random,
	} {
		f.expect(wrong, ErrInvalid)
	}
	for _, e := range f.o.Entries.List("") {
		if strings.Contains(e.Key+e.Value, random) || e.By != "" {
			t.Errorf("the entry %+v has the secret, or would put its hash into the history", e)
		}
	}
}

// A copy on its way to another shard, or a delayed proposal, may store a credential again.
func TestLateCopyRevivesNothing(t *testing.T) {
	f := newFixture(t)
	c, secret := f.add(0)
	stored, _ := f.o.Entries.Get(c.key())
	if err := errors.Join(f.Revoke(t.Context(), c.Ref), f.o.Entries.Set(t.Context(), stored)); err != nil {
		t.Fatal(err)
	}
	f.expect(secret, ErrInvalid)
	f.pass(0)
	if _, exists := f.o.Entries.Get(c.key()); exists {
		t.Error("the copy would outlast the tombstone")
	}
}

func TestFullBudgetPreventsNoRevocation(t *testing.T) {
	f := newFixture(t)
	c, secret := f.add(0)
	for size, n := 32<<10, 0; size > 0; size /= 2 {
		for range 8 { // enough to reach both shards
			n++
			_ = f.o.Entries.Set(t.Context(), state.Entry{Key: keyPrefix + c.Application + "/" + strings.Repeat("x", n), Value: strings.Repeat("x", size)})
		}
	}
	if err := f.Revoke(t.Context(), c.Ref); err != nil {
		t.Fatal(err)
	}
	f.expect(secret, ErrInvalid)
}

func TestAddHasLimits(t *testing.T) {
	f := newFixture(t)
	f.version = formatversion.Credentials - 1
	if _, _, err := f.Add(t.Context(), "shop", "ann", 0); !errors.Is(err, ErrTooNew) {
		t.Errorf("Add() = %v before the upgrade is finished", err)
	}
	f.version = formatversion.Credentials
	for range MaxPerApplication - 1 {
		f.add(time.Hour)
	}
	var adding sync.WaitGroup
	for range 5 {
		adding.Go(func() { _, _, _ = f.Add(t.Context(), "billing.eu", "ann", time.Hour) })
	}
	adding.Wait()
	if count := f.countUnexpired("billing.eu"); count > MaxPerApplication {
		t.Errorf("the application has %d credentials", count)
	}
	f.now = f.now.Add(time.Hour)
	f.add(0) // expired ones do not count
}

func TestCredentialOutlastsItsEntryByADay(t *testing.T) {
	f := newFixture(t)
	c, secret := f.add(0)
	f.hasEntry = false
	f.peerHasEntry = true // this node's configuration is out of date
	f.pass(time.Second)
	f.pass(48 * time.Hour)
	f.peerHasEntry = false
	f.pass(0)
	f.pass(23 * time.Hour)
	f.hasEntry = true
	f.pass(0)
	f.hasEntry = false
	f.pass(2 * time.Hour) // the day starts again
	f.pass(23 * time.Hour)
	f.expect(secret, nil)

	f.now = f.now.Add(time.Hour)
	f.hasEntry = true // too late
	_, newer := f.add(0)
	f.pass(0)
	f.pass(0)
	f.expect(secret, ErrInvalid)
	f.expect(newer, nil)
	if all := f.readInventory(""); len(f.revoked) != 1 || f.revoked[0] != c.ID || len(all.noEntrySince) > 0 {
		t.Errorf("revoked %v and kept %+v, want only %s revoked", f.revoked, all, c.ID)
	}
}

func TestExpiry(t *testing.T) {
	const day = 24 * time.Hour
	f := newFixture(t)
	c, secret := f.add(20 * day)
	f.add(0)
	f.RecordUse(c.Ref, netip.Addr{})
	for _, step := range []struct {
		pass     time.Duration
		verdict  error
		expiring int
	}{{5 * day, nil, 0}, {2 * day, nil, 1}, {13 * day, ErrInvalid, 1}, {30 * day, ErrInvalid, 1}, {0, ErrInvalid, 0}} {
		f.pass(step.pass)
		f.expect(secret, step.verdict)
		if got := f.Expiring(); len(got) != step.expiring {
			t.Errorf("step %+v: Expiring() = %+v", step, got)
		}
	}
	if len(f.revoked) != 1 || len(f.readInventory("").leftovers) > 0 {
		t.Errorf("revoked %v, want the expired credential removed with its last use", f.revoked)
	}
}

func TestLastUseIsExactButRarelyStored(t *testing.T) {
	f := newFixture(t)
	c, _ := f.add(0)
	first, second := netip.MustParseAddr("192.0.2.1"), netip.MustParseAddr("192.0.2.2")
	stored := func() netip.Addr { return f.readInventory("").credentials[0].LastUse.Addr }
	f.RecordUse(c.Ref, first)
	f.pass(time.Minute)
	f.RecordUse(c.Ref, second)
	f.pass(useInterval)
	if got := stored(); got != first {
		t.Errorf("the stored use is from %v, want the first", got)
	}
	f.peer.RecordUse(c.Ref, netip.IPv6Loopback())
	if all, complete := f.List(t.Context(), ""); !complete || all[0].LastUse.Addr != netip.IPv6Loopback() {
		t.Errorf("List() = %+v, %t, want the use on the other node", all, complete)
	}
	f.RecordUse(c.Ref, second)
	f.pass(0)
	if got := stored(); got != second {
		t.Errorf("the stored use is from %v, want the second", got)
	}
}
