package control_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"quorumta/cluster/control"
	"quorumta/internal/encryption"
	"quorumta/internal/formatversion"
)

type keyIDs = []encryption.KeyID

// holding returns the facts of a quiet cluster whose members n1, n2 and so on have the given keys.
func holding(keys ...keyIDs) control.KeyReports {
	f := control.KeyReports{ByMember: map[string]keyIDs{}, ShardsKnown: true, MembersKnown: true}
	for i, ids := range keys {
		f.ByMember["n"+string(rune('1'+i))] = ids
	}
	return f
}

// PROTOCOL 67.
func TestKeyBecomesActiveOnlyOnAllFullNodes(t *testing.T) {
	off := threeMemberMap(t, formatversion.Released)
	one, two := keyIDs{1}, keyIDs{1, 2}
	on := applyDecision(t, off, off.NextKeys(holding(one, one, one)), nil)
	for name, c := range map[string]struct {
		m        control.Map
		facts    control.KeyReports
		want     encryption.KeyID
		obstacle string
	}{
		"all have it":          {off, holding(one, one, one), 1, ""},
		"one lacks it":         {off, holding(one, nil, one), 0, "n2 lacks it"},
		"one has a wrong key":  {off, holding(one, one, keyIDs{9}), 0, "n3 lacks it"},
		"one is down":          {off, holding(one, one), 0, "n3 is down"},
		"a rotation":           {on, holding(two, two, two), 2, ""},
		"half a rotation":      {on, holding(two, two, one), 1, "n3 lacks it"},
		"another order":        {on, holding(two, two, keyIDs{2, 1}), 1, "n3 lists another key last"},
		"all have a wrong key": {on, holding(keyIDs{9}, keyIDs{9}, keyIDs{9}), 1, "lacks the earlier key"},
		"nobody has a key":     {on, holding(nil, nil, nil), 1, ""},
	} {
		_, err := c.m.NextKey(c.facts.ByMember)
		got := applyDecision(t, c.m, c.m.NextKeys(c.facts), nil).ActiveKey
		if got != c.want || (err == nil) != (c.obstacle == "") || err != nil && !strings.Contains(err.Error(), c.obstacle) {
			t.Errorf("%s: the active key is %d (%v), want %d (%s)", name, got, err, c.want, c.obstacle)
		}
	}
}

func TestKeyIsRetiredOnlyWhenNothingUsesIt(t *testing.T) {
	both := keyIDs{1, 2}
	start := threeMemberMap(t, formatversion.Released).WithKeys(keyIDs{2, 1})
	for name, c := range map[string]struct {
		edit func(*control.Map, *control.KeyReports)
		want control.KeyState
	}{
		"nothing":          {func(*control.Map, *control.KeyReports) {}, ""},
		"a message":        {func(_ *control.Map, f *control.KeyReports) { f.Stored = keyIDs{1} }, control.KeyNeeded},
		"an item":          {func(m *control.Map, _ *control.KeyReports) { m.Items = []control.Item{{Key: 1}} }, control.KeyNeeded},
		"an old map":       {func(_ *control.Map, f *control.KeyReports) { f.Writing = keyIDs{1} }, control.KeyNeeded},
		"a silent shard":   {func(_ *control.Map, f *control.KeyReports) { f.ShardsKnown = false }, control.KeyNeeded},
		"a log":            {func(_ *control.Map, f *control.KeyReports) { f.Logged = keyIDs{1} }, control.KeyLogged},
		"a silent member":  {func(_ *control.Map, f *control.KeyReports) { f.MembersKnown = false }, control.KeyLogged},
		"returning mail":   {func(m *control.Map, f *control.KeyReports) { *m, f.Stored = m.WithKeys(keyIDs{2}), keyIDs{1} }, control.KeyNeeded},
		"a returning node": {func(m *control.Map, f *control.KeyReports) { *m, f.Writing = m.WithKeys(keyIDs{2}), keyIDs{1} }, ""},
	} {
		m, f := start, holding(both, both, both)
		c.edit(&m, &f)
		for range 3 {
			m = applyDecision(t, m, m.NextKeys(f), nil)
		}
		var got control.KeyState
		if i := slices.IndexFunc(m.Keys, func(k control.Key) bool { return k.ID == 1 }); i >= 0 {
			got = m.Keys[i].State
		}
		if got != c.want || len(m.NextKeys(f)) > 0 {
			t.Errorf("with %s the old key is %q, want it to stay %q", name, got, c.want)
		}
	}
}

func TestOnlyALostKeyCanBeAbandoned(t *testing.T) {
	m, fresh := threeMemberMap(t, formatversion.Released).WithKeys(keyIDs{1}), keyIDs{2}
	m.Items = []control.Item{{Name: "token", Number: 1, Key: 1}}
	for name, f := range map[string]control.KeyReports{"a node has it": holding(fresh, keyIDs{1}, fresh), "a node is down": holding(fresh, fresh)} {
		if _, err := m.AbandonKey(1, f.ByMember); err == nil {
			t.Errorf("the key was abandoned although %s", name)
		}
	}
	f := holding(fresh, fresh, fresh)
	f.Stored = keyIDs{1}
	events, err := m.AbandonKey(1, f.ByMember)
	m = applyDecision(t, m, events, err)
	if m = applyDecision(t, m, m.NextKeys(f), nil); !slices.Equal(m.NeededKeys(), fresh) || !m.Abandoned(1) || len(m.Items) > 0 {
		t.Errorf("after the key was abandoned, the keys are %v and the items %v; want only the new key to be needed", m.Keys, m.Items)
	}
	found := keyIDs{1, 2}
	f.ByMember = holding(found, found, found).ByMember
	if m = applyDecision(t, m, m.NextKeys(f), nil); m.Abandoned(1) {
		t.Error("the key stays abandoned although every node has it again")
	}
}

// PROTOCOL 68: witnesses have no admin role, and cannot form the control group's quorum by themselves.
func TestEncryptionRestrictsWitnesses(t *testing.T) {
	for full := 1; full <= 3; full++ {
		m := threeMemberMap(t, formatversion.Released)
		for _, name := range []string{"u", "v", "w"} {
			events, err := m.Join(control.Member{Name: name, Incarnation: "i", Address: name + ":1", MaxFormatVersion: m.FormatVersion, Witness: true}, nobody)
			m = applyDecision(t, m, events, err)
		}
		settle := func() {
			for range 100 {
				m = applyDecision(t, m, control.NextEvents(m, settled(m)), nil)
			}
		}
		for _, x := range m.Members[full:3] {
			m = applyDecision(t, m, []control.Event{{Kind: control.Leaving, Name: x.Name}}, nil)
		}
		settle()
		witness := control.Certificate{Name: "w"}
		before := m.RoleOf(witness, nil, time.Time{})
		m = m.WithKeys(keyIDs{1})
		if after := m.RoleOf(witness, nil, time.Time{}); before != control.RoleAdmin || after != "" {
			t.Errorf("the witness's role changes from %q to %q, want from admin to none", before, after)
		}
		settle()
		witnesses := slices.DeleteFunc(slices.Clone(m.Control.Replicas), func(id string) bool { return !m.Witness(control.NameOf(id)) })
		if 2*len(witnesses) > len(m.Control.Replicas) || len(control.NextEvents(m, settled(m))) > 0 {
			t.Errorf("with %d full nodes, the control group is %v, want a stable one without a majority of witnesses", full, m.Control.Replicas)
		}
	}
}
