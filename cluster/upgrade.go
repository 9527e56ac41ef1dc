package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"quorumta/cluster/control"
	"quorumta/cluster/controller"
	"quorumta/cluster/identity"
	"quorumta/cluster/wire"
	"quorumta/internal/rpc"
	"quorumta/internal/timeutil"
)

// A Node never has a cluster map whose format version is below Options.MinFormatVersion (PROTOCOL 78). Open refuses
// such a data directory, and Upgrade raises its version beforehand, in two stages. It first waits until the other
// members have the new binary, and writes nothing meanwhile. It then runs only the control group, until that has
// committed the new version. The shards replay their logs afterward, in the Node.

const (
	// methodWaiting is the only RPC that a node serves in the first stage. Older nodes therefore consider it down.
	methodWaiting rpc.Method[struct{}, MemberBinary] = "cluster.waiting"
	// upgradePollInterval is the pause between two surveys of the members, and between two attempts to raise the version.
	upgradePollInterval = 300 * time.Millisecond
)

// ErrOldFormat means that a cluster uses a format version below Options.MinFormatVersion.
var ErrOldFormat = errors.New("this version of quorumta cannot run the cluster's format")

// errRaising is the reason for waiting in the second stage.
var errRaising = errors.New("raising the cluster's format version, which needs a quorum")

// isOutdated reports whether m describes a cluster that this binary must not run.
func (o *Options) isOutdated(m control.Map) bool {
	return len(m.Members) > 0 && m.FormatVersion < o.MinFormatVersion
}

// oldFormatError explains that a cluster with the map m has to be upgraded first, and how.
func (o *Options) oldFormatError(m control.Map) error {
	return fmt.Errorf("%w: the cluster uses format version %d, but %d is required. "+
		"Either upgrade all nodes to release 28b0bacb and run quorumta cluster upgrade finish first, "+
		"or take a backup, stop all nodes, and start them with this version, which cannot be undone", ErrOldFormat, m.FormatVersion, o.MinFormatVersion)
}

// Upgrade raises the format version of a data directory to Options.MinFormatVersion. It is safe for concurrent use.
type Upgrade struct {
	given    Options // for Open
	o        Options // with the defaults
	identity *identity.Identity
	status   atomic.Pointer[UpgradeStatus]
	// permitted is set once an operator has chosen not to wait for the missing members.
	permitted atomic.Bool
	raised    chan struct{} // closed when Run has succeeded
}

// UpgradeStatus is what an Upgrade has last found out.
type UpgradeStatus struct {
	// Map is the newest cluster map that any member has. Its members have the versions that they have reported, if any.
	Map control.Map
	// Missing names the members that do not run this version, and Older those of them that run an older one.
	Missing, Older []string
	// Obstacle explains what the node is waiting for. It is nil if the node may go on to the second stage.
	Obstacle error
}

// NeedsUpgrade reports whether the data directory needs an Upgrade before Open accepts it. It writes nothing.
func NeedsUpgrade(o Options) bool {
	u, err := NewUpgrade(o)
	return err == nil && u.identity.Obsolete().Cause == "" && o.isOutdated(u.Status().Map) // Open reports the errors
}

// NewUpgrade reads the data directory, and writes nothing.
func NewUpgrade(given Options) (*Upgrade, error) {
	o := given
	if err := o.applyDefaults(); err != nil {
		return nil, err
	}
	id, err := identity.Open(identity.Options{FS: o.FS, Dir: o.Dir, Name: o.Name, Witness: o.Witness}) // creates nothing without a cluster ID
	if err != nil {
		return nil, err
	}
	text, _ := id.Map() // a node without a readable map gets one later, and admitMap checks it then
	m, _ := control.DecodeMap(text)
	if len(m.Members) == 0 && id.PredatesMap() {
		for _, name := range slices.Sorted(maps.Keys(o.Members)) {
			m.Members = append(m.Members, control.Member{Name: name, Address: o.Members[name]})
		}
	}
	u := &Upgrade{given: given, o: o, identity: id, raised: make(chan struct{})}
	u.status.Store(&UpgradeStatus{Map: m, Obstacle: ErrStarting})
	return u, nil
}

// Status returns the current status. Its Obstacle is never nil.
func (u *Upgrade) Status() UpgradeStatus { return *u.status.Load() }

// Run performs both stages. If it returns nil, Open accepts the directory.
func (u *Upgrade) Run(ctx context.Context) error {
	if err := u.awaitMembers(ctx); err != nil {
		return err
	}
	if err := u.raise(ctx); err != nil {
		return err
	}
	close(u.raised)
	return nil
}

