package identity

import (
	"crypto/rand"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"slices"
	"sync"

	"github.com/cockroachdb/pebble/v2/vfs"

	"quorumta/internal/fileutil"
)

// Options describes the node whose identity is opened.
type Options struct {
	FS   vfs.FS
	Dir  string
	Name string
	// Cluster and Incarnation are required to create an identity. If empty, the stored values are accepted.
	Cluster, Incarnation string
	// NewIncarnation makes a new identity generate its own incarnation.
	NewIncarnation bool
	// Restored makes a new identity generate a restore ID.
	Restored bool
	// Recovered marks a new identity as the result of a disaster recovery.
	Recovered bool
	// AwaitsSecondZone lets a recovered node acknowledge mail in one zone until RecordSecondZone is called.
	AwaitsSecondZone bool
	// Standalone is set for a standalone node, which generates both its cluster ID and its incarnation.
	Standalone bool
	// Witness is set if the node is a witness. This cannot change later.
	Witness bool
}

// record is the content of the file "id".
type record struct {
	Cluster     string `json:"cluster"`
	Node        string `json:"node"`
	Incarnation string `json:"incarnation"`
	// Replicas holds the stage of each replica.
	Replicas map[uint16]Stage `json:"replicas,omitempty"`

	// Admitted is set once the node has seen itself on a cluster map.
	Admitted bool `json:"admitted,omitempty"`

	Witness bool `json:"witness,omitempty"`

	// RestoreID is a random ID of a directory that was filled from a backup. All restores of one
	// backup for one node have the same incarnation, so only this ID tells them apart.
	RestoreID string `json:"restore_id,omitempty"`
	// Restores lists the restored directories that started the cluster together. It is empty
	// until they have agreed.
	Restores string `json:"restores,omitempty"`

	// Recovered is set if the directory is the result of a disaster recovery.
	Recovered bool `json:"recovered,omitempty"`
	// AwaitsSecondZone is set from a disaster recovery until the cluster is replicated across zones again.
	AwaitsSecondZone bool `json:"awaits_second_zone,omitempty"`

	// Obsolete is set once the node has learned that it must never run again.
	Obsolete Obsolescence `json:"obsolete,omitzero"`
	// DuplicateOf replaces Obsolete in older files. It names the member that revealed that
	// this directory duplicates a running node or cluster.
	DuplicateOf string `json:"duplicate_of,omitempty"`

	// Addresses maps Raft IDs to the addresses that members have reported, if the cluster map had others.
	Addresses map[string]string `json:"addresses,omitempty"`

	// Departed lists the Raft IDs that this node has seen leave the map, oldest first.
	Departed []string `json:"departed,omitempty"`

	// Shards and Bootstrapped replace Replicas in older files, where every node has shards 1 to Shards.
	Shards       int  `json:"shards,omitempty"`
	Bootstrapped bool `json:"founded,omitempty"`
}

// Identity is a node's durable record of itself. It is safe for concurrent use.
type Identity struct {
	options     Options
	fresh       bool
	predatesMap bool

	// filesLock is held while the files are accessed. It is separate from mu so that readers of id do not wait for
	// a stalled disk. It is a channel, because virtual time stops while a goroutine waits for a mutex.
	filesLock chan struct{}
	mu        sync.Mutex // guards id; writers also hold files
	id        record
}

// Open reads the identity and checks it against o. In an empty directory it creates one, if o provides enough
// information.
func Open(o Options) (*Identity, error) {
	i := newIdentity(o)
	text, hasChecksum, err := i.readFile("id")
	if err == nil {
		if err := json.Unmarshal(text, &i.id); err != nil {
			return nil, fmt.Errorf("cannot read the node's identity file %s: %w", i.path("id"), err)
		}
		if !hasChecksum && i.id.Shards == 0 {
			return nil, checksumError(i.path("id"))
		}
		i.predatesMap = i.id.Shards > 0
		i.id.upgradeLegacyFields()
		return i, i.checkOptions()
	}
	if !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("cannot read the node's identity file: %w", err)
	}
	if names, err := o.FS.List(o.Dir); err == nil && slices.Contains(names, "log") {
		return nil, fmt.Errorf("%s contains data, but the node's identity file \"id\" is missing: restore the file, or run quorumta cluster rejoin", o.Dir)
	}
	if o.Standalone {
		o.Cluster = rand.Text()
		o.Incarnation = rand.Text()
	}
	if o.NewIncarnation {
		o.Incarnation = NewIncarnation()
	}
	if o.Cluster == "" || o.Incarnation == "" {
		return nil, fmt.Errorf("the data directory %s is empty, but this node has run before. Check that its disk is mounted. "+
			"If the data is lost, run quorumta cluster rejoin --config FILE. "+
			"If this was the only node, restore a backup, or run quorumta cluster bootstrap --config FILE to start with an empty queue", o.Dir)
	}
	i.fresh = true
	i.id = record{Cluster: o.Cluster, Node: o.Name, Incarnation: o.Incarnation, Replicas: map[uint16]Stage{}, Witness: o.Witness, Recovered: o.Recovered}
	i.id.AwaitsSecondZone = o.AwaitsSecondZone
	if o.Restored {
		i.id.RestoreID = NewIncarnation()
	}
	if err := i.write(i.id); err != nil {
		return nil, err
	}
	if err := fileutil.SyncDirFS(i.options.FS, o.FS.PathDir(o.Dir)); err != nil {
		return nil, fmt.Errorf("cannot sync the parent directory of %s: %w", o.Dir, err)
	}
	return i, nil
}

