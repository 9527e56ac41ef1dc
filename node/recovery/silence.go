package recovery

import (
	"context"
	"errors"
	"io/fs"
	"log/slog"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"time"

	"quorumta/cluster"
	"quorumta/cluster/control"
	"quorumta/internal/fileutil"
	"quorumta/internal/keepalived"
	"quorumta/internal/rpc"
	"quorumta/queue/event"
)

const (
	// unusedFile marks a restored data directory until its cluster is used.
	unusedFile = "unused"
	// callIsSilent is the RPC that reports whether a member is silent. A silent node calls it every silencePollInterval.
	callIsSilent        rpc.Method[struct{}, bool] = "restore.silent"
	silencePollInterval                            = 500 * time.Millisecond
)

// markUnused makes the new data directory silent.
func (db *dataBuilder) markUnused() error {
	return fileutil.CreateSynced(filepath.Join(db.dir, unusedFile), nil)
}

// SilenceOptions holds the dependencies of a Silence. All fields are required.
type SilenceOptions struct {
	Node    *cluster.Node
	DataDir string
	// LocalAddresses lists the addresses of this machine.
	LocalAddresses func() ([]keepalived.LocalAddress, error)
	Log            *slog.Logger
}

// Silence tracks whether a restored cluster may still be a drill, which must not act in the name of the original. It
// ends permanently when any member accepts a message from another machine, a node is admitted, or mail is released.
// It is safe for concurrent use.
type Silence struct {
	o SilenceOptions
	// uses passes the first sign of use to Run, which closes ended.
	uses  chan string
	ended chan struct{}
}

// NewSilence returns the Silence of a node, which has already ended unless the node was restored. It registers an RPC.
func NewSilence(o SilenceOptions) *Silence {
	s := &Silence{o: o, uses: make(chan string, 1), ended: make(chan struct{})}
	if _, err := os.Lstat(s.path()); errors.Is(err, fs.ErrNotExist) {
		close(s.ended)
	}
	callIsSilent.Handle(o.Node, func(context.Context, struct{}) (bool, error) { return s.IsActive(), nil })
	return s
}

// IsActive reports whether the cluster is restored and unused.
func (s *Silence) IsActive() bool {
	select {
	case <-s.ended:
		return false
	default:
		return true
	}
}

// Ended returns a channel that is closed once IsActive returns false.
func (s *Silence) Ended() <-chan struct{} { return s.ended }

// RecordAccepted ends the silence if the client of an accepted message is on another machine.
func (s *Silence) RecordAccepted(client event.Client) {
	if !s.IsActive() {
		return
	}
	ip, err := netip.ParseAddr(client.IP)
	if err != nil || ip.IsLoopback() {
		return
	}
	local, _ := s.o.LocalAddresses() // without them, a missed alert is worse than a needless one
	if !slices.ContainsFunc(local, func(a keepalived.LocalAddress) bool { return a.Addr() == ip.Unmap().WithZone("") }) {
		s.recordUse("it has accepted a message from " + client.IP)
	}
}

// RecordRelease ends the silence, because mail has been released. It does not block.
func (s *Silence) RecordRelease() { s.recordUse("mail has been released") }

// Run waits for the cluster to be used, and then ends the silence. It also returns when ctx ends.
func (s *Silence) Run(ctx context.Context) {
	if !s.IsActive() {
		return
	}
	s.o.Log.Warn("this restored cluster is silent until it accepts a message from another machine, admits a node or releases mail")
	tick := time.NewTicker(silencePollInterval)
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
			s.checkMembers(ctx)
		case reason := <-s.uses:
			s.end(reason)
			return
		case <-ctx.Done():
			return
		}
	}
}

// checkMembers records a use if a node has joined, or if another member is not silent. It needs no quorum.
func (s *Silence) checkMembers(ctx context.Context) {
	m := s.o.Node.Map()
	if slices.ContainsFunc(m.Members, func(x control.Member) bool { return !slices.Contains(m.Control.InitialReplicas, x.RaftID()) }) {
		s.recordUse("it has admitted a node")
		return
	}
	for _, r := range callIsSilent.CallAll(ctx, s.o.Node.Call, s.o.Node.LivePeers(), silencePollInterval, struct{}{}) {
		if r.Err == nil && !r.Response {
			s.recordUse(r.Node + " is in use")
		}
	}
}

// recordUse passes a sign of use to Run, unless one is waiting.
func (s *Silence) recordUse(reason string) {
	select {
	case s.uses <- reason:
	default:
	}
}

// end ends the silence, also for later runs of the node.
func (s *Silence) end(reason string) {
	if err := errors.Join(os.Remove(s.path()), fileutil.SyncDir(s.o.DataDir)); err != nil {
		s.o.Log.Error("cannot record that this restored cluster is in use; delete the file, or the node is silent again after a restart", "file", s.path(), "error", err)
	}
	close(s.ended)
	s.o.Log.Info("this restored cluster is in use, and resumes its alerts, heartbeats, webhooks and renewals", "reason", reason)
}

// path returns the path of unusedFile.
func (s *Silence) path() string { return filepath.Join(s.o.DataDir, unusedFile) }
