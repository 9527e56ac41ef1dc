package cluster

import (
	"errors"
	"fmt"
	"sync"
)

// ErrTooOld means that another node's binary does not support Options.MinPeerVersion.
var ErrTooOld = errors.New("its version of quorumta is too old to run in a cluster with this one")

// peerVersions holds the newest format version that each member's process supports, as reported in pings. The cluster
// map cannot tell: after an upgrade with all nodes stopped, it still describes the earlier binaries.
type peerVersions struct {
	mu       sync.RWMutex // guards versions
	versions map[string]int
}

// get returns a member's format version, and whether it is known.
func (p *peerVersions) get(member string) (version int, known bool) {
	p.mu.RLock()
	defer p.mu.RUnlock()
	version, known = p.versions[member]
	return version, known
}

// set records a member's format version, and reports whether that is a change.
func (p *peerVersions) set(member string, version int) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	previous, known := p.versions[member]
	if p.versions == nil {
		p.versions = map[string]int{}
	}
	p.versions[member] = version
	return !known || previous != version
}

// forget makes a member's format version unknown.
func (p *peerVersions) forget(member string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	delete(p.versions, member)
}

// checkPeerVersion returns ErrTooOld if a node that supports format versions up to version may not be a peer.
func (n *Node) checkPeerVersion(name string, version int) error {
	if version >= n.o.MinPeerVersion {
		return nil
	}
	return fmt.Errorf("%s is refused: %w (it supports format version %d, but %d is required); upgrade it",
		name, ErrTooOld, version, n.o.MinPeerVersion)
}

// recordPeerVersion records the format version that a member has reported, and logs the start of a refusal.
func (n *Node) recordPeerVersion(member string, version int) {
	changed := n.peerVersions.set(member, version)
	if err := n.checkPeerVersion(member, version); err != nil && changed {
		n.o.Log.Error("refusing a member that runs an unsupported version", "member", member, "err", err)
	}
}

// checkPeer returns ErrTooOld if a member is known to run a binary that is too old.
func (n *Node) checkPeer(member string) error {
	version, known := n.peerVersions.get(member)
	if !known {
		return nil
	}
	return n.checkPeerVersion(member, version)
}

// replicatesWith reports whether Raft connections with a member are allowed. If the cluster map lets the member have a
// binary that is too old, it must first report its own, so that no quorum comes to depend on a connection that is
// refused later.
func (n *Node) replicatesWith(member string) bool {
	if version, known := n.peerVersions.get(member); known {
		return version >= n.o.MinPeerVersion
	}
	m := n.clusterMap.Current()
	x, listed := m.Member(member)
	return m.FormatVersion >= n.o.MinPeerVersion && (!listed || x.MaxFormatVersion >= n.o.MinPeerVersion)
}
