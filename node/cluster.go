package node

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"quorumta/cluster"
	"quorumta/cluster/control"
	"quorumta/config"
	"quorumta/config/value"
	"quorumta/internal/formatversion"
	"quorumta/node/recovery"
	"quorumta/node/setup"
)

// wireCluster opens the node's storage and cluster membership.
func (n *node) wireCluster() error {
	f := n.startConfig
	if err := recovery.CheckInterrupted(f.DataDir); err != nil {
		return err
	}
	firstStartDir := setup.FirstStartDir(f)
	first, err := setup.LoadFirstStart(f, firstStartDir)
	if err != nil {
		return err
	}
	credentials, err := n.openCredentials()
	if err != nil {
		return err
	}
	n.credentials = credentials
	join := func(ctx context.Context, request []byte) ([]byte, error) { return n.joins.server.Handle(ctx, request) }
	former, err := recovery.ReadFormerCluster(f.DataDir)
	if err != nil {
		n.log.Warn("if this node was recovered, the nodes of its old cluster will not stand down; keep them stopped", "error", err)
	}
	o := n.clusterOptions(first)
	o.RecoveredFrom = former.IDs()
	o.TLS = credentials.mutual
	o.Join = join
	o.CA = credentials.ca
	o.Now = n.agreedTime
	o.Tracer = n.telemetry.Tracer("raft")
	o.Meter = n.telemetry.Meter("raft")
	n.cluster, err = cluster.Open(o)
	if err != nil {
		return err
	}
	if err := errors.Join(n.wireCARotator(credentials), recovery.RemoveLeftovers(f.DataDir), setup.RecordDataCA(f.DataDir, n.caFingerprint)); err != nil {
		return err
	}
	if first.Cluster == "" {
		return nil
	}
	err = setup.MoveFirstStart(firstStartDir, f.DataDir)
	if err != nil && firstStartDir != filepath.Dir(f.Path()) { // a key directory may be read-only
		n.log.Warn("cannot remove the first-start file; if this node loses its data, it will start with an empty queue", "error", err)
		return nil
	}
	return err
}

// clusterOptions returns the options that depend on neither the node's credentials nor the components above the cluster.
func (n *node) clusterOptions(first setup.FirstStart) cluster.Options {
	f := n.startConfig
	return cluster.Options{
		Name:             f.Node,
		Zone:             f.Cluster.Zone,
		AcrossZones:      f.Cluster.AcknowledgesAcrossZones(),
		AcceptsNoMail:    len(f.Listeners) == 0 && f.API == (value.API{}),
		Witness:          f.Cluster.Witness,
		Listen:           f.Cluster.Listen,
		Members:          seedAddresses(f.Cluster.Members, first.Members, f.Node),
		FirstStart:       firstStartOptions(first),
		ClusterID:        setup.FirstStartClusterID(first, f),
		Shards:           f.Cluster.Shards,
		Replication:      f.Cluster.Replicas,
		MaxFormatVersion: formatversion.Newest,
		MinFormatVersion: formatversion.Released,
		MinPeerVersion:   formatversion.MinPeer,
		Dir:              f.DataDir,
		FS:               n.machine.disk,
		Network:          n.machine.network,
		Keys:             n.keySource,
		HeartbeatTimeout: time.Duration(f.Cluster.Heartbeat),
		MinFreeBytes:     n.minFreeDiskBytes(),
		TrailingBytes:    int64(f.Cluster.LogKeep),
		MemoryBytes:      storeMemoryLimit(f),
		Version:          n.version,
		Log:              n.log,
		OnFatal:          n.exitOnStorageFailure,
	}
}

// agreedTime returns the time on which a majority of the members agree, or else this node's. It must not be called
// before the node is wired.
func (n *node) agreedTime() time.Time { return n.queue.Now() }

// firstStartOptions converts the first-start file. It returns nil if the node has none.
func firstStartOptions(first setup.FirstStart) *cluster.FirstStart {
	switch {
	case first.Node == "":
		return nil
	case first.Joining:
		return &cluster.FirstStart{}
	}
	return &cluster.FirstStart{Initial: slices.Sorted(maps.Keys(first.Incarnations)), Absent: first.Absent}
}

// membershipWait is how long a starting node delays its listeners while it becomes a member.
const membershipWait = 3 * time.Second

// awaitMembership waits briefly until a node with a new data directory is a member, so that its first
// clients find a working queue. It does not wait for initial members that have yet to be started.
func (n *clusterView) awaitMembership(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, membershipWait)
	defer cancel()
	tick := time.NewTicker(10 * time.Millisecond)
	defer tick.Stop()
	for errors.Is(n.cluster.StartupWaitReason(), cluster.ErrStarting) {
		select {
		case <-tick.C:
		case <-ctx.Done():
			return
		}
	}
}

// seedAddresses merges the configured member addresses with those learned when the node joined. The node's own
// address always comes from the configuration.
func seedAddresses(configured, joined map[string]string, self string) map[string]string {
	all := maps.Clone(configured)
	for name, address := range joined {
		if name != self {
			all[name] = address
		}
	}
	return all
}

