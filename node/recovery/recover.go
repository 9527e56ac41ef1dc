package recovery

import (
	"context"
	"crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"quorumta/cluster/control"
	"quorumta/cluster/controller"
	"quorumta/cluster/identity"
	"quorumta/cluster/store"
	"quorumta/config"
	"quorumta/internal/encryption"
	"quorumta/internal/formatversion"
	"quorumta/node/setup"
	"quorumta/queue/state"
)

// errWitness is returned on a witness, which has no queue to recover.
var errWitness = errors.New("this node is a witness and holds no queue; run the recovery on a full node, then run quorumta cluster rejoin on this one")

// Recovered describes the data of a surviving node and what may be missing.
type Recovered struct {
	Node string `json:"node"`
	// OldCluster and Cluster are the IDs of the old and the new cluster.
	OldCluster string `json:"was"`
	Cluster    string `json:"cluster"`
	// OldDataDir is the directory that holds the old data.
	OldDataDir string  `json:"old"`
	Shards     []Shard `json:"shards"`
	// AbsentShards lists the old shards without a replica on this node. Their mail is on other nodes or lost.
	AbsentShards []uint16 `json:"absent"`
	// LostMembers lists the other members of the old cluster.
	LostMembers []string `json:"lost"`
	// Keys lists the encryption keys that the data needs.
	Keys        []encryption.KeyID `json:"encryption_keys,omitempty"`
	Credentials Credentials        `json:"credentials,omitempty"`
}

// Shard describes a surviving replica.
type Shard struct {
	ID uint16 `json:"id"`
	// Index and Term identify its last log entry, and LastTimestamp is its newest timestamp. Later entries committed
	// without this node are missing.
	Index         uint64    `json:"index"`
	Term          uint64    `json:"term"`
	LastTimestamp time.Time `json:"last"`
	// Unconfirmed counts the log entries beyond the applied state. They are included although they may not
	// have been committed.
	Unconfirmed uint64 `json:"unconfirmed"`
	Messages    uint64 `json:"messages"`
	// InDoubt lists the messages that were being delivered.
	InDoubt []string `json:"in_doubt"`
	// Truncation explains the damage if the log lacks entries that had been synced.
	Truncation string `json:"cut,omitempty"`
	// Condition is "damaged" or "diverged" if the node had taken the replica out of service.
	Condition string `json:"condition,omitempty"`
	// Unreadable is set if the shard starts empty because its data cannot be read. Cut has the reason.
	Unreadable bool `json:"unreadable,omitempty"`
}

// Options configures Recover.
type Options struct {
	// Version is that of this binary.
	Version string
	// Deliver does not suspend the queued mail.
	Deliver bool
	// SkipUnreadable lets a shard start empty if it cannot be recovered. Its mail stays in the old data.
	SkipUnreadable bool
	// IgnoreMissingKeys recovers the data even if the node lacks encryption keys that it needs.
	IgnoreMissingKeys bool
	// Progress is called with a description of each step.
	Progress func(string)
}

// unreadableAdvice ends the error for data that cannot be recovered.
const unreadableAdvice = "if the data is damaged and no other node has survived, add --skip-unreadable, and the node imports the readable messages when it starts"

// Recover turns a stopped node into a new single-node cluster with its replicas of the old one. Queued mail is
// suspended unless o.Deliver is set. The old data is read from a copy and preserved. It changes nothing while the old
// cluster has a quorum.
func Recover(ctx context.Context, f *config.File, o Options) (*Recovered, error) {
	if f.Cluster.Witness {
		return nil, errWitness
	}
	if interrupted, ok, err := pendingReport(f.DataDir); err != nil || ok {
		return resumeRecovery(f, interrupted, err, o.Progress)
	}
	out := &Recovered{
		Node: f.Node, Cluster: newClusterID(), OldDataDir: filepath.Join(f.DataDir, oldDataDir), AbsentShards: []uint16{}, LostMembers: []string{},
	}
	if _, err := os.Lstat(out.OldDataDir); err == nil {
		return nil, fmt.Errorf("%s was left by an earlier recovery; move it elsewhere and try again", out.OldDataDir)
	}
	old, err := identity.Open(identity.Options{FS: vfs.Default, Dir: f.DataDir, Name: f.Node})
	if err != nil {
		return nil, err
	}
	out.OldCluster = old.Cluster()
	earlier, err := ReadFormerCluster(f.DataDir)
	if err != nil {
		o.Progress(fmt.Sprintf("the nodes of the cluster before the previous recovery will not stand down (%v)", err))
	}
	oldMap, err := out.readOldMap(old)
	if err == nil {
		_, err = loadKeys(f, out.Keys, "the node's data", o.IgnoreMissingKeys)
	}
	if err != nil {
		return nil, err
	}
	self := control.Member{
		Name: f.Node, Incarnation: setup.NewIncarnation(), Address: f.Cluster.Members[f.Node], Version: o.Version, MaxFormatVersion: formatversion.Newest,
	}
	shards := localShards(old)
	if len(shards) == 0 {
		return nil, fmt.Errorf("%s contains no shard replicas; run the recovery on another surviving node, then run quorumta cluster rejoin on this one", f.DataDir)
	}
	m := initialClusterMap([]control.Member{self}, oldMap.Replication, shards)
	m.NextShardID = max(m.NextShardID, oldMap.NextShardID)
	m = m.Inherit(oldMap)
	from, err := openStoreCopy(f.DataDir)
	if err != nil {
		return nil, err
	}
	defer func() { _ = from.removeAndUnlock() }()
	if err := requireLostCluster(ctx, f, old, oldMap); err != nil {
		return nil, err
	}
	r, err := newDataBuilder(f, out.Cluster, self.Incarnation)
	if err != nil {
		return nil, err
	}
	defer r.abandon()
	r.owner.Recovered = true
	r.owner.AwaitsSecondZone = f.Cluster.AcknowledgesAcrossZones()
	out.Shards, err = r.recoverShards(from, old, m, &oldMap, o)
	if err != nil {
		return nil, err
	}
	out.Credentials, err = r.readCredentials()
	if err != nil {
		return nil, err
	}
	items, err := exportItems(from, old, &oldMap)
	if err != nil {
		o.Progress(fmt.Sprintf("the cluster's stored configurations and certificates could not be recovered; run quorumta apply (%v)", err))
	}
	if err := errors.Join(from.remove(), r.copyUnconfirmed(), r.scheduleImport(out),
		r.recordLostTotals(out), r.saveAuditRecords(out.auditRecords(o)...)); err != nil {
		return nil, err
	}
	result := report{Recovered: out, EarlierClusters: earlier.IDs(), OldMembers: oldMap.Members, RecoveredAt: time.Now()}
	if err := r.finish(m, items, result); err != nil {
		return nil, err
	}
	return out, installData(f)
}

