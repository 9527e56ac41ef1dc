package node

import (
	"strings"
	"testing"

	"quorumta/cluster/control"
	"quorumta/internal/encryption"
)

func TestKeyChangesAreAudited(t *testing.T) {
	one, two := encryption.KeyID(1), encryption.KeyID(2)
	var before control.Map
	for _, step := range []struct {
		keys []encryption.KeyID
		want string
	}{
		{[]encryption.KeyID{one}, "encryption key activated " + one.String() + " encryption enabled"},
		{[]encryption.KeyID{two, one}, "encryption key activated " + two.String() + " replaces " + one.String()},
		{[]encryption.KeyID{two, one}, ""},
		{[]encryption.KeyID{two}, "encryption key retired " + one.String() + " no longer needed"},
	} {
		after := before.WithKeys(step.keys)
		var got []string
		for _, r := range keyChangeRecords(before, after) {
			got = append(got, r.Action, r.Affected[0], r.Arguments)
		}
		if before = after; strings.Join(got, " ") != step.want {
			t.Errorf("records = %q, want %q", got, step.want)
		}
	}
}