// awaitMembers is the first stage. It answers the other members' surveys until its own finds no obstacle.
func (u *Upgrade) awaitMembers(ctx context.Context) error {
	o := u.o
	port, err := wire.New(wire.Options{
		Self: u.identity.RaftID(), Cluster: u.identity.Cluster(), Listen: o.Listen, Members: u.Status().Map.Addresses(), TLS: o.TLS,
		Authorities: func() [][]byte { return u.Status().Map.Authorities }, Network: o.Network, Log: o.Log, Meter: o.Meter,
	})
	if err != nil {
		return err
	}
	methodWaiting.Handle(rpc.RegistryFor(port), func(context.Context, struct{}) (MemberBinary, error) {
		return MemberBinary{Version: o.Version, MaxFormatVersion: o.MaxFormatVersion, Map: u.Status().Map, IsWaiting: true}, nil
	})
	ctx, cancel := context.WithCancelCause(ctx)
	var serving sync.WaitGroup
	defer serving.Wait()
	defer cancel(nil)
	serving.Go(func() { cancel(port.Run(ctx)) })
	start := time.Now()
	log := waitLog{log: o.Log}
	for {
		status, err := u.survey(ctx, o.MaxFormatVersion)
		if err != nil {
			return cmp.Or(context.Cause(ctx), err)
		}
		if status.Obstacle == nil || u.permitted.Load() {
			status.Obstacle = errRaising
			u.status.Store(&status)
			return nil
		}
		u.status.Store(&status)
		port.SetMembers(status.Map.Addresses())
		log.record(status.Obstacle, time.Since(start))
		if !timeutil.Sleep(ctx, upgradePollInterval) {
			return context.Cause(ctx)
		}
	}
}

// survey asks the members which binaries they run. reported is the format version that they are told this node
// supports, or 0 to tell them nothing.
func (u *Upgrade) survey(ctx context.Context, reported int) (UpgradeStatus, error) {
	o := u.o
	m := u.Status().Map
	s, err := SurveyMembers(ctx, SurveyOptions{Identity: u.identity, Map: m, Configured: o.Members, TLS: o.TLS, Network: o.Network, MaxFormatVersion: reported})
	if err != nil {
		return UpgradeStatus{}, err
	}
	isUnderWay := false
	for _, b := range s.Binaries {
		if b.Map.Version > m.Version && sameCluster(b.Map, m) {
			m = b.Map
		}
		isUnderWay = isUnderWay || (!b.IsWaiting && b.MaxFormatVersion > o.MinFormatVersion && len(b.Map.Members) > 0)
	}
	status := UpgradeStatus{Map: m}
	status.Map.Members = slices.Clone(m.Members)
	for i, x := range m.Members {
		b, responds := s.Binaries[x.Name]
		if !responds && x.Name == o.Name {
			b = MemberBinary{Version: o.Version, MaxFormatVersion: o.MaxFormatVersion}
			responds = true
		}
		if responds {
			status.Map.Members[i].Version = b.Version
			status.Map.Members[i].MaxFormatVersion = b.MaxFormatVersion
		}
		if b.MaxFormatVersion <= o.MinFormatVersion { // a binary of the previous release would go on serving
			status.Missing = append(status.Missing, x.Name)
			if responds {
				status.Older = append(status.Older, x.Name)
			}
		}
	}
	if !isUnderWay && o.isOutdated(m) {
		status.Obstacle = u.findObstacle(status, s)
	}
	return status, nil
}

// findObstacle returns why the node must not start to raise the format version, or nil.
func (u *Upgrade) findObstacle(status UpgradeStatus, s Survey) error {
	rejecting := slices.IndexFunc(s.Running, func(name string) bool { return s.Binaries[name].MaxFormatVersion == 0 })
	switch {
	case len(s.Recovered) > 0:
		return fmt.Errorf("quorumta recover has replaced this node's cluster with a new one on %s; run quorumta cluster rejoin here", s.Recovered[0])
	case len(status.Older) > 0:
		return fmt.Errorf("this node was upgraded too early, while an older version runs on %s. "+
			"It has changed nothing on its disk, so you can install its previous version again: %w",
			strings.Join(status.Older, ", "), u.o.oldFormatError(status.Map))
	case rejecting >= 0:
		return bootstrapRejectedError(s.Running[rejecting])
	case len(status.Missing) > 0:
		return fmt.Errorf("waiting for %s to start with this version, before the cluster raises its format version from %d to %d, which cannot be undone. "+
			"To proceed without a node that is down, run quorumta cluster upgrade finish --without %s",
			strings.Join(status.Missing, ", "), status.Map.FormatVersion, u.o.MinFormatVersion, strings.Join(status.Missing, ","))
	}
	return nil
}

