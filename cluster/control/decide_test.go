package control_test

import (
	"errors"
	"strings"
	"testing"
	"time"

	"quorumta/cluster/control"
)

func member(name, incarnation string, level int) control.Member {
	return control.Member{Name: name, Incarnation: incarnation, Address: name + ":1", MaxFormatVersion: level}
}

// founded returns a bootstrapped map of three members.
func founded(t *testing.T) control.Map {
	t.Helper()
	first := control.Bootstrap([]control.Member{member("n1", "a", 2), member("n2", "b", 2), member("n3", "c", 1)}, 3, 0)
	return change(t, control.Map{}, []control.Event{{Kind: control.Bootstrapped, Map: &first}})
}

func change(t *testing.T, m control.Map, events []control.Event) control.Map {
	t.Helper()
	next, err := m.Apply(m.Version+1, control.Change{Base: m.Version, Events: events})
	if err != nil {
		t.Fatal(err)
	}
	return next
}

func TestJoinAndRemoveAreValidated(t *testing.T) {
	m := founded(t)
	dead := func(names string) func(string) bool {
		return func(name string) bool { return !strings.Contains(names, name) }
	}
	removed := change(t, m, []control.Event{{Kind: control.Leaving, Name: "n3"}})
	upgraded := change(t, m, []control.Event{{Kind: control.Upgraded, Count: 2}})
	join := func(m control.Map, x control.Member, dead func(string) bool) error {
		_, err := m.Join(x, dead)
		return err
	}
	remove := func(m control.Map, name string, force bool, dead func(string) bool) error {
		_, err := m.Remove(name, force, dead)
		return err
	}
	duplicate := member("n4", "d", 2)
	duplicate.Address = "n1:1"
	for _, c := range []struct {
		name, wantText string // says is part of the expected error, or "" for success
		err            error
	}{
		{"a new one", "", join(m, member("n4", "d", 2), dead(""))},
		{"a bad name", "without slash", join(m, member("n/4", "d", 2), dead(""))},
		{"without an incarnation", "a node ID", join(m, member("n4", "", 2), dead(""))},
		{"an address that is taken", "n1 already has the address", join(m, duplicate, dead(""))},
		{"a name that is alive", "alive", join(m, member("n2", "x", 2), dead(""))},
		{"a name that is dead", "", join(m, member("n2", "x", 2), dead("n2"))},
		{"a member again", "", join(m, member("n2", "b", 2), dead(""))},
		{"one that is leaving", "is leaving", join(removed, member("n3", "c", 1), dead(""))},
		{"an old program", "too old", join(upgraded, member("n4", "d", 1), dead(""))},
		{"a member leaves", "", remove(m, "n3", false, dead("n3"))},
		{"nobody leaves", "no such member", remove(m, "n9", false, dead(""))},
		{"without a majority of the rest", "--force", remove(m, "n3", false, dead("n1 n3"))},
		{"anyway", "", remove(m, "n3", true, dead("n1 n3"))},
		{"again", "", remove(removed, "n3", false, dead(""))},
	} {
		if (c.err == nil) != (c.wantText == "") || (c.err != nil && !strings.Contains(c.err.Error(), c.wantText)) {
			t.Errorf("%s: got error %v, want one containing %q (none if empty)", c.name, c.err, c.wantText)
		}
	}
}

func TestTheLastMemberStays(t *testing.T) {
	first := control.Bootstrap([]control.Member{member("n1", "a", 1)}, 0, 0)
	m := change(t, control.Map{}, []control.Event{{Kind: control.Bootstrapped, Map: &first}})
	if _, err := m.Remove("n1", true, func(string) bool { return true }); err == nil {
		t.Error("Remove() of the last member succeeded, want an error")
	}
}

