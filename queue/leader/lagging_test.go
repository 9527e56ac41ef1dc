package leader

import (
	"bytes"
	"io"
	"log/slog"
	"strings"
	"testing"

	"quorumta/queue/state"
	"quorumta/queue/state/keys"
)

// cacheAhead is a view whose row cache has seen an entry that the store has yet to commit. Content is never cached.
type cacheAhead struct {
	View
	cached *state.MemoryRows
}

func (v cacheAhead) GetCached(wanted ...[]byte) (rows [][]byte, ok bool) {
	for _, key := range wanted {
		if key[0] == keys.Content {
			return nil, false
		}
		row, _ := v.cached.Get(key)
		rows = append(rows, row)
	}
	return rows, true
}

func (cacheAhead) SetDecoded(_, _ []byte, _ any) {}

func (cacheAhead) Decoded(_, _ []byte) any { return nil }

func TestHelperLogsOnlyRealCorruption(t *testing.T) {
	for _, replica := range []string{"behind", "missing", "damaged"} {
		t.Run(replica, func(t *testing.T) {
			s := newShard(t)
			id := s.accept("abc")
			m, _ := s.leader.Message(id)
			switch replica {
			case "behind":
				s.rows = state.MemoryRows{}
			case "missing":
				corruptPart(&s.rows, id, 0, "")
			case "damaged":
				corruptPart(&s.rows, id, 0, "abd")
			}
			var log bytes.Buffer
			o := &Options{
				Members: s, Digests: s.leader.opt.Digests, Log: slog.New(slog.NewTextHandler(&log, nil)),
				View: func(shard uint16) View { return cacheAhead{s.view(shard), s.others["n2"]} },
			}
			r, err := NewReadOnly(t.Context(), o, 1, 1).OpenContent(&m.Accepted)
			if err != nil {
				t.Fatal(err)
			}
			if text, err := io.ReadAll(r); err != nil || string(text) != "abc" {
				t.Errorf("the content is %q, %v", text, err)
			}
			if logged := strings.Contains(log.String(), "missing or corrupt"); logged != (replica != "behind") {
				t.Errorf("the log is %q", &log)
			}
		})
	}
}