// NewIncarnation returns a random ID that distinguishes a data directory from all others with the
// same node name.
func NewIncarnation() string {
	var b [8]byte
	_, _ = rand.Read(b[:]) // never fails
	return hex.EncodeToString(b[:])
}

// upgradeLegacyFields converts the Shards and Bootstrapped fields of older files to Replicas.
func (r *record) upgradeLegacyFields() {
	if r.Replicas == nil {
		r.Replicas = map[uint16]Stage{}
	}
	stage := StageBootstrapping
	if r.Bootstrapped {
		stage = StagePresent
	}
	for shard := 1; shard <= r.Shards; shard++ {
		r.Replicas[uint16(shard)] = stage
	}
	r.Shards = 0
	r.Bootstrapped = false
}

// checkOptions returns an error if the stored identity does not match the Options passed to Open.
func (i *Identity) checkOptions() error {
	o := i.options
	id := i.id
	switch {
	case id.Node != o.Name:
		return fmt.Errorf("%s belongs to node %s, but this node is %s: give each node its own data directory", o.Dir, id.Node, o.Name)
	case o.Cluster != "" && o.Cluster != id.Cluster:
		return fmt.Errorf("%s belongs to cluster %s, but first-start.json is for cluster %s; reinstall the files that quorumta init generated for the directory's cluster, or run quorumta cluster rejoin",
			o.Dir, id.Cluster, o.Cluster)
	case o.Witness && !id.Witness:
		return fmt.Errorf("%s belongs to a full node and cannot be used by a witness: remove %s from the cluster, and add the witness with another, empty directory", o.Dir, o.Name)
	case id.Witness && !o.Witness:
		return fmt.Errorf("%s belongs to a witness and holds no queue: set cluster.witness: true, or remove %s from the cluster and add it again with another, empty directory", o.Dir, o.Name)
	case o.Incarnation != "" && o.Incarnation != id.Incarnation:
		return fmt.Errorf("%s belongs to a different node with the same name, %s: use this node's own data directory, or run quorumta cluster rejoin", o.Dir, o.Name)
	}
	return nil
}

// IsNew reports whether Open created the identity, which means that this is the node's first start.
func (i *Identity) IsNew() bool { return i.fresh }

// Admitted reports whether the node has ever seen itself on a cluster map. If so, a later map without it means
// that it has been removed.
func (i *Identity) Admitted() bool {
	i.mu.Lock()
	defer i.mu.Unlock()
	return i.id.Admitted
}

// Admit durably records that the node has seen itself on a cluster map.
func (i *Identity) Admit() error {
	return i.update(func(id *record) bool {
		firstAdmission := !id.Admitted
		id.Admitted = true
		return firstAdmission
	})
}

// RestoreState returns the directory's restore ID, which is empty unless it was filled from a backup, and
// the list that ConfirmRestores recorded.
func (i *Identity) RestoreState() (id, list string) {
	i.mu.Lock()
	defer i.mu.Unlock()
	return i.id.RestoreID, i.id.Restores
}

// ConfirmRestores durably records the restored directories that start the cluster together.
func (i *Identity) ConfirmRestores(list string) error {
	return i.update(func(id *record) bool {
		id.Restores = list
		return true
	})
}

// Recovered reports whether the directory is the result of a disaster recovery.
func (i *Identity) Recovered() bool { return i.id.Recovered }

// AwaitsSecondZone reports whether the identity was created with that option, and RecordSecondZone has not been called.
func (i *Identity) AwaitsSecondZone() bool {
	i.mu.Lock()
	defer i.mu.Unlock()
	return i.id.AwaitsSecondZone
}

