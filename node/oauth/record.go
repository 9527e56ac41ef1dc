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

// Dir is the subdirectory of the data directory for Options.Dir.
const Dir = "oauth"

// itemPrefix is the prefix of the cluster items that hold records.
const itemPrefix = "oauth/"

// tokenRecord is a client's replicated state, stored as JSON. Keys may be added but never changed.
type tokenRecord struct {
	// Serial counts the responses that contained a token.
	Serial       uint64    `json:"serial"`
	AccessToken  string    `json:"access,omitempty"`
	RefreshToken string    `json:"refresh,omitempty"`
	RequestedAt  time.Time `json:"requested,omitzero"`
	Expires      time.Time `json:"expires,omitzero"`
	// CredentialsDigest is the Digest of the credentials that obtained AccessToken. Older versions omit it.
	CredentialsDigest string `json:"credentials,omitempty"`
	// Rejected means that a next hop rejected AccessToken. Replacement means that AccessToken replaced a rejected token.
	Rejected    bool `json:"rejected,omitempty"`
	Replacement bool `json:"replacement,omitempty"`
	// Error is the last request's error, on node FailedNode, and Failures counts consecutive ones. No node
	// retries for Backoff, measured from when it first sees the record.
	Error      string        `json:"error,omitempty"`
	FailedNode string        `json:"failed_at,omitempty"`
	Failures   int           `json:"failures,omitempty"`
	Backoff    time.Duration `json:"pause,omitempty"`
	// Lease identifies the request in progress.
	Lease lease `json:"turn,omitzero"`
}

// lease is the right to make one request.
type lease struct {
	Node    string `json:"node"`
	Process string `json:"process"`
	ID      string `json:"id"`
}

// recordStore reads and writes a client's record in the cluster, with a local file for results not yet replicated.
// One goroutine uses it.
type recordStore struct {
	o    *Options
	name string
	// committed is the cluster's record, from the item with this number. seen is when this node first read it.
	committed  tokenRecord
	itemNumber uint64
	seenAt     time.Time
	// unsaved is the result of this node's request under unsavedLease, until the cluster has stored it.
	unsaved      *tokenRecord
	unsavedLease lease
	// copiedSerial is the Serial of the record that updateCopy has saved.
	copiedSerial uint64
}

// openStore returns a store, with any unsaved result that an earlier run left on disk.
func openStore(o *Options, name string) *recordStore {
	s := &recordStore{o: o, name: name}
	text, err := pki.ReadSecretFile(o.Cluster.Keys(), s.path())
	if err == nil {
		var r tokenRecord
		err = json.Unmarshal(text, &r)
		if err == nil {
			s.unsaved = &r
		}
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		o.Log.Warn("failed to read a locally saved OAuth refresh token that may not be replicated yet", "file", s.path(), "error", err)
	}
	return s
}

// path returns the local file for an unsaved result.
func (s *recordStore) path() string { return filepath.Join(s.o.Dir, s.name+".json") }

// newest returns the record with the newest tokens.
func (s *recordStore) newest() tokenRecord {
	if s.unsaved != nil && s.unsaved.Serial > s.committed.Serial {
		return *s.unsaved
	}
	return s.committed
}

// read fetches the cluster's record if it has changed.
func (s *recordStore) read(ctx context.Context) error {
	item := s.o.Cluster.Map().NewestItem(itemPrefix + s.name)
	if item.Number == s.itemNumber {
		return nil
	}
	var r tokenRecord
	text, err := s.o.Cluster.Content(ctx, item)
	if err == nil {
		err = json.Unmarshal(text, &r)
	}
	if err != nil {
		return fmt.Errorf("cannot read OAuth token from the cluster: %w", err)
	}
	s.committed = r
	s.itemNumber = item.Number
	s.seenAt = time.Now()
	return nil
}

// write replaces the record that was last read. It fails with control.ErrVersionConflict if another node wrote
// first.
func (s *recordStore) write(ctx context.Context, r tokenRecord) error {
	text, err := json.Marshal(r)
	if err == nil {
		err = s.o.Cluster.StoreItem(ctx, control.Item{Name: itemPrefix + s.name, By: s.o.Name}, text, s.itemNumber, 1)
	}
	if err != nil {
		return fmt.Errorf("cannot store OAuth token in the cluster: %w", err)
	}
	return nil
}

// stageResult keeps the result of a request under the committed lease for save. A new refresh token is written to
// disk immediately.
func (s *recordStore) stageResult(r tokenRecord) {
	s.unsaved = &r
	s.unsavedLease = s.committed.Lease
	if r.RefreshToken == s.committed.RefreshToken {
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

// save stores the staged result in the cluster, and removes its local file. New tokens replace older ones whoever holds
// the lease, since the refresh token may be the only valid one. A failure is stored only while its own lease is
// current.
func (s *recordStore) save(ctx context.Context) error {
	if s.unsaved.Serial > s.committed.Serial || (s.unsavedLease != (lease{}) && s.unsavedLease == s.committed.Lease) {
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
