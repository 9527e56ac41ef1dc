package outgoing

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"quorumta/security/dkim"
)

// A staged key signs only while DNS has it. A failed lookup changes nothing, and defers mail that would be unsigned.
func TestStagedKey(t *testing.T) {
	dir, record := keys(t)
	_, other := keys(t)
	active, staged := signer(t, dir), signer(t, dir)
	staged.Selector = text(t, `"s2"`)
	synctest.Test(t, func(t *testing.T) {
		down := errors.New("no server responds")
		var texts []string
		err := down
		staged.Staged = &Publications{Lookup: func(_ context.Context, name string) ([]string, error) {
			if name != "s2._domainkey.corp.example" {
				t.Errorf("looked up %s", name)
			}
			return texts, err
		}}
		both, alone := &Rules{Signers: []Signer{active, staged}}, &Rules{Signers: []Signer{staged}}
		_, refused := alone.Prepare(t.Context(), (&store{content: content}).letter())
		if r, ok := errors.AsType[*PrepareError](refused); !ok || r.Reply.Code != 451 {
			t.Errorf("with an unknown key alone, Prepare() = %v, want a deferral", refused)
		}
		for i, step := range []struct {
			texts []string
			err   error
			wait  time.Duration
			signs bool
		}{
			{nil, down, 0, false},
			{nil, dkim.ErrNoRecord, recheckMissing, false},
			{[]string{other}, nil, recheckMissing, false},
			{[]string{record, other}, nil, recheckMissing, false},
			{[]string{record}, nil, recheckMissing, true},
			{nil, down, recheckPublished, true},
			{nil, dkim.ErrNoRecord, recheckMissing, false},
			{[]string{record}, nil, 0, true},
		} {
			texts, err = step.texts, step.err
			if time.Sleep(step.wait); step.wait == 0 {
				both.RecheckStaged()
			}
			want := "s1._domainkey.corp.example"
			if step.signs {
				want += " s2._domainkey.corp.example"
			}
			f, got := prepare(t, both, (&store{content: content}).letter())
			if verified := len(verify(t, got, record)); f.Keys != want || verified != f.Signatures {
				t.Errorf("step %d: signed with %q and verified %d, want %q", i, f.Keys, verified, want)
			}
			if step.err == dkim.ErrNoRecord {
				if _, got = prepare(t, alone, (&store{content: content}).letter()); got != content {
					t.Errorf("an unpublished key changed the message:\n%s", got)
				}
			}
		}
	})
}
