package tokens

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"quorumta/cluster"
	"quorumta/node/keys/durable"
)

// itemPrefix begins the name of a record among the cluster's items.
const itemPrefix = "oauth/"

// record is what the cluster keeps of a client, as JSON. Keys may be added, and never change.
type record struct {
	// Serial counts the responses that have brought a token.
	Serial    uint64    `json:"serial"`
	Access    string    `json:"access,omitempty"`
	Refresh   string    `json:"refresh,omitempty"`
	Requested time.Time `json:"requested,omitzero"`
	Expires   time.Time `json:"expires,omitzero"`
	// Rejected: a host has rejected Access. Replacement: that is why Access was requested.
	Rejected    bool `json:"rejected,omitempty"`
	Replacement bool `json:"replacement,omitempty"`
	// Error is why the last request has failed, at the node FailedAt, after Failures in a row.
	// Nobody makes another for Pause, which each node counts from when it hears of it.
	Error    string        `json:"error,omitempty"`
	FailedAt string        `json:"failed_at,omitempty"`
	Failures int           `json:"failures,omitempty"`
	Pause    time.Duration `json:"pause,omitempty"`
	// Turn is who is making a request.
	Turn turn `json:"turn,omitzero"`
}

// turn is the right to make one request.
type turn struct {
	Node    string `json:"node"`
	Process string `json:"process"`
	ID      string `json:"id"`
}

// store is where the record of a client is kept: in the cluster, and on this node's disk on its
// way there. One goroutine uses it.
type store struct {
	o    *Options
	name string
	// kept is the cluster's record, that of the item with this number; seen is when this node
	// has first read it.
	kept   record
	number uint64
	seen   time.Time
	// unsaved is the result of this node's request, made in the turn unsavedIn, until the cluster has it.
	unsaved   *record
	unsavedIn turn
}

// openStore finds a result that an earlier run has left on the disk.
func openStore(o *Options, name string) *store {
	s := &store{o: o, name: name}
	text, err := os.ReadFile(s.path())
	if err == nil {
		var r record
		if err = json.Unmarshal(text, &r); err == nil {
			s.unsaved = &r
		}
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		o.Log.Warn("failed to read a locally saved OAuth refresh token that may not be replicated yet", "file", s.path(), "error", err)
	}
	return s
}

func (s *store) path() string { return filepath.Join(s.o.Dir, s.name+".json") }

// newest is the record with the newest tokens.
func (s *store) newest() record {
	if s.unsaved != nil && s.unsaved.Serial > s.kept.Serial {
		return *s.unsaved
	}
	return s.kept
}

// read takes the record from the cluster, if that has another than this node.
func (s *store) read(ctx context.Context) error {
	item := s.o.Cluster.Map().Newest(itemPrefix + s.name)
	if item.Number == s.number {
		return nil
	}
	var r record
	text, err := s.o.Cluster.Content(ctx, item)
	if err == nil {
		err = json.Unmarshal(text, &r)
	}
	if err != nil {
		return fmt.Errorf("read OAuth token from the cluster: %w", err)
	}
	s.kept, s.number, s.seen = r, item.Number, time.Now()
	return nil
}

// write has the cluster keep a record in the place of the one that was read. It fails with
// cluster.ErrOvertaken.
func (s *store) write(ctx context.Context, r record) error {
	text, err := json.Marshal(r)
	if err == nil {
		err = s.o.Cluster.Keep(ctx, cluster.Item{Name: itemPrefix + s.name, By: s.o.Name}, text, s.number, 1)
	}
	if err != nil {
		return fmt.Errorf("store OAuth token in the cluster: %w", err)
	}
	return nil
}

// hold notes the result of a request in the turn that is on record, for save. A new refresh token goes to the
// disk at once.
func (s *store) hold(r record) {
	s.unsaved, s.unsavedIn = &r, s.kept.Turn
	if r.Refresh == s.kept.Refresh {
		return
	}
	text, err := json.Marshal(r)
	if err == nil {
		err = errors.Join(os.MkdirAll(s.o.Dir, 0o700), durable.Replace(s.path(), text))
	}
	if err != nil {
		s.o.Log.Warn("failed to save a new OAuth refresh token to disk; it exists only in memory until it is replicated", "error", err)
	}
}

// save has the cluster keep what is held. New tokens replace older ones, whoever has the turn by
// now: the refresh token may be the only one that works. A failure counts only in its own turn.
func (s *store) save(ctx context.Context) error {
	if s.unsaved.Serial > s.kept.Serial || s.unsavedIn != (turn{}) && s.unsavedIn == s.kept.Turn {
		if err := s.write(ctx, *s.unsaved); err != nil {
			return err
		}
	}
	s.unsaved = nil
	if err := os.Remove(s.path()); err != nil && !errors.Is(err, fs.ErrNotExist) {
		s.o.Log.Warn("failed to remove an obsolete OAuth token file", "error", err)
	}
	return nil
}
