package kubecmd

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"quorumta/admin/api"
	"quorumta/cmd/quorumta/cli"
	"quorumta/config"
	"quorumta/internal/textfile"
	"quorumta/internal/timeutil"
	"quorumta/node/pki"
)

const (
	// agentInterval is the pause between two rounds of the agent, and roundTimeout limits one round.
	agentInterval = 3 * time.Second
	roundTimeout  = 20 * time.Second
)

type agentCmd struct {
	Release release `embed:""`
}

// agent connects a running node with the Kubernetes API, to which the node's own container has no access.
type agent struct {
	*release
	file *config.File
	node *api.Client
}

// Run works until ctx ends. It survives all errors, because its exit would make the pod unready.
func (c *agentCmd) Run(ctx context.Context, s cli.Streams) error {
	r := &c.Release
	if err := r.connect(s.Err); err != nil {
		return err
	}
	f, err := r.inspectInstalled()
	if err != nil {
		return err
	}
	a := agent{release: r, file: f, node: api.DialSocket(f.Admin.Socket)}
	defer a.node.Close()
	isProtected := false
	for last := ""; ; {
		var claimErr error
		if !isProtected {
			claimErr = r.protectClaim(ctx)
			isProtected = claimErr == nil
		}
		if err := errors.Join(claimErr, a.runRound(ctx)); err == nil {
			last = ""
		} else if err.Error() != last && ctx.Err() == nil {
			last = err.Error()
			r.logf("will retry: %v", err)
		}
		if !timeutil.Sleep(ctx, agentInterval) {
			return nil
		}
	}
}

// runRound does each of the agent's jobs once. Except for stopping the node, they need it to respond.
func (a agent) runRound(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, roundTimeout)
	defer cancel()
	state, err := getObject[configMap](ctx, a.api, a.stateName())
	if err != nil {
		return err
	}
	if inMaintenance(state.Data) {
		return a.deleteOwnPod(ctx, "the release is in maintenance")
	}
	if isSuperseded(a.file, state.Data) {
		return a.deleteOwnPod(ctx, "a recovery has replaced its node's cluster")
	}
	status, err := a.node.Call(ctx, api.ProcClusterStatus, struct{}{})
	if err != nil {
		return err
	}
	if status.Control.Leader == "" {
		return a.replaceStuckPods(ctx, state.Data[keyBootstrap] == bootstrapAllowed)
	}
	return errors.Join(a.recordMembers(ctx, status, state.Data), a.grantTokens(ctx), a.replaceStuckPods(ctx, false))
}

// recordMembers uses up the permission to bootstrap. On the leader, whose list is current, it also records the members.
func (a agent) recordMembers(ctx context.Context, status *api.Status, state map[string]string) error {
	change := map[string]string{}
	if state[keyBootstrap] != bootstrapUsed {
		change[keyBootstrap] = bootstrapUsed
	}
	var names []string
	for _, n := range status.Nodes {
		names = append(names, n.Name)
	}
	slices.Sort(names)
	if members := strings.Join(names, " "); members != state[keyMembers] && status.Control.Leader == a.Node {
		change[keyMembers] = members
	}
	if len(change) == 0 {
		return nil
	}
	return a.setState(ctx, change)
}

// grantTokens answers the requests in the join Secret, if the node has the CA key.
func (a agent) grantTokens(ctx context.Context) error {
	requests, err := getObject[kubeSecret](ctx, a.api, a.joinName())
	if err != nil {
		return err
	}
	grants := fileContents{}
	for name, entry := range requests.Data {
		if string(entry) != tokenRequest || a.ordinal(name) < 0 {
			continue
		}
		caKey, err := a.readCAKey()
		if err != nil {
			return fmt.Errorf("this node cannot admit %s: %w", name, err)
		}
		t, err := a.node.CreateJoinToken(ctx, tokenLifetime)
		if err != nil {
			return fmt.Errorf("cannot create a join token for %s: %w", name, err)
		}
		grants[name], err = json.Marshal(joinGrant{Token: t.Token, Issued: time.Now(), Address: a.file.Cluster.Members[a.Node], CAKey: caKey})
		if err != nil {
			return err
		}
	}
	if len(grants) == 0 {
		return nil
	}
	err = a.api.Patch(ctx, kubeSecret{Name: requests.Name, ResourceVersion: requests.ResourceVersion, Data: grants})
	if errors.Is(err, errConflict) {
		return nil // another agent was faster, or the next round retries
	}
	return err
}

// readCAKey returns the key of the current CA in PEM. After a rotation it is in the data directory.
func (a agent) readCAKey() ([]byte, error) {
	own := a.file.Cluster.TLS
	ring, err := pki.OpenKeyring(a.file.DataDir, own.CA, own.CAKey)
	if err != nil {
		return nil, err
	}
	configured, err := textfile.LoadKeyPair(own.Cert, own.Key)
	if err != nil {
		return nil, err
	}
	ring.EffectiveCertificate(&configured)
	ca, err := ring.Signer()
	if err != nil {
		return nil, err
	}
	return ca.KeyPEM()
}

// replaceStuckPods deletes outdated pods whose node is not running, or, before the bootstrap, is not ready. A
// statefulSet replaces them only once the newest pod is ready, which it cannot be without them. Only a pod of the
// newest revision does this, and its running node shows that the revision works.
func (a agent) replaceStuckPods(ctx context.Context, beforeBootstrap bool) error {
	set, err := getObject[statefulSet](ctx, a.api, a.Name)
	if err != nil {
		return err
	}
	pods, err := a.pods(ctx)
	newest := set.Status.UpdateRevision
	if err != nil || !slices.ContainsFunc(pods, func(p kubePod) bool { return p.Name == a.Node && p.Revision() == newest }) {
		return err
	}
	for _, p := range pods {
		isStuck := !p.IsReady() && (beforeBootstrap || !p.IsRunning(nodeContainer))
		if isStuck && p.Revision() != newest && p.DeletionTimestamp == "" && a.ordinal(p.Name) < a.Nodes {
			a.logf("deleting the pod %s, which is outdated and does not work", p.Name)
			err = errors.Join(err, a.api.DeletePod(ctx, p))
		}
	}
	return err
}
