package oauth

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"quorumta/cluster/control"
	"quorumta/node/pki"
)

// itemPrefix is the prefix of the cluster items that hold records.
const itemPrefix = "oauth/"

// record is a client's replicated state, stored as JSON. Keys may be added but never changed.
type record struct {
	// Serial counts the responses that contained a token.
	Serial    uint64    `json:"serial"`
	Access    string    `json:"access,omitempty"`
	Refresh   string    `json:"refresh,omitempty"`
	Requested time.Time `json:"requested,omitzero"`
	Expires   time.Time `json:"expires,omitzero"`
	// Credentials is the Digest of the credentials that obtained Access. Older versions omit it.
	Credentials string `json:"credentials,omitempty"`
	// Rejected means that a next hop rejected Access. Replacement means that Access replaced a rejected token.
	Rejected    bool `json:"rejected,omitempty"`
	Replacement bool `json:"replacement,omitempty"`
	// Error is the last request's error, on node FailedAt, and Failures counts consecutive ones. No node
	// retries for Pause, measured from when it first sees the record.
	Error    string        `json:"error,omitempty"`
	FailedAt string        `json:"failed_at,omitempty"`
	Failures int           `json:"failures,omitempty"`
	Pause    time.Duration `json:"pause,omitempty"`
	// Turn identifies the request in progress.
	Turn lease `json:"turn,omitzero"`
}

// lease is the right to make one request.
type lease struct {
	Node    string `json:"node"`
	Process string `json:"process"`
	ID      string `json:"id"`
}

// store reads and writes a client's record in the cluster, with a local file for results not yet replicated.
// One goroutine uses it.
type store struct {
	o    *Options
	name string
	// committed is the cluster's record, from the item with this number. seen is when this node first read it.
	committed record
	number    uint64
	seen      time.Time
	// unsaved is the result of this node's request in the turn unsavedIn, until the cluster has stored it.
	unsaved   *record
	unsavedIn lease
}

// openStore returns a store, with any unsaved result that an earlier run left on disk.
func openStore(o *Options, name string) *store {
	s := &store{o: o, name: name}
	text, err := pki.ReadSecretFile(o.Cluster.Keys(), s.path())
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

// path returns the local file for an unsaved result.
func (s *store) path() string { return filepath.Join(s.o.Dir, s.name+".json") }

// newest returns the record with the newest tokens.
func (s *store) newest() record {
	if s.unsaved != nil && s.unsaved.Serial > s.committed.Serial {
		return *s.unsaved
	}
	return s.committed
}

// read fetches the cluster's record if it has changed.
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
		return fmt.Errorf("cannot read OAuth token from the cluster: %w", err)
	}
	s.committed, s.number, s.seen = r, item.Number, time.Now()
	return nil
}

// write replaces the record that was last read. It fails with control.ErrVersionConflict if another node wrote
// first.
func (s *store) write(ctx context.Context, r record) error {
	text, err := json.Marshal(r)
	if err == nil {
		err = s.o.Cluster.Keep(ctx, control.Item{Name: itemPrefix + s.name, By: s.o.Name}, text, s.number, 1)
	}
	if err != nil {
		return fmt.Errorf("cannot store OAuth token in the cluster: %w", err)
	}
	return nil
}

// stageResult keeps the result of a request in the committed turn for save. A new refresh token is written to
// disk immediately.
func (s *store) stageResult(r record) {
	s.unsaved, s.unsavedIn = &r, s.committed.Turn
	if r.Refresh == s.committed.Refresh {
		return
	}
	text, err := json.Marshal(r)
	if err == nil {
		err = pki.WriteSecretFile(s.o.Cluster.Keys(), s.path(), text)
	}
	if err != nil {
		s.o.Log.Warn("failed to save a new OAuth refresh token to disk; it exists only in memory until it is replicated", "error", err)
	}
}

// save stores the staged result in the cluster. New tokens replace older ones regardless of whose turn it is,
// since the refresh token may be the only valid one. A failure is stored only during its own turn.
func (s *store) save(ctx context.Context) error {
	if s.unsaved.Serial > s.committed.Serial || s.unsavedIn != (lease{}) && s.unsavedIn == s.committed.Turn {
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
