package kubecmd

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/cockroachdb/pebble/v2/vfs"

	"quorumta/cluster/identity"
	"quorumta/config"
	"quorumta/node/recovery"
	"quorumta/node/setup"
)

// During maintenance, each pod waits in its init container, where an administrator can restore or recover its
// volume. The switch is in the state and not in the pod template, because a rolling update stops at the first pod
// that does not become ready.

var errInMaintenance = errors.New("held for maintenance; to start the node, upgrade the release with maintenance=false")

func inMaintenance(state map[string]string) bool { return state[keyMaintenance] == "true" }

// recoveries maps the ID of each cluster that "quorumta recover" has replaced to the ID of its successor.
type recoveries map[string]string

func parseRecoveries(state map[string]string) recoveries {
	all := recoveries{}
	for pair := range strings.FieldsSeq(state[keyRecoveries]) {
		old, successor, _ := strings.Cut(pair, "=")
		all[old] = successor
	}
	return all
}

// openIdentity reads the identity in the node's data directory.
func openIdentity(f *config.File) (*identity.Identity, error) {
	return identity.Open(identity.Options{FS: vfs.Default, Dir: f.DataDir, Name: f.Node})
}

// isSuperseded reports whether the node's data belongs to a cluster that a recovery has replaced. Such nodes could
// regain their quorum, and would then deliver the same mail as the new cluster.
func isSuperseded(f *config.File, state map[string]string) bool {
	id, err := openIdentity(f)
	return err == nil && parseRecoveries(state)[id.Cluster()] != "" // no node starts with an unreadable identity
}

// recordRecovery adds a recovery of this volume to the state before its node starts. If several volumes of one
// cluster were recovered, the first one supersedes the others.
func (p *preparation) recordRecovery(ctx context.Context) error {
	id, err := openIdentity(p.file)
	if err != nil || !id.Recovered() || id.Admitted() {
		return nil // an empty volume has no identity, and the node reports a damaged one
	}
	done, err := recovery.EarlierRecovery(p.file)
	if done == nil {
		return err
	}
	state, err := getObject[configMap](ctx, p.api, p.stateName())
	if err != nil {
		return err
	}
	known := parseRecoveries(state.Data)
	first := known[done.OldCluster]
	if first == done.Cluster || known[done.Cluster] != "" {
		return nil
	}
	pair := done.OldCluster + "=" + done.Cluster
	note := "the other nodes will move their data aside and join this one"
	if first != "" {
		pair = done.Cluster + "=" + first
		note = "another node was recovered first, so this one will move its data aside and join it"
	}
	change := configMap{
		Name: state.Name, ResourceVersion: state.ResourceVersion,
		Data: map[string]string{keyRecoveries: strings.TrimSpace(state.Data[keyRecoveries] + " " + pair)},
	}
	if err := p.api.Patch(ctx, change); err != nil {
		return fmt.Errorf("cannot record the recovery: %w", err)
	}
	p.logf("recorded the recovery; %s", note)
	return nil
}

// readIncarnations completes first from the Secrets of the other initial members. A restore builds the cluster map
// from these incarnations, and must get the same map on every node.
func (p *preparation) readIncarnations(ctx context.Context, first setup.FirstStart) error {
	for _, name := range p.podNames() {
		s, err := getObject[kubeSecret](ctx, p.api, name)
		if err != nil {
			return fmt.Errorf("%w; run helm upgrade, whose hook creates missing Secrets", err)
		}
		first.Incarnations[name] = fileContents(s.Data).firstStart().Incarnations[name]
	}
	return nil
}

// stopMarker returns the path of the file with which the agent tells the preStop hook not to wait. The file
// disappears with the pod.
func stopMarker(f *config.File) string { return f.Admin.Socket + ".stop" }

// deleteOwnPod stops the node, even if the cluster cannot spare it.
func (a agent) deleteOwnPod(ctx context.Context, reason string) error {
	pods, err := a.pods(ctx)
	if err != nil {
		return err
	}
	marker := stopMarker(a.file)
	if err := os.MkdirAll(filepath.Dir(marker), 0o755); err != nil {
		return err
	}
	if err := os.WriteFile(marker, nil, 0o600); err != nil {
		return err
	}
	for _, p := range pods {
		if p.Name != a.Node || p.DeletionTimestamp != "" {
			continue
		}
		a.logf("deleting this pod, because %s", reason)
		err := a.api.DeletePod(ctx, p)
		if err != nil && !errors.Is(err, context.Canceled) { // the deletion also stops the agent
			return errors.Join(err, os.Remove(marker))
		}
	}
	return nil
}
