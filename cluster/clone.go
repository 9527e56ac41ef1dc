package cluster

import (
	"context"
	"errors"
	"fmt"
	"syscall"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"

	"quorumta/cluster/control"
	"quorumta/cluster/health"
	"quorumta/cluster/identity"
	"quorumta/cluster/wire"
	"quorumta/internal/errutil"
)

// ErrClone is returned by Run or Open when this node duplicates a running member, or a running cluster.
var ErrClone = errors.New("duplicate node")

// cloneCheckTimeout limits the RPC that confirms that the original process is still running.
const cloneCheckTimeout = time.Second

// pingRequest identifies the calling process. It is empty in a check for clones.
type pingRequest struct {
	Boot uint64 `json:"boot,omitempty"`
	// IsJoining is set while the caller is not a member yet.
	IsJoining bool `json:"new,omitempty"`
	// Address is the caller's cluster address (PROTOCOL 64).
	Address string `json:"address,omitempty"`
	// MaxFormatVersion is the newest format version that the caller supports. It is 0 in a check for clones.
	MaxFormatVersion int `json:"level,omitempty"`
}

// pingResponse is a member's report, and its verdict on the caller.
type pingResponse struct {
	health.Report
	// IsClone is set if another process responds under the caller's name.
	IsClone bool `json:"clone,omitempty"`
	// MovedAddresses maps Raft IDs to the addresses that members have reported, and that the cluster map may lack.
	MovedAddresses map[string]string `json:"moved,omitempty"`
	// MapUnsaved is set while the member would lose the map of its report in a crash.
	MapUnsaved bool `json:"map_unsaved,omitempty"`
}

// ping requests another member's report. It stops this node if that member considers it a clone.
func (n *Node) ping(ctx context.Context, name string) (health.Report, error) {
	r, err := methodPing.Call(ctx, n.Call, name, pingRequest{
		Boot: n.boot, IsJoining: n.isNew(), Address: n.o.Members[n.o.Name], MaxFormatVersion: n.o.MaxFormatVersion,
	})
	if errors.Is(err, wire.ErrNotMember) {
		n.pushMap(ctx, name)
	}
	if errors.Is(err, syscall.ECONNREFUSED) && n.port.ClosedByPeer(name) {
		err = errutil.Mark(err, health.ErrExited)
	}
	if errors.Is(err, syscall.ECONNREFUSED) && n.checkPeer(name) == nil {
		n.peerVersions.forget(name) // it may return with another binary
	}
	if err != nil {
		return r.Report, err
	}
	n.recordPeerVersion(name, r.MaxFormatVersion)
	if err := n.checkPeer(name); err != nil {
		return r.Report, err
	}
	if r.IsClone {
		err = fmt.Errorf("%w: %s", ErrClone, cloneErrorText(name, n.o.Name))
		if n.isNew() {
			n.shutDown(err) // an empty directory may still replace the member later
		} else {
			n.stopAsObsolete(identity.Cloned, name)
		}
	} else {
		n.addresses.RecordRelayed(name, r.MovedAddresses, time.Now())
	}
	return r.Report, err
}

// cloneErrorText explains to a clone with the given name why a member has rejected it.
func cloneErrorText(member, name string) string {
	return fmt.Sprintf("%s reported that another process is already running as %s. Never start a copy of a node's files. "+
		"To add a node, use a join token (quorumta cluster token); to move one, stop the original before you copy it", member, name)
}

// servePing responds to another member's ping.
func (n *Node) servePing(ctx context.Context, r pingRequest) (pingResponse, error) {
	caller := wire.CallerID(ctx)
	if r.MaxFormatVersion != 0 {
		n.recordPeerVersion(control.NameOf(caller), r.MaxFormatVersion)
	}
	if err := n.checkPeer(control.NameOf(caller)); err != nil {
		return pingResponse{}, err
	}
	clone := n.isClone(ctx, caller, r)
	if clone {
		n.failures.rejectedClones.Add(ctx, 1, metric.WithAttributes(attribute.String("member", control.NameOf(caller))))
		n.o.Log.Error("rejected a second process that uses the name of a running member", "member", control.NameOf(caller))
	} else if err := n.learnAddress(caller, r); err != nil {
		return pingResponse{}, err
	}
	report := n.ownReport()
	return pingResponse{
		Report: report, IsClone: clone, MovedAddresses: n.identity.Addresses(), MapUnsaved: n.clusterMap.savedVersion.Load() < report.MapVersion,
	}, nil
}

// isClone reports whether a process other than the caller responds at the caller's member address
// (PROTOCOL 61). It sends a new ping, because the last report may predate a restart.
func (n *Node) isClone(ctx context.Context, caller string, r pingRequest) bool {
	name := control.NameOf(caller)
	known, alive := n.peers.Get(name)
	if r.Boot == 0 || known.Report.Boot == r.Boot || (!alive && !n.addresses.WouldRedirect(caller, r)) {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, cloneCheckTimeout)
	defer cancel()
	original, err := methodPing.Call(ctx, n.Call, name, pingRequest{})
	if err != nil || original.Boot == r.Boot {
		return false
	}
	id := name + "/" + original.Incarnation
	return id == caller || (r.IsJoining && n.Map().IsCurrentIncarnation(id))
}

// newCloneCounter creates the counter at zero, so that the metric exists before the first clone.
func newCloneCounter(meter metric.Meter) (metric.Int64Counter, error) {
	counter, err := meter.Int64Counter("quorumta_raft_rejected_clones",
		metric.WithDescription("Times that this node rejected a second process using the name of a running member; by member"))
	if err == nil {
		counter.Add(context.Background(), 0)
	}
	return counter, err
}
