package event

import (
	"reflect"
	"testing"

	"quorumta/internal/formatversion"
)

// A message never loses its sandbox: derived messages inherit it.
func TestSandboxIsNeverRemoved(t *testing.T) {
	origin := &Accepted{ID: "origin", Sandbox: Sandbox{Application: "staging", Except: []string{"corp.example"}}}
	for _, derivation := range []Derivation{AsDSN, AsJournal, AsResend} {
		derived := origin.Derive(derivation, Accepted{OwnClient: true, MoreOmitted: 1})
		a := Downgrade(formatversion.Released, Group{Events: []Event{derived}}).Events[0].(*Accepted)
		if !reflect.DeepEqual(a.Sandbox, origin.Sandbox) {
			t.Errorf("derivation %d has the sandbox %+v", derivation, a.Sandbox)
		}
	}
}
