package backup

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"

	"quorumta/cluster/control"
	"quorumta/node/setup"
)

// renewingSource has one item, which is replaced just before each read until it reaches the version final.
type renewingSource struct{ number, final uint64 }

func (s *renewingSource) Map() control.Map {
	return control.Map{Items: []control.Item{{Name: "oauth/out", Number: s.number}}}
}

func (s *renewingSource) MapChanged() <-chan struct{} { return nil }

func (s *renewingSource) StoredContent(_ context.Context, x control.Item) ([]byte, error) {
	s.number = min(s.number+1, s.final)
	if x.Number != s.number {
		return nil, control.ErrVersionConflict
	}
	return []byte("token"), nil
}

func TestBackupRereadsReplacedItems(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		text, err := encodeItems(t.Context(), &renewingSource{number: 1, final: maxOpenAttempts})
		if err != nil {
			t.Fatal(err)
		}
		if names, err := setup.CountItems(text); err != nil || names["oauth/out"] != 1 {
			t.Errorf("the backup has the items %v (%v), want one token", names, err)
		}
		if _, err := encodeItems(t.Context(), &renewingSource{number: 1, final: maxOpenAttempts + 1}); !errors.Is(err, control.ErrVersionConflict) {
			t.Errorf("encodeItems() with an item that keeps changing = %v, want ErrOvertaken", err)
		}
	})
}
