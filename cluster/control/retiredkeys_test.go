package control_test

import (
	"slices"
	"testing"

	"quorumta/cluster/control"
)

// settleKeys returns the map after the controller has acted on three members that all have the given keys.
func settleKeys(t *testing.T, m control.Map, ids keyIDs) control.Map {
	for range 4 {
		m = applyDecision(t, m, m.NextKeys(holding(ids, ids, ids)), nil)
	}
	return m
}

func TestFormerKeyOnlyDecryptsUntilItIsReactivated(t *testing.T) {
	inUse := threeMemberMap(t, 12).WithKeys(keyIDs{2, 1})
	unused := settleKeys(t, inUse, keyIDs{1, 2})
	for name, m := range map[string]control.Map{
		"in use":    inUse,
		"unused":    unused,
		"recovered": threeMemberMap(t, 12).Inherit(unused),
		"restored":  threeMemberMap(t, 12).WithKeys(unused.NeededKeys()).WithFormerKeys(unused.FormerKeys()),
	} {
		appended := keyIDs{2, 1}
		if got := settleKeys(t, m, appended).ActiveKey; got != 2 {
			t.Errorf("%s: with the former key last, key %d is active, want 2", name, got)
		}
		if got := settleKeys(t, m, keyIDs{2, 3, 1}).ActiveKey; got != 3 {
			t.Errorf("%s: with a new key before the former one, key %d is active, want 3", name, got)
		}
		if _, err := m.ReactivateKey(1, holding(appended, appended, keyIDs{2}).ByMember); err == nil {
			t.Errorf("%s: a key that n3 lacks was reactivated", name)
		}
		events, err := m.ReactivateKey(1, holding(appended, appended, appended).ByMember)
		m = settleKeys(t, applyDecision(t, m, events, err), appended)
		if m.ActiveKey != 1 || !slices.Equal(m.FormerKeys(), keyIDs{2}) {
			t.Errorf("%s: after the reactivation, key %d is active and %v are former keys, want 1 and 2", name, m.ActiveKey, m.FormerKeys())
		}
	}
}

// The map is from before the rotation to key 2, and a shard is from after it.
func TestRotationResumesAfterDisksAreRolledBack(t *testing.T) {
	both := keyIDs{1, 2}
	for _, test := range []struct {
		name       string
		reports    control.KeyReports
		wantActive uint64
	}{
		{"n3 lacks the old key", holding(both, both, keyIDs{2}), 2},
		{"n3 lacks the new key", holding(both, both, keyIDs{1}), 2},
		{"n3 has a wrong key", holding(both, both, keyIDs{3}), 2},
		{"only n1 has the key, as for an import", holding(both, keyIDs{1}, keyIDs{1}), 1},
		{"the key is listed as an old one", holding(keyIDs{2, 1}, keyIDs{2, 1}, keyIDs{2, 1}), 1},
	} {
		m := threeMemberMap(t, 12).WithKeys(keyIDs{1})
		test.reports.Stored = both
		m = applyDecision(t, m, m.NextKeys(test.reports), nil)
		if got := settleKeys(t, m, both).ActiveKey; uint64(got) != test.wantActive {
			t.Errorf("%s: key %d is active, want %d", test.name, got, test.wantActive)
		}
	}
}

func TestLastHolderOfAKeyCannotLeave(t *testing.T) {
	m := threeMemberMap(t, 12).WithKeys(keyIDs{2, 1})
	held := holding(keyIDs{1, 2}, keyIDs{2}, keyIDs{2}).ByMember
	if m.CheckKeysRemain("n1", held) == nil || m.CheckKeysRemain("n2", held) != nil {
		t.Error("only the removal of n1 must be refused")
	}
}