// formatVersion returns the newest event format version that the cluster may write. A node that has no cluster map yet
// assumes the oldest that it can run.
func (n *clusterView) formatVersion() int {
	return max(formatversion.Released, n.cluster.Map().FormatVersion)
}

// bootstrapWait is how long a join request waits for a cluster that is still bootstrapping. The response is
// due within five seconds.
const bootstrapWait = 3 * time.Second

// enrollMembership adapts the node's cluster to setup.Membership.
type enrollMembership struct{ *joinService }

// ClusterID implements setup.Membership.
func (r enrollMembership) ClusterID() string { return r.cluster.ClusterID() }

// Members implements setup.Membership.
func (r enrollMembership) Members() map[string]string {
	m := r.cluster.Map()
	if len(m.Members) == 0 {
		return maps.Clone(r.startConfig.Cluster.Members)
	}
	return m.Addresses()
}

// RedeemToken implements setup.Membership.
func (r enrollMembership) RedeemToken(ctx context.Context, secret []byte, m setup.JoiningMember) error {
	return r.cluster.RedeemToken(ctx, secret, toControlMember(m))
}

// Join implements setup.Membership.
func (r enrollMembership) Join(ctx context.Context, m setup.JoiningMember) error {
	return r.cluster.Join(ctx, toControlMember(m))
}

// toControlMember converts a joining member to its cluster map entry.
func toControlMember(m setup.JoiningMember) control.Member {
	return control.Member{
		Name: m.Name, Incarnation: m.Incarnation, Address: m.Address, Version: m.Version, MaxFormatVersion: m.FormatVersion,
		CertifiedIncarnation: m.CertIncarnation, Issued: m.CertIssuedUnix, Zone: m.Zone, Witness: m.Witness,
	}
}

// storeMemoryLimit returns the memory limit of the node's stores. A witness needs less, since it reads nothing
// back.
func storeMemoryLimit(f *config.File) int64 {
	if f.Cluster.Witness {
		return storeMemoryBytes / 6
	}
	return storeMemoryBytes
}

// joinServices returns the web UI and the HTTP API in the configuration file at path, for a joining node.
func joinServices(path, name string) ([]setup.ServiceTemplate, error) {
	own, shared, err := config.ReadParts(nil, path)
	if err != nil {
		return nil, err
	}
	text, _ := config.MergeParts(own, shared, "")
	f, err := config.DecodeLeniently(nil, text, path, name)
	if err != nil {
		return nil, err
	}
	return setup.ServiceTemplates(f, text)
}

// templateForJoin implements setup.JoinServer.Template.
func (n *joinService) templateForJoin() (*setup.ConfigTemplate, error) {
	ctx, cancel := context.WithTimeout(context.Background(), bootstrapWait)
	defer cancel()
	shared, err := n.pushes.TextForJoin(ctx)
	if err != nil {
		return nil, err
	}
	return joinTemplate(n.startConfig, n.runningConfig.Load(), shared)
}

// joinTemplate returns the configuration template for a node that joins through this one. f is the
// configuration with which this node started; the settings that a reload changes come from running.
func joinTemplate(f, running *config.File, shared []byte) (_ *setup.ConfigTemplate, err error) {
	mode := fs.ModePerm
	for _, name := range f.Files() { // their contents are merged into one file
		info, err := os.Stat(name)
		if err != nil {
			return nil, fmt.Errorf("cannot read the configuration: %w", err)
		}
		mode &= info.Mode().Perm()
	}
	_, domain, _ := strings.Cut(f.Hostname, ".")
	p := &setup.ConfigTemplate{Domain: domain, Shared: string(shared), Mode: uint32(mode), ManagedBy: running.Cluster.ManagedBy, TLS: tlsForJoin(running)}
	p.Services, err = joinServices(f.Path(), f.Node)
	if err != nil {
		return nil, err
	}
	p.Encryption, err = encryptionSection(f.Path())
	if err != nil {
		return nil, err
	}
	if f.Cluster.Heartbeat != 0 {
		p.Heartbeat = time.Duration(f.Cluster.Heartbeat).String()
	}
	if f.Cluster.AcknowledgesAcrossZones() {
		p.Acknowledge = f.Cluster.Acknowledge
	}
	if f.Cluster.LogKeep != config.Defaults().Cluster.LogKeep {
		p.LogKeep = f.Cluster.LogKeep.String()
	}
	for _, l := range running.Listeners {
		more := setup.ListenerSettings(&l)
		if f.ACME.HasCertificate(l.Certificate) { // other certificates are local files
			more["certificate"] = strconv.Quote(l.Certificate)
		}
		p.Listeners = append(p.Listeners, setup.ListenerTemplate{
			Name: l.Name, Address: l.Address, TLS: l.TLSMode(), Proxy: l.Proxy, Extensions: l.Extensions, More: more,
		})
	}
	return p, nil
}
