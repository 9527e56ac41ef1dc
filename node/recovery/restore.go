package recovery

import (
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"time"

	"quorumta/cluster/control"
	"quorumta/cluster/store"
	"quorumta/cluster/store/backup"
	"quorumta/config"
	configstore "quorumta/config/store"
	"quorumta/internal/encryption"
	"quorumta/internal/formatversion"
	"quorumta/node/setup"
)

// Restored describes the result of a restore on one node.
type Restored struct {
	Node    string `json:"node"`
	Cluster string `json:"cluster"`
	// SourceCluster is the ID of the backed-up cluster, and BackupTime the time of the backup.
	SourceCluster string    `json:"from"`
	BackupTime    time.Time `json:"made"`
	// Shards lists the shards in the backup, and LocalShards those with a replica on this node.
	Shards      []uint16 `json:"shards"`
	LocalShards []uint16 `json:"here"`
	// Messages counts the queued messages in the local shards. They are suspended.
	Messages uint64 `json:"messages"`
	// Credentials lists those in the local shards.
	Credentials Credentials `json:"credentials,omitempty"`
}

// RestoreOptions configures Restore. Its functions are required.
type RestoreOptions struct {
	// Version is that of this binary.
	Version string
	// Progress is called with a description of each step.
	Progress func(string)
	// Check is called with the backup's decrypted items, which setup.DecodeItems parses. If it fails, Restore
	// stops before it touches the data directory.
	Check func(items string) error
	// IgnoreMissingKeys restores the backup even if the node lacks encryption keys that it needs.
	IgnoreMissingKeys bool
}

// Restore restores its share of a backup onto an initial member of a new cluster, before its first start. All
// initial members must restore the same file. After an interruption it starts over, or resumes if the build
// was complete.
// It checks the node's encryption keys before it changes anything.
func Restore(f *config.File, file string, o RestoreOptions) (*Restored, error) {
	progress := o.Progress
	if f.Cluster.Witness {
		return nil, errWitness
	}
	interrupted, ok, err := pendingReport(f.DataDir)
	if err != nil {
		return nil, err
	}
	var first setup.FirstStart
	if !ok {
		first, err = requireFreshNode(f)
		if err != nil {
			return nil, err
		}
	}
	in, err := os.Open(file)
	if err != nil {
		return nil, err
	}
	defer func() { _ = in.Close() }()
	progress("verifying the backup")
	header, sections, err := backup.Verify(in)
	if err != nil {
		return nil, err
	}
	if ok {
		return resumeRestore(f, interrupted, header, progress)
	}
	if len(sections) == 0 {
		return nil, errors.New("the backup contains no shards, so there is nothing to restore")
	}
	if err := prepareRestore(f, in, header, o); err != nil {
		return nil, err
	}
	out := &Restored{
		Node: f.Node, Cluster: restoredClusterID(setup.FirstStartClusterID(first, f), header, sections),
		SourceCluster: header.Cluster, BackupTime: header.CreatedAt, LocalShards: []uint16{},
	}
	for _, s := range sections {
		out.Shards = append(out.Shards, s.Shard)
	}
	slices.Sort(out.Shards)
	if len(first.Incarnations) == 1 { // no peer needs to know it, so make it unique to this restore
		first.Incarnations[f.Node] = setup.NewIncarnation()
	}
	m := initialClusterMap(initialMembers(f, first, o.Version), f.Cluster.Replicas, out.Shards).WithKeys(header.Keys.IDs())
	m = m.WithFormerKeys(header.FormerKeys.IDs())
	r, err := newDataBuilder(f, out.Cluster, first.Incarnations[f.Node])
	if err != nil {
		return nil, err
	}
	defer r.abandon()
	r.owner.Restored = len(m.Members) > 1
	if err := r.restoreShards(in, m, sections, header.CreatedAt, progress); err != nil {
		return nil, err
	}
	out.LocalShards = slices.Sorted(slices.Values(r.shards))
	out.Messages, err = r.countMessages()
	if err == nil {
		out.Credentials, err = r.readCredentials()
	}
	if err != nil {
		return nil, err
	}
	if header.Metadata != "" {
		progress("any configurations and certificates that the cluster had stored will be restored once a leader has been elected")
	}
	if err := errors.Join(r.markUnused(), r.saveAuditRecords(out.auditRecords()...)); err != nil {
		return nil, err
	}
	if err := r.finish(m, header.Metadata, report{Restored: out}); err != nil {
		return nil, err
	}
	return out, installRestored(f)
}

// prepareRestore checks the encryption keys, unpacks the pushed files and calls o.Check.
func prepareRestore(f *config.File, file io.ReadSeeker, header backup.Header, o RestoreOptions) error {
	ring, err := loadKeys(f, header.Keys.IDs(), "the backup", o.IgnoreMissingKeys)
	if err != nil {
		return err
	}
	if err := restoreFiles(f, file, ring); errors.Is(err, encryption.ErrNoKey) {
		o.Progress("the files of the pushed configurations are not restored, because their key is missing")
	} else if err != nil {
		return fmt.Errorf("cannot restore the files of the pushed configurations: %w", err)
	}
	if _, err := file.Seek(0, io.SeekStart); err != nil {
		return err
	}
	items, err := setup.DecryptItems(header.Metadata, ring)
	if err != nil {
		return err
	}
	return o.Check(items)
}

