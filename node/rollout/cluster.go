package rollout

import (
	"context"
	"time"

	"quorumta/cluster"
	"quorumta/cluster/control"
	"quorumta/cluster/group"
	"quorumta/cluster/health"
	"quorumta/cluster/wire"
	"quorumta/config"
	"quorumta/internal/rpc"
)

// Cluster is the part of *cluster.Node that a Manager uses.
type Cluster interface {
	Map() control.Map
	MapChanged() <-chan struct{}
	StoreItem(ctx context.Context, x control.Item, content []byte, before uint64, retain int) error
	Content(ctx context.Context, x control.Item) ([]byte, error)

	Name() string
	Nodes() []health.NodeStatus
	Call(ctx context.Context, node, method string, request []byte) ([]byte, error)
	Handle(method string, h wire.Handler)

	Leader(shard cluster.ShardID) string
	Term(shard cluster.ShardID) (term uint64, ok bool)
}

// RPC methods. Their names and JSON must stay compatible with the latest release.
const (
	methodCheck    rpc.Method[checkRequest, checkResponse]       = "configuration.check"
	methodState    rpc.Method[struct{}, stateResponse]           = "configuration.state"
	methodCounts   rpc.Method[uint64, outcomeCounts]             = "configuration.counts"
	methodVersion  rpc.Method[struct{}, mapVersion]              = "configuration.version"
	methodReapply  rpc.Method[struct{}, struct{}]                = "configuration.reapply"
	methodSnapshot rpc.Method[snapshotRequest, snapshotResponse] = "configuration.snapshot"
)

const (
	// controlGroup is the Raft group that stores the cluster map.
	controlGroup = 0
	// syncTimeout limits syncMap, syncAttemptTimeout one of its attempts, and syncPause separates them.
	syncTimeout        = 10 * time.Second
	syncAttemptTimeout = 2 * time.Second
	syncPause          = 20 * time.Millisecond
)

// mapVersion is the response to methodVersion.
type mapVersion struct {
	Version uint64 `json:"version"`
}

// serveVersion returns the version of the cluster map if this node is the control group's active leader, whose
// map includes every committed change.
func (r *Manager) serveVersion(context.Context, struct{}) (mapVersion, error) {
	if _, ok := r.o.Node.Term(controlGroup); !ok {
		return mapVersion{}, group.ErrNotLeader
	}
	return mapVersion{r.o.Node.Map().Version}, nil
}

// noQuorumError is a group.ErrNotLeader for a control group whose leader did not respond in time.
type noQuorumError struct{}

// Error implements error.
func (noQuorumError) Error() string {
	return "the control group, which stores the cluster's configuration, has no quorum; a majority of its members must be running"
}

// Unwrap returns group.ErrNotLeader.
func (noQuorumError) Unwrap() error { return group.ErrNotLeader }

// SyncMap waits until this node's cluster map includes every change that was committed before the call.
func (r *Manager) SyncMap(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, syncTimeout)
	defer cancel()
	for version := uint64(0); ; {
		changed := r.o.Node.MapChanged()
		if version == 0 {
			version = r.leaderVersion(ctx)
		}
		if version != 0 && r.o.Node.Map().Version >= version {
			return nil
		}
		select {
		case <-changed:
		case <-time.After(syncPause):
		case <-ctx.Done():
			return noQuorumError{}
		}
	}
}

// leaderVersion returns the map version of the control group's leader, or 0 if it is unavailable.
func (r *Manager) leaderVersion(ctx context.Context) uint64 {
	leader := r.o.Node.Leader(controlGroup)
	if leader == "" {
		return 0
	}
	ctx, cancel := context.WithTimeout(ctx, syncAttemptTimeout)
	defer cancel()
	v, err := methodVersion.Call(ctx, r.o.Node.Call, leader, struct{}{})
	if err != nil {
		return 0
	}
	return v.Version
}

// storeConfig stores text as the configuration x, which follows the one with the number before.
func (r *Manager) storeConfig(ctx context.Context, x control.Item, text []byte, previousNumber uint64) error {
	shared, err := config.ParseSharedPart(r.o.Memo, text)
	if err != nil {
		return err
	}
	content, err := compress(text)
	if err != nil {
		return err
	}
	evictDropped(&r.versions, r.history())
	var versions []version
	for _, y := range r.o.Node.Map().Items {
		if y.Name == configItem {
			v, _ := r.describeVersion(ctx, y) // one that cannot be read counts as a change of the settings
			versions = append(versions, v)
		}
	}
	versions = append(versions, version{settingsDigest: shared.SettingsDigest, fileSetID: shared.FileSetID})
	x.Drops = versionsToDrop(versions, func(all []version) int { return retainCount(r.files, all, content) })
	return r.o.Node.StoreItem(ctx, x, content, previousNumber, len(versions)-len(x.Drops))
}

// loadItem returns the configuration that is the content of x.
func (r *Manager) loadItem(ctx context.Context, x control.Item) (config.Part, error) {
	content, err := r.o.Node.Content(ctx, x)
	if err == nil {
		content, err = decompress(content)
	}
	if err != nil {
		return config.Part{}, err
	}
	return config.ParseSharedPart(r.o.Memo, content)
}

// textOf returns the text of the configuration x or, if its number is 0, of the one that this node runs.
func (r *Manager) textOf(ctx context.Context, x control.Item) ([]byte, error) {
	if x.Number == 0 {
		return r.RunningText()
	}
	shared, err := r.loadItem(ctx, x)
	return shared.Text, err
}
