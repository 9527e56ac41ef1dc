// Package kubecmd implements the steps that the Helm chart runs in its pods, with a client for the few
// Kubernetes API calls that they make.
//
// Three kinds of objects outlive the volumes and the Helm release:
//
//   - The ConfigMap RELEASE-state holds the one-time permission to bootstrap, the names of the members, the
//     maintenance switch and the recoveries.
//   - A Secret per initial member holds its first keys. A node's current keys are on its volume.
//   - The Secret RELEASE-join carries join tokens from running nodes to pods with empty volumes.
//
// No step deletes a node's data or overwrites a node's Secret.
package kubecmd

import (
	"context"
	"fmt"
	"io"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"quorumta/internal/timeutil"
)

// Commands are the subcommands of "quorumta kubernetes".
type Commands struct {
	Check   checkCmd   `cmd:"" help:"Refuse an unsafe upgrade, and create missing Secrets. Runs in a Helm hook."`
	Prepare prepareCmd `cmd:"" help:"Put the configuration and keys on the volume. Runs in an init container."`
	Agent   agentCmd   `cmd:"" help:"Record the members and issue join tokens. Runs alongside the node."`
	Stop    stopCmd    `cmd:"" help:"Wait until the cluster can spare the node. Runs in a preStop hook."`
}

const (
	// nodeContainer is the name of the container that runs the node.
	nodeContainer = "quorumta"
	// pollInterval is the pause between two attempts of a step that is waiting.
	pollInterval = time.Second
)

// The keys of the state ConfigMap.
const (
	// keyBootstrap is bootstrapAllowed until a node has become a member, and then bootstrapUsed.
	keyBootstrap     = "bootstrap"
	bootstrapAllowed = "allowed"
	bootstrapUsed    = "used"
	// keyMembers holds the names of the members, separated by spaces.
	keyMembers = "members"
	// keyTrusted is oldTrustedNetwork if version 1 of the chart created the cluster with that default.
	keyTrusted = "trusted"
	// keyRevision is the Helm revision whose hook has passed last.
	keyRevision = "revision"
	// keyMaintenance is "true" while no node may run.
	keyMaintenance = "maintenance"
	// keyRecoveries holds a pair OLD=NEW of cluster IDs for each recovery, separated by spaces.
	keyRecoveries = "recoveries"
)

// release describes the Helm release and the pod. The chart sets its flags through the environment.
type release struct {
	Name      string `name:"release" env:"QUORUMTA_RELEASE" required:"" help:"Name of the Helm release."`
	Namespace string `env:"QUORUMTA_NAMESPACE" required:"" help:"Namespace of the release."`
	Nodes     int    `env:"QUORUMTA_NODES" required:"" help:"Number of nodes in the release."`
	Node      string `env:"QUORUMTA_NODE" required:"" help:"Name of this node."`
	Founded   bool   `env:"QUORUMTA_FOUNDED" help:"Never bootstrap a cluster."`
	ZoneLabel string `env:"QUORUMTA_ZONE_LABEL" help:"Label that holds the zone of a machine. Default: no zones."`
	Source    string `default:"/config/quorumta.yaml" help:"Configuration file from the chart."`
	Files     string `help:"Directory with the values configText and files. Default: the release has neither."`
	Volume    string `default:"/var/lib/quorumta" help:"Mount point of the node's volume."`

	api *kubeClient
	log io.Writer
}

// connect sets up the API client and the log.
func (r *release) connect(log io.Writer) (err error) {
	r.log = log
	if r.api == nil {
		r.api, err = newInClusterClient(r.Namespace)
	}
	return err
}

func (r *release) stateName() string { return r.Name + "-state" }
func (r *release) joinName() string  { return r.Name + "-join" }

// configDir returns the directory with the node's configuration and keys.
func (r *release) configDir() string { return filepath.Join(r.Volume, "etc") }

// podName returns the name of the pod, node and Secret with the given ordinal.
func (r *release) podName(ordinal int) string { return r.Name + "-" + strconv.Itoa(ordinal) }

// podNames returns the names of all pods.
func (r *release) podNames() (names []string) {
	for i := range r.Nodes {
		names = append(names, r.podName(i))
	}
	return names
}

// ordinal returns the number in a pod's name, or -1 if the name belongs to no pod of the release.
func (r *release) ordinal(name string) int {
	if i, err := strconv.Atoi(strings.TrimPrefix(name, r.Name+"-")); err == nil && name == r.podName(i) {
		return i
	}
	return -1
}

// pods returns the pods that run nodes.
func (r *release) pods(ctx context.Context) ([]kubePod, error) {
	return r.api.Pods(ctx, "app.kubernetes.io/name=quorumta,app.kubernetes.io/instance="+r.Name)
}

// newMeta returns the metadata of a new object. It omits the label app.kubernetes.io/instance, because Argo CD
// prunes objects that have this label and are not in the chart.
func (r *release) newMeta(name string) ObjectMeta {
	return ObjectMeta{Name: name, Labels: map[string]string{"quorumta/release": r.Name}}
}

// setState changes keys of the state ConfigMap.
func (r *release) setState(ctx context.Context, data map[string]string) error {
	return r.api.Patch(ctx, configMap{Name: r.stateName(), Data: data})
}

// logf writes one line to the log.
func (r *release) logf(format string, args ...any) { fmt.Fprintf(r.log, format+"\n", args...) }

// retry calls attempt until it succeeds, and logs each new error. If ctx is done first, it returns the last error that
// the cancellation did not cause.
func (r *release) retry(ctx context.Context, attempt func() error) error {
	var last error
	for {
		err := attempt()
		if err == nil {
			return nil
		}
		if last == nil || (ctx.Err() == nil && err.Error() != last.Error()) {
			last = err
			r.logf("waiting: %v", err)
		}
		if !timeutil.Sleep(ctx, pollInterval) {
			return last
		}
	}
}