func TestTokensAreUsedOnce(t *testing.T) {
	now := time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	alive := func(string) bool { return true }
	m := founded(t)
	created, err := m.CreateToken([]byte("secret"), now, now.Add(time.Hour))
	if err != nil {
		t.Fatal(err)
	}
	m = change(t, m, created)
	for _, c := range []struct {
		secret string
		at     time.Time
	}{{"other", now}, {"secret", now.Add(time.Hour)}} {
		if _, err := m.Redeem([]byte(c.secret), c.at, member("n4", "d", 2), alive); !errors.Is(err, control.ErrToken) {
			t.Errorf("Redeem(%s) at %v = %v, want ErrToken", c.secret, c.at, err)
		}
	}
	if _, err := m.Redeem([]byte("secret"), now, member("n2", "x", 2), alive); err == nil || errors.Is(err, control.ErrToken) {
		t.Errorf("Redeem() for a live name = %v, want an error other than ErrToken", err)
	}
	used, err := m.Redeem([]byte("secret"), now, member("n4", "d", 2), alive)
	if err != nil {
		t.Fatal(err)
	}
	m = change(t, m, used)
	if _, err := m.Redeem([]byte("secret"), now, member("n5", "e", 2), alive); !errors.Is(err, control.ErrToken) {
		t.Errorf("second Redeem() = %v, want ErrToken", err)
	}
	if _, ok := m.Member("n4"); !ok || len(m.Tokens) != 0 {
		t.Errorf("map after Redeem() = %+v, want member n4 and no tokens", m)
	}
}

func TestUpgradeStopsAtLowestMemberVersion(t *testing.T) {
	m := founded(t)
	if events, _ := m.Upgrade(0); m.FormatVersion != 1 || len(events) != 0 {
		t.Errorf("with n3 at version 1: Level = %d and Upgrade() = %+v, want 1 and no events", m.FormatVersion, events)
	}
	x := member("n3", "c", 2)
	events, err := m.Announce(x)
	if err != nil {
		t.Fatal(err)
	}
	m = change(t, m, events)
	if events, _ = m.Upgrade(0); len(events) != 1 || events[0].Count != 2 {
		t.Errorf("Upgrade() with all at version 2 = %+v, want one event for version 2", events)
	}
	x.Incarnation = "other"
	if _, err := m.Announce(x); err == nil {
		t.Error("Announce() of another incarnation succeeded, want an error")
	}
}

// Skipping a valid entry loses mail, so it requires force or a replica that has stopped at the entry.
func TestSkipRequiresStoppedReplicaOrForce(t *testing.T) {
	m := founded(t)
	for _, c := range []struct {
		stopped map[string]uint64
		force   bool
		wantErr string // "" if the skip is accepted
	}{
		{nil, false, "no reachable replica of shard 1 is stuck"},
		{map[string]uint64{"n3": 8, "n2": 9}, false, "has stopped at entry 7 (stopped: n2 at entry 9, n3 at entry 8)"},
		{map[string]uint64{"n3": 7, "n2": 9}, false, ""},
		{nil, true, ""},
	} {
		events, err := m.Skip(1, 7, c.force, c.stopped)
		if c.wantErr == "" && (err != nil || len(events) != 1) {
			t.Errorf("case %+v: Skip() = %+v, %v, want one event", c, events, err)
		}
		if c.wantErr != "" && (err == nil || !strings.Contains(err.Error(), c.wantErr)) {
			t.Errorf("case %+v: Skip() error = %v, want the refusal", c, err)
		}
	}
	if _, err := m.Skip(0, 7, true, nil); err == nil {
		t.Error("Skip() in the control group succeeded, want an error")
	}
}

// A change written by a newer version must stop an older one instead of being partly applied.
func TestUnknownChangesAreNotApplied(t *testing.T) {
	m := founded(t)
	if _, err := m.Apply(9, control.Change{Base: m.Version, Events: []control.Event{{Kind: "renamed"}}}); !errors.Is(err, control.ErrUnknownChange) {
		t.Errorf("Apply() of an unknown kind = %v, want ErrUnknown", err)
	}
	for _, entry := range []string{`{"base":1,"events":[{"kind":"left","name":"n1","why":"x"}]}`, "", "\x00", "[]"} {
		if _, err := control.DecodeChange([]byte(entry)); !errors.Is(err, control.ErrUnknownChange) {
			t.Errorf("DecodeChange(%q) = %v, want ErrUnknown", entry, err)
		}
	}
	for _, e := range []control.Event{
		{Kind: control.Left, Name: "n9"}, {Kind: control.ShardOpened, Shard: 2, Replicas: []string{"n1/a"}},
		{Kind: control.Assigned, Shard: 9, Replicas: []string{"n1/a"}}, {Kind: control.Assigned, Shard: 1},
		{Kind: control.ShardClosed, Shard: 0}, {Kind: control.TokenRemoved, Token: &control.Token{}}, {Kind: control.Joined}, {Kind: control.Bootstrapped},
	} {
		if _, err := m.Apply(9, control.Change{Base: m.Version, Events: []control.Event{e}}); err == nil {
			t.Errorf("Apply(%+v) succeeded, want an error", e)
		}
	}
}