// resumeRecovery installs the data that an interrupted recovery has built.
func resumeRecovery(f *config.File, r report, err error, progress func(string)) (*Recovered, error) {
	if err != nil {
		return nil, err
	}
	if r.Recovered == nil {
		return nil, CheckInterrupted(f.DataDir)
	}
	progress("resuming an earlier recovery that was interrupted in its final step")
	return r.Recovered, installData(f)
}

// Inspect describes the data of a stopped node without changing it. Use it to choose the survivor with the newest
// logs.
func Inspect(f *config.File) (*Recovered, error) {
	if f.Cluster.Witness {
		return nil, errWitness
	}
	if err := CheckInterrupted(f.DataDir); err != nil {
		return nil, err
	}
	old, err := identity.Open(identity.Options{FS: vfs.Default, Dir: f.DataDir, Name: f.Node})
	if err != nil {
		return nil, err
	}
	out := &Recovered{Node: f.Node, OldCluster: old.Cluster(), AbsentShards: []uint16{}, LostMembers: []string{}}
	oldMap, err := out.readOldMap(old)
	if err != nil {
		return nil, err
	}
	from, err := openStoreCopy(f.DataDir)
	if err != nil {
		return nil, err
	}
	defer func() { _ = from.removeAndUnlock() }()
	for _, id := range localShards(old) {
		shard := &Shard{ID: id, InDoubt: []string{}}
		err := from.read(func(s *store.Store) error {
			o, err := openShard(s, id, old.Cluster())
			if err == nil {
				shard, err = o.inspect(&oldMap)
			}
			return err
		})
		shard.Condition = conditionOf(old.Stage(id))
		if err != nil {
			shard.Truncation = err.Error() // still report the other shards
		}
		out.Shards = append(out.Shards, *shard)
	}
	return out, nil
}

// inspect replays the rest of the log and describes the shard. On error it describes the state reached.
func (o *oldShard) inspect(oldMap *control.Map) (*Shard, error) {
	out := &Shard{ID: o.id, InDoubt: []string{}, Truncation: o.truncation}
	var err error
	out.Unconfirmed, err = o.replay(oldMap)
	out.Index, out.Term = o.lastEntry()
	view := o.state.View()
	defer view.Close()
	out.LastTimestamp = state.LastTimestamp(view)
	out.Messages = state.ReadCounts(view).Messages
	state.EachClaim(view, func(c state.Claim) bool {
		if id := string(c.ID); !slices.Contains(out.InDoubt, id) {
			out.InDoubt = append(out.InDoubt, id)
		}
		return true
	})
	return out, err
}

// localShards returns the mail shards of which the node has a replica.
func localShards(p *identity.Identity) []uint16 {
	return slices.DeleteFunc(p.Replicas(), func(shard uint16) bool { return shard == 0 || !hasData(p.Stage(shard)) })
}

// hasData reports whether a replica at the stage has been complete at some time. A damaged or diverged one may
// still hold the only copy of a message.
func hasData(stage identity.Stage) bool {
	return !slices.Contains([]identity.Stage{
		identity.StageNone, identity.StageBootstrapping, identity.StageBlank, identity.StageDropping, identity.StageDeleted,
	}, stage)
}

// conditionOf returns the Shard.Condition for a stage.
func conditionOf(stage identity.Stage) string {
	return map[identity.Stage]string{identity.StageDamaged: "damaged", identity.StageDiverged: "diverged"}[stage]
}

