package rollout

import (
	"context"
	"slices"
	"time"

	"quorumta/config"
	"quorumta/toolchain/compile"
)

// Proposal is a configuration that is about to be applied, with the one that it replaces.
type Proposal struct {
	// Current is the cluster's current version, because a reload may already have activated the proposal on this node.
	// Without such a version, it is the baseline.
	Current config.Part
	// Version is the number of Current, or 0 if it is not stored.
	Version uint64
	// SameSettings means that the cluster-wide parts differ at most in their files.
	SameSettings bool
	// Local lists the node-specific settings that have been edited since this node's last reload.
	Local []compile.Setting

	text []byte
	// runningDigest is the digest that the nodes with Current report.
	runningDigest string
}

// Propose compares the text of this node's configuration with the current one, without loading either.
func (r *Manager) Propose(ctx context.Context, text []byte) (*Proposal, error) {
	node, shared, err := r.splitPushed(text)
	if err != nil {
		return nil, err
	}
	h := r.history()
	p := &Proposal{Version: r.prescribedConfig(h).Number, text: text}
	p.Current, err = r.currentVersion(ctx, h)
	if err != nil {
		return nil, err
	}
	p.runningDigest = p.Current.Digest
	if p.Version == 0 && shared.FileSetID != "" {
		b, err := r.findBaseline(ctx, shared)
		if err != nil {
			return nil, err
		}
		p.Current = b.Part
		p.runningDigest = b.runningDigest
	}
	p.SameSettings = p.Current.SettingsDigest == shared.SettingsDigest
	if loaded, _ := r.loadedParts(); len(node.Text) > 0 {
		p.Local, _, err = compile.ChangedSettings(loaded.Text, node.Text)
		if err != nil {
			return nil, err
		}
	}
	return p, r.fetchFiles(ctx, p.Current.FileSetID)
}

// otherFullNodes returns the names of the other full nodes that are alive and receive pushes.
func (r *Manager) otherFullNodes() (names []string) {
	for _, n := range r.pushTargets() {
		if n.Alive && n.Name != r.o.Node.Name() && r.isFullNode(n.Name) {
			names = append(names, n.Name)
		}
	}
	return names
}

// DifferingNodes returns the other full nodes that report within the timeout that they do not run p.Current.
func (r *Manager) DifferingNodes(ctx context.Context, p *Proposal, timeout time.Duration) (names []string) {
	for _, result := range methodState.CallAll(ctx, r.o.Node.Call, r.otherFullNodes(), timeout, struct{}{}) {
		if result.Err == nil && result.Response.Digest != p.runningDigest {
			names = append(names, result.Node)
		}
	}
	slices.Sort(names)
	return names
}

// CompareProposal is like Compare, with p.Current in the place of the running configuration.
func (r *Manager) CompareProposal(p *Proposal) (*Comparison, error) {
	return r.compare(p.Current.Text, p.text)
}