// restoreFiles unpacks the files that were pushed with the backup's configurations. They have no effect until the
// node applies one of those configurations.
func restoreFiles(f *config.File, file io.ReadSeeker, ring *encryption.Ring) error {
	if _, err := file.Seek(0, io.SeekStart); err != nil {
		return err
	}
	in, err := backup.NewReader(file)
	if err != nil {
		return err
	}
	files, err := in.DecryptedAttachment(ring)
	if err != nil {
		return err
	}
	_, files, err = configstore.ReadSnapshot(files)
	if err != nil {
		return err
	}
	if err := configstore.NewFileSets(config.PushedFilesDir(f.Path())).Unpack(files); err != nil {
		return err
	}
	return setup.ChownPushedFiles(f)
}

// resumeRestore installs the data that an interrupted restore of the same backup has built.
func resumeRestore(f *config.File, r report, header backup.Header, progress func(string)) (*Restored, error) {
	switch out := r.Restored; {
	case out == nil:
		return nil, CheckInterrupted(f.DataDir)
	case out.SourceCluster != header.Cluster || !out.BackupTime.Equal(header.CreatedAt):
		return nil, fmt.Errorf("an earlier restore was interrupted in its final step, and it used a different backup (cluster %s, created %s); run the restore again with that backup to finish it",
			out.SourceCluster, out.BackupTime.Format(time.RFC3339))
	}
	progress("resuming an earlier restore that was interrupted in its final step")
	return r.Restored, installRestored(f)
}

// installRestored moves the first-start file into the built data and installs that. Until this point the file
// stays with the configuration.
func installRestored(f *config.File) error {
	if err := setup.MoveFirstStart(filepath.Dir(f.Path()), filepath.Join(f.DataDir, buildDir)); err != nil {
		return err
	}
	return installData(f)
}

// requireFreshNode checks that the node is an initial member without data, and returns its first-start file.
func requireFreshNode(f *config.File) (setup.FirstStart, error) {
	dir := filepath.Dir(f.Path())
	first, err := setup.ReadFirstStart(dir, f.Node)
	switch {
	case err != nil:
		return first, err
	case first.Cluster == "" && isSingleNode(f): // no peer has to recognize it
		first = setup.FirstStart{Cluster: rand.Text(), Node: f.Node, Incarnations: map[string]string{f.Node: setup.NewIncarnation()}}
	case first.Cluster == "":
		return first, fmt.Errorf("%s is missing: a backup can be restored only into a new cluster, on every node before its first start. "+
			"Create the cluster with quorumta init", filepath.Join(dir, setup.FirstStartFile))
	case first.Joining:
		return first, errors.New("cannot restore onto a node that is joining a running cluster; create a new cluster with quorumta init and restore into that")
	}
	for _, name := range []string{"id", "log", "state"} {
		if _, err := os.Lstat(filepath.Join(f.DataDir, name)); err == nil {
			return first, fmt.Errorf("%s already contains data; a backup can be restored only into an empty data directory", f.DataDir)
		}
	}
	return first, nil
}

// isSingleNode reports whether the node is its cluster's only member. It can be restored with its old
// configuration and keys.
func isSingleNode(f *config.File) bool {
	_, isMember := f.Cluster.Members[f.Node]
	return isMember && len(f.Cluster.Members) == 1
}

// restoredClusterID derives the new cluster's ID from the backup, so that a member that restored another file,
// or none, cannot join.
func restoredClusterID(cluster string, header backup.Header, sections []backup.Section) string {
	h := sha256.New()
	fmt.Fprintf(h, "quorumta restored %s from %s of %d", cluster, header.Cluster, header.CreatedAt.UnixNano())
	for _, s := range sections {
		stateID := backup.StateID(cluster, s)
		h.Write(stateID[:]) // a hash never fails
	}
	return hex.EncodeToString(h.Sum(nil)[:16])
}

// initialMembers returns the new cluster's members, identically on each of them.
func initialMembers(f *config.File, first setup.FirstStart, version string) []control.Member {
	var all []control.Member
	for _, name := range slices.Sorted(maps.Keys(first.Incarnations)) {
		all = append(all, control.Member{
			Name: name, Incarnation: first.Incarnations[name], Address: f.Cluster.Members[name],
			Version: version, MaxFormatVersion: formatversion.Newest,
		})
	}
	return all
}

// restoreShards bootstraps from the backup the shards that m assigns to this node.
func (db *dataBuilder) restoreShards(file io.Reader, m control.Map, sections []backup.Section, createdAt time.Time, progress func(string)) error {
	in, err := backup.NewReader(file)
	if err != nil {
		return err
	}
	self := db.owner.Name + "/" + db.owner.Incarnation
	for _, section := range sections {
		stream, err := in.Next()
		if err != nil {
			return err
		}
		shard, ok := m.Shard(section.Shard)
		if !ok || !slices.Contains(shard.Replicas, self) {
			continue
		}
		progress(fmt.Sprintf("restoring shard %d: %d bytes", section.Shard, section.Size))
		b := shardSeed{shard: shard, stateID: backup.StateID(db.owner.Cluster, section), suspendMail: true, createdAt: createdAt, command: byRestore}
		if err := db.bootstrapShard(b, db.owner.Cluster, stream); err != nil {
			return err
		}
	}
	if _, err := in.Next(); !errors.Is(err, io.EOF) {
		return fmt.Errorf("the backup file changed during the restore: %w", err)
	}
	return nil
}

// bootstrapOptions converts a shardSeed for the store.
func bootstrapOptions(cluster string, b shardSeed) store.BootstrapOptions {
	return store.BootstrapOptions{Cluster: cluster, Configuration: initialRaftConfig(b.shard), StateID: b.stateID}
}