// CheckStopped is for a process other than the node. It reports whether the cluster has an old format version, and fails
// with ErrOldFormat if a member is running at that version. isRunning says that this node is, since it may have no port.
func (u *Upgrade) CheckStopped(ctx context.Context, isRunning bool) (isOutdated bool, err error) {
	status := u.Status()
	if !isRunning {
		status, err = u.survey(ctx, 0)
	}
	if err != nil || !u.o.isOutdated(status.Map) {
		return false, err
	}
	if isRunning || len(status.Older) > 0 {
		return true, u.o.oldFormatError(status.Map)
	}
	return true, nil
}

// ProceedWithout ends the wait for the named members, and returns when the version has been raised. It fails if any other
// member is missing, if an older binary is running, or if the remaining members have no quorum.
func (u *Upgrade) ProceedWithout(ctx context.Context, names []string) error {
	status, err := u.survey(ctx, u.o.MaxFormatVersion)
	if err != nil {
		return err
	}
	if err := checkOmitted(status, names); err != nil {
		return err
	}
	u.o.Log.Warn("raising the format version without some members, as an operator has requested", "missing", strings.Join(status.Missing, ", "))
	u.permitted.Store(true)
	select {
	case <-u.raised:
		return nil
	case <-ctx.Done():
		return fmt.Errorf("%w: %w", errRaising, ctx.Err())
	}
}

// checkOmitted returns an error unless the cluster can raise its format version without the named members.
func checkOmitted(status UpgradeStatus, names []string) error {
	for _, name := range names {
		if _, listed := status.Map.Member(name); !listed {
			return fmt.Errorf("%q is not a member of the cluster", name)
		}
	}
	voters := status.Map.Control.Replicas
	present := slices.DeleteFunc(slices.Clone(voters), func(id string) bool { return slices.Contains(status.Missing, control.NameOf(id)) })
	switch {
	case status.Obstacle == nil:
		return nil
	case len(status.Older) > 0:
		return fmt.Errorf("an older version is still running on %s; stop it first", strings.Join(status.Older, ", "))
	case slices.ContainsFunc(status.Missing, func(name string) bool { return !slices.Contains(names, name) }):
		return status.Obstacle
	case len(voters) > 0 && 2*len(present) <= len(voters):
		return fmt.Errorf("the cluster has no quorum without %s; start more nodes, or run quorumta recover if they are lost",
			strings.Join(status.Missing, ", "))
	}
	return nil
}

// raise is the second stage. It runs a node that has no shards until its saved map has the required version.
func (u *Upgrade) raise(ctx context.Context) error {
	o := u.given
	o.isUpgrading = true
	n, err := Open(o)
	if err != nil {
		return err
	}
	n.Host(nil)
	running, stop := context.WithCancel(ctx)
	var raising sync.WaitGroup
	raising.Go(func() {
		defer stop()
		raiseFormatVersion(running, n)
	})
	err = n.participate(running)
	stop()
	raising.Wait()
	status := u.Status()
	status.Map.FormatVersion = n.Map().FormatVersion
	u.status.Store(&status)
	if n.StandDownReason() != nil {
		err = nil // the Node reports that
	}
	return errors.Join(err, n.Close(), ctx.Err())
}

// raiseFormatVersion asks the control group for Options.MinFormatVersion until n has saved a map with that
// version, or ctx is done.
func raiseFormatVersion(ctx context.Context, n *Node) {
	start := time.Now()
	from := n.Map().FormatVersion
	log := waitLog{log: n.o.Log}
	for timeutil.Sleep(ctx, startupPollInterval) {
		m := n.Map()
		if m.FormatVersion < n.o.MinFormatVersion {
			if err := n.controller.Submit(ctx, controller.Command{Action: controller.ActionUpgrade, Count: n.o.MinFormatVersion}); err != nil &&
				ctx.Err() == nil {
				log.record(fmt.Errorf("cannot raise the cluster's format version yet: %w", err), time.Since(start))
			}
			timeutil.Sleep(ctx, upgradePollInterval)
		} else if n.clusterMap.savedVersion.Load() >= m.Version {
			n.o.Log.Info("the cluster's format version has been raised", "from", from, "to", m.FormatVersion)
			return
		}
	}
}

// admitMap reports whether the node may use a map that it has received or replayed. A node that had no map cannot
// continue if the map is outdated. If it is a member, it saves the map, so that its next start begins with an Upgrade.
func admitMap(n *Node, m control.Map) bool {
	if n.o.isUpgrading || !n.o.isOutdated(m) {
		return true
	}
	if len(n.Map().Members) == 0 {
		err := n.o.oldFormatError(m)
		if n.identity.Admitted() && m.Version > 0 {
			err = errors.Join(err, n.identity.SaveMap(m.Encode()))
		}
		n.shutDown(err)
	}
	return false
}
