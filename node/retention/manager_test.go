package retention

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"testing"
	"time"

	"quorumta/cluster/control"
	"quorumta/internal/formatversion"
	"quorumta/internal/rpc"
)

const day = 24 * time.Hour

// fixture is three members that share one cluster map, and that a test steps.
type fixture struct {
	t        *testing.T
	id       string
	m        control.Map
	now      time.Time
	standing SyncState
	members  []*member
	audited  []string
}

// member implements Cluster.
type member struct {
	rpc.Handlers
	*fixture
	name   string
	down   bool
	keeper *Manager
}

func (f *fixture) ClusterID() string { return f.id }
func (f *fixture) Map() control.Map  { return f.m }

func (f *fixture) StoreItem(_ context.Context, x control.Item, _ []byte, before uint64, _ int) error {
	x.Number = before + 1
	f.m.Items = []control.Item{x}
	return nil
}

func (f *fixture) Call(ctx context.Context, node, method string, request []byte) ([]byte, error) {
	for _, m := range f.members {
		if m.name == node && !m.down {
			return m.Handlers[method](ctx, "", request)
		}
	}
	return nil, errors.New("down")
}

func newFixture(t *testing.T) *fixture {
	f := &fixture{t: t, id: "first", m: control.Map{FormatVersion: formatversion.Newest}, now: time.Unix(1e9, 0), standing: ManagedByFile}
	for _, name := range []string{"a", "b", "c"} {
		m := &member{Handlers: rpc.Handlers{}, fixture: f, name: name}
		m.keeper = New(Options{
			Node:      m,
			Name:      name,
			Call:      f.Call,
			SyncState: func() SyncState { return f.standing },
			SyncMap:   func(context.Context) error { return nil },
			Audit:     func(c Change) { f.audited = append(f.audited, c.Action) },
			Now:       func() (time.Time, bool) { return f.now, true },
			Log:       slog.New(slog.DiscardHandler),
		}, nil)
		m.keeper.synced.Store(true)
		f.members = append(f.members, m)
		f.m.Members = append(f.m.Members, control.Member{Name: name})
	}
	return f
}

// step gives the members their settings in days, updates them, and checks the first member's limit and the audit log.
func (f *fixture) step(key Key, settings [3]int64, want int64, audited ...string) {
	f.t.Helper()
	f.audited = nil
	for i, m := range f.members {
		m.keeper.Configure(Limits{key: settings[i] * int64(day)})
	}
	for _, m := range f.members {
		if m.down {
			continue
		}
		if err := m.keeper.update(f.t.Context()); err != nil {
			f.t.Fatal(err)
		}
	}
	if got := int64(f.members[0].keeper.Period(key) / day); got != want || !slices.Equal(f.audited, audited) {
		f.t.Fatalf("with %v the limit is %d days, audited as %q; want %d and %q", settings, got, f.audited, want, audited)
	}
}

func TestLongestSettingApplies(t *testing.T) {
	f := newFixture(t)
	f.step(Content, [3]int64{0, 7, 30}, 30)
	f.members[2].down = true
	f.step(Content, [3]int64{0, 7, 30}, 30)
	f.standing = ManagedByPush
	f.step(Content, [3]int64{0, 7, 30}, 7, "retention reduced")
}

func TestUnsettledNodesNeitherDeleteNorReduce(t *testing.T) {
	f := newFixture(t)
	for _, standing := range []SyncState{OutOfSync, ManagedByPush} {
		f.standing = standing
		f.step(History, [3]int64{30, 30, 30}, 30)
		if known := f.members[0].keeper.IsKnown(); known != (standing == ManagedByPush) {
			t.Errorf("Known() = %v with standing %d", known, standing)
		}
	}
	f.standing = OutOfSync
	f.step(History, [3]int64{1, 1, 1}, 30)
	f.step(History, [3]int64{1, 90, 1}, 90)
}

func TestAuditReductionWaitsADay(t *testing.T) {
	f := newFixture(t)
	f.step(Audit, [3]int64{400, 400, 400}, 400)
	f.step(Audit, [3]int64{1, 1, 1}, 400, "retention reduction scheduled")
	f.step(Audit, [3]int64{1, 400, 1}, 400, "retention reduction canceled")
	f.step(Audit, [3]int64{399, 399, 399}, 400, "retention reduction scheduled")
	f.now = f.now.Add(day)
	f.step(Audit, [3]int64{1, 1, 1}, 400, "retention reduction scheduled")
	f.now = f.now.Add(day - time.Second)
	f.step(Audit, [3]int64{1, 1, 1}, 400)
	f.now = f.now.Add(time.Second)
	f.step(Audit, [3]int64{1, 1, 1}, 1, "retention reduced")
}

func TestRestoredLimitsOutlastTheFirstSettings(t *testing.T) {
	f := newFixture(t)
	f.step(History, [3]int64{90, 90, 90}, 90)
	f.id = "restored"
	f.step(History, [3]int64{7, 7, 7}, 90, "retention reduction ignored")
	f.now = f.now.Add(100 * day)
	f.step(History, [3]int64{7, 7, 7}, 90)
	f.step(History, [3]int64{30, 30, 30}, 30, "retention reduced")
}