// RecordSecondZone durably records that the cluster has been replicated across zones since its recovery.
func (i *Identity) RecordSecondZone() error {
	return i.update(func(id *record) bool {
		wasWaiting := id.AwaitsSecondZone
		id.AwaitsSecondZone = false
		return wasWaiting
	})
}

// Addresses returns the addresses that UpdateAddresses stored last. The caller must not modify the result.
func (i *Identity) Addresses() map[string]string {
	i.mu.Lock()
	defer i.mu.Unlock()
	return i.id.Addresses
}

// UpdateAddresses lets edit change a copy of the stored addresses, by Raft ID, and durably stores the result.
func (i *Identity) UpdateAddresses(edit func(addresses map[string]string)) error {
	return i.update(func(id *record) bool {
		before := id.Addresses
		id.Addresses = map[string]string{}
		maps.Copy(id.Addresses, before)
		edit(id.Addresses)
		return !maps.Equal(before, id.Addresses)
	})
}

// maxDeparted limits the list of departed members.
const maxDeparted = 256

// RecordDepartures durably records that these Raft IDs have left the map.
func (i *Identity) RecordDepartures(ids []string) error {
	return i.update(func(id *record) bool {
		all := slices.Concat(id.Departed, ids)
		id.Departed = all[max(0, len(all)-maxDeparted):]
		return len(ids) > 0
	})
}

// HasLeft reports whether this node has seen the Raft ID leave the map.
func (i *Identity) HasLeft(raftID string) bool {
	i.mu.Lock()
	defer i.mu.Unlock()
	return slices.Contains(i.id.Departed, raftID)
}

// Departures returns the Raft IDs that this node has seen leave the map. The caller must not modify the result.
func (i *Identity) Departures() []string {
	i.mu.Lock()
	defer i.mu.Unlock()
	return i.id.Departed
}

// PredatesMap reports whether the identity was written by a version that had no cluster map.
func (i *Identity) PredatesMap() bool { return i.predatesMap }

// Cluster returns the cluster's ID.
func (i *Identity) Cluster() string { return i.id.Cluster }

// Incarnation returns the ID that distinguishes this node from earlier nodes with the same name.
func (i *Identity) Incarnation() string { return i.id.Incarnation }

// RaftID returns the node's ID in Raft configurations, name/incarnation.
func (i *Identity) RaftID() string { return i.id.Node + "/" + i.id.Incarnation }

// newIdentity returns an Identity whose record has not been read.
func newIdentity(o Options) *Identity {
	return &Identity{options: o, filesLock: make(chan struct{}, 1)}
}

// lockFiles locks i.files and returns the function that unlocks it.
func (i *Identity) lockFiles() (unlock func()) {
	i.filesLock <- struct{}{}
	return func() { <-i.filesLock }
}

// update applies f to a copy of the record. If f reports a change, the copy is written to disk before readers
// can see it.
func (i *Identity) update(f func(*record) bool) error {
	defer i.lockFiles()()
	i.mu.Lock()
	id := i.id
	i.mu.Unlock()
	id.Replicas = maps.Clone(id.Replicas)
	if !f(&id) {
		return nil
	}
	if err := i.write(id); err != nil {
		return err
	}
	i.mu.Lock()
	i.id.Replicas = id.Replicas
	i.id.Admitted = id.Admitted
	i.id.Departed = id.Departed
	i.id.Restores = id.Restores
	i.id.AwaitsSecondZone = id.AwaitsSecondZone
	// The other fields never change.
	i.id.Obsolete = id.Obsolete
	i.id.Addresses = id.Addresses
	i.mu.Unlock()
	return nil
}

// write durably replaces the file "id".
func (i *Identity) write(id record) error {
	text, err := json.MarshalIndent(id, "", "  ")
	if err != nil {
		return err
	}
	if err := i.replaceFile("id", append(text, '\n')); err != nil {
		return fmt.Errorf("cannot write the node's identity file: %w", err)
	}
	return nil
}

// SetFS switches to another handle for the same file system. It must be called before the identity is used
// concurrently.
func (i *Identity) SetFS(fs vfs.FS) { i.options.FS = fs }

// Map returns the encoded cluster map that SaveMap stored last, or nil if there is none.
func (i *Identity) Map() ([]byte, error) {
	defer i.lockFiles()()
	text, hasChecksum, err := i.readFile("map")
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil, nil
	case err == nil && !hasChecksum:
		return nil, checksumError(i.path("map"))
	}
	return text, err
}

// SaveMap durably stores an encoded cluster map.
func (i *Identity) SaveMap(text []byte) error {
	defer i.lockFiles()()
	if err := i.replaceFile("map", text); err != nil {
		return fmt.Errorf("cannot write the cluster map (membership and shard placement) to disk: %w", err)
	}
	return nil
}