// readOldMap returns the old cluster map, and fills in r.Absent, r.Lost and r.Keys.
func (r *Recovered) readOldMap(old *identity.Identity) (m control.Map, err error) {
	text, err := old.Map()
	if err != nil || text == nil {
		return m, err
	}
	m, err = control.DecodeMap(text)
	if err != nil {
		return m, err
	}
	r.Keys = m.NeededKeys()
	for _, s := range m.Shards {
		if !hasData(old.Stage(s.ID)) {
			r.AbsentShards = append(r.AbsentShards, s.ID)
		}
	}
	for _, x := range m.Members {
		if x.Name != r.Node {
			r.LostMembers = append(r.LostMembers, x.Name)
		}
	}
	return m, nil
}

// recoverShards builds the new shards from the node's replicas.
func (db *dataBuilder) recoverShards(from *storeCopy, old *identity.Identity, m control.Map, oldMap *control.Map, o Options) (all []Shard, err error) {
	for _, id := range localShards(old) {
		o.Progress(fmt.Sprintf("recovering shard %d", id))
		var shard *Shard
		err := from.read(func(s *store.Store) (err error) {
			shard, err = db.recoverShard(s, old.Cluster(), m, id, oldMap, !o.Deliver)
			return err
		})
		if err != nil && !o.SkipUnreadable {
			return nil, fmt.Errorf("shard %d: %w; %s", id, err, unreadableAdvice)
		}
		if err != nil {
			shard = &Shard{ID: id, InDoubt: []string{}, Truncation: err.Error(), Unreadable: true}
			// The node bootstraps a shard of its map for which it has no replica.
			db.shards = slices.DeleteFunc(db.shards, func(built uint16) bool { return built == id })
			if err := db.store.Drop(id); err != nil {
				return nil, err
			}
		}
		shard.Condition = conditionOf(old.Stage(id))
		all = append(all, *shard)
	}
	return all, nil
}

// recoverShard replays the rest of a shard's old log and bootstraps the new shard from the result.
func (db *dataBuilder) recoverShard(from *store.Store, cluster string, m control.Map, id uint16, oldMap *control.Map, hold bool) (*Shard, error) {
	o, err := openShard(from, id, cluster)
	if err != nil {
		return nil, err
	}
	out, err := o.inspect(oldMap)
	if err != nil {
		return nil, err
	}
	view := o.state.View()
	defer view.Close()
	shard, _ := m.Shard(id)
	b := shardSeed{shard: shard, stateID: newStateID(), suspendMail: hold, createdAt: out.LastTimestamp, command: ByRecover, recoveredAt: time.Now()}
	if b.createdAt.IsZero() {
		b.suspendMail = false // the shard has always been empty
	}
	in, w := io.Pipe()
	go func() {
		_, err := view.WriteTo(w)
		_ = w.CloseWithError(err) // never fails
	}()
	err = db.bootstrapShard(b, db.owner.Cluster, in)
	_ = in.CloseWithError(errors.New("the recovery stopped before it had read the whole snapshot")) // never fails
	return out, err
}

// exportItems returns the old cluster's stored items, such as configurations and certificates, in backup
// format.
func exportItems(from *storeCopy, old *identity.Identity, oldMap *control.Map) (items string, err error) {
	if len(oldMap.Items) == 0 {
		return "", nil
	}
	if !hasData(old.Stage(0)) {
		return "", errors.New("this node has no replica of the control group, which stores the cluster's membership and configuration")
	}
	err = from.read(func(s *store.Store) (err error) {
		items, err = readItems(s, old.Cluster(), oldMap)
		return err
	})
	return items, err
}

// readItems reads the stored items from the replica of the control group.
func readItems(from *store.Store, cluster string, oldMap *control.Map) (string, error) {
	o, err := openShard(from, 0, cluster)
	if err == nil {
		_, err = o.replay(oldMap)
	}
	if err != nil {
		return "", err
	}
	view := o.state.View()
	defer view.Close()
	return setup.EncodeItems(controller.ReadMap(view), func(x control.Item) ([]byte, error) {
		if content, ok := controller.ItemContent(view, x.Number); ok {
			return content, nil
		}
		return nil, fmt.Errorf("the recovered data lacks the configuration, certificate or token %q (version %d)", x.Name, x.Number)
	})
}

// countMessages returns the number of queued messages in the new shards.
func (db *dataBuilder) countMessages() (uint64, error) {
	var total uint64
	for _, id := range db.shards {
		st, err := db.store.State(id, db.owner.Cluster)
		if err != nil {
			return 0, err
		}
		view := st.View()
		total += state.ReadCounts(view).Messages
		view.Close()
	}
	return total, nil
}

// newClusterID returns a random cluster ID.
func newClusterID() string {
	var b [16]byte
	_, _ = rand.Read(b[:]) // never fails (crypto/rand since Go 1.24)
	return hex.EncodeToString(b[:])
}

// newStateID returns a random shard lineage.
func newStateID() (l [16]byte) {
	_, _ = rand.Read(l[:])
	return l
}
