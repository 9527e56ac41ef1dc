package kubernetes

import (
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

const (
	releaseName = "mail"
	maxNodes    = 5
)

// baseValues shortens some waits, holds part of the mail and relays all of it to the test.
const baseValues = `
image: {tag: ` + currentTag + `}
minReadySeconds: 2
checkWait: 5
config:
  drain_grace: 3s
  keep: {free_disk: 100MB}
  policy:
    rcpt:
      - {name: held, if: 'client.ip in nets.trusted && rcpt.domain == "` + heldDomain + `"', do: hold}
      - {name: trusted, if: client.ip in nets.trusted, do: accept}
  routers: [{name: test, hosts: [%q]}]
`

const trustClient = "config: {nets: {trusted: [" + gatewayAddress + "/32]}}"

// release is one installation of the chart, in a namespace that has its own Kubernetes nodes.
type release struct {
	t         *testing.T // the current scenario
	cluster   *cluster
	namespace string
	chart     string
	values    []string // YAML documents; later ones override earlier ones
	load      *load
}

func newRelease(t *testing.T, c *cluster, namespace string) *release {
	r := &release{t: t, cluster: c, namespace: namespace, chart: filepath.Join(*project, "deploy/kubernetes/chart")}
	must(t, c.api.call(t.Context(), http.MethodPost, "/api/v1/namespaces", fields{"metadata": fields{
		"name": namespace, "labels": fields{"pod-security.kubernetes.io/enforce": "restricted"},
		"annotations": fields{"scheduler.alpha.kubernetes.io/node-selector": "pool=" + namespace},
	}}))
	for i := range maxNodes + 1 {
		must(t, c.kubelet.addNode(fmt.Sprint(namespace, "-", i), fields{"pool": namespace, "topology.kubernetes.io/zone": fmt.Sprint("zone-", i%3)}))
	}
	r.load = newLoad(r)
	r.values = []string{fmt.Sprintf(baseValues, r.load.nextHop)}
	t.Cleanup(func() {
		if t.Failed() {
			t.Logf("the timeline ends with:\n%s", tail(timelinePath(namespace), 3000))
		}
		for i := range maxNodes { // leave the CPU to the other installations
			c.kubelet.setFault(namespace, podName(i), fault{down: true})
			if p := c.kubelet.pod(namespace, podName(i)); p != nil {
				for _, container := range slices.Concat(p.initContainers, p.containers) {
					container.kill()
				}
			}
		}
	})
	return r
}

// scenario runs f under mail load. Mail must keep flowing, the cluster must be healthy afterward, and every
// acknowledged message must arrive. If it ends early, the installation's later scenarios do not run.
func (r *release) scenario(name string, f func(r *release)) {
	parent, usable := r.t, true
	parent.Run(name, func(t *testing.T) {
		r.t, usable = t, false
		defer func() { r.load.stop(); r.t = parent }()
		r.record("scenario %s", name)
		r.load.start()
		r.load.awaitProgress()
		f(r)
		r.awaitHealthy()
		r.load.checkFlow()
		r.awaitDelivery()
		usable = true
	})
	if !usable {
		parent.FailNow()
	}
}

// awaitDelivery releases the held mail, and waits until every acknowledged message has arrived.
func (r *release) awaitDelivery() {
	r.t.Helper()
	waitFor(r.t, "the release of held mail", func() error { // it fails during an election
		_, err := r.node(0).exec(r.t.Context(), "quorumta", "queue", "release", "--domain", heldDomain)
		return err
	})
	waitFor(r.t, "all mail to arrive", r.load.checkDelivered)
}

// withOutage runs f, which stops a majority of the nodes. Meanwhile submissions may fail, but no mail may be lost.
func (r *release) withOutage(f func()) {
	r.load.checkFlow()
	r.load.start()
	f()
	r.load.awaitProgress()
	r.load.start()
}

func (r *release) record(format string, args ...any) { r.cluster.record(r.namespace, format, args...) }

func podName(ordinal int) string { return fmt.Sprint(releaseName, "-", ordinal) }

func (r *release) command(name string, args ...string) *exec.Cmd {
	r.record("%s %s", name, strings.ReplaceAll(strings.Join(args, " "), r.cluster.dir+"/", ""))
	return r.cluster.command(r.t.Context(), name, append([]string{"--namespace", r.namespace}, args...)...)
}

func (r *release) kubectl(args ...string) string {
	r.t.Helper()
	out, err := output(r.command("kubectl", args...))
	must(r.t, err)
	return out
}

func (r *release) writeFile(content string) string {
	path := r.cluster.path(rand.Text())
	must(r.t, os.WriteFile(path, []byte(content), 0o600))
	return path
}

// helm runs install, upgrade or template with the release's values, and with others that apply only this time.
func (r *release) helm(verb, values string, flags ...string) (string, error) {
	args := append([]string{verb, releaseName, r.chart, "--timeout=3m"}, flags...)
	for _, document := range append(slices.Clone(r.values), values) {
		args = append(args, "-f", r.writeFile(document))
	}
	return output(r.command("helm", args...))
}

// deploy adds values to the release, runs install or upgrade, and waits for the rollout. It returns Helm's output.
func (r *release) deploy(verb string, values ...string) string {
	r.t.Helper()
	r.values = append(r.values, values...)
	out, err := r.helm(verb, "")
	must(r.t, err)
	r.awaitRollout()
	return out
}

// uninstall removes the release, and waits until its pods are gone.
func (r *release) uninstall() {
	r.t.Helper()
	_, err := output(r.command("helm", "uninstall", releaseName))
	must(r.t, err)
	waitFor(r.t, "the pods to be deleted", func() error {
		for i := range maxNodes {
			if _, exists := r.cluster.pods.get(r.namespace, podName(i)); exists {
				return fmt.Errorf("%s still exists", podName(i))
			}
		}
		return nil
	})
}

// expectProtectedClaims checks that the claims of three nodes have the options that Argo CD respects.
func (r *release) expectProtectedClaims() {
	r.t.Helper()
	waitFor(r.t, "the claims to be protected", func() error {
		for i := range 3 {
			claim, _ := r.cluster.claims.get(r.namespace, "data-"+podName(i))
			if got := claim.Metadata.Annotations["argocd.argoproj.io/sync-options"]; got != "Prune=false,Delete=false" {
				return fmt.Errorf("the claim of %s has the options %q", podName(i), got)
			}
		}
		return nil
	})
}

// expectRefusal checks that an upgrade fails, names the reason and leaves all pods alone.
func (r *release) expectRefusal(values, reason string) {
	r.t.Helper()
	before := r.processes()
	_, err := r.helm("upgrade", values)
	if err == nil {
		r.t.Fatalf("helm upgrade accepted %s", values)
	}
	if !strings.Contains(err.Error(), reason) {
		r.t.Errorf("the error does not mention %q: %v", reason, err)
	}
	r.load.awaitProgress()
	if after := r.processes(); !maps.Equal(before, after) {
		r.t.Fatalf("the refused upgrade changed the pods from %v to %v", before, after)
	}
}

// node returns the container that runs quorumta in the newest pod with this ordinal.
func (r *release) node(ordinal int) *container {
	r.t.Helper()
	p := r.cluster.kubelet.pod(r.namespace, podName(ordinal))
	if p == nil {
		r.t.Fatalf("%s has never been scheduled", podName(ordinal))
	}
	return p.containers[0]
}

func (r *release) runningNodes() (n int) {
	for i := range maxNodes {
		if p := r.cluster.kubelet.pod(r.namespace, podName(i)); p != nil && p.containers[0].snapshot().State.Running != nil {
			n++
		}
	}
	return n
}

// hasReadyEndpoint reports whether the Service can route a connection. It also asks the kubelet, because a busy
// EndpointSlice controller can skip a short time in which no pod is ready.
func (r *release) hasReadyEndpoint() bool {
	for i := range maxNodes {
		p := r.cluster.kubelet.pod(r.namespace, podName(i))
		if p == nil || slices.ContainsFunc(p.containers, func(c *container) bool { return !c.snapshot().Ready }) {
			continue
		}
		if _, wanted := p.current(); wanted {
			return len(r.cluster.backends(r.namespace, releaseName, "smtp")) > 0
		}
	}
	return false
}

// processes returns a value for each pod that changes when the pod is deleted or its node restarts.
func (r *release) processes() map[string]string {
	result := map[string]string{}
	for i := range maxNodes {
		if p, ok := r.cluster.pods.get(r.namespace, podName(i)); ok && p.Metadata.DeletionTimestamp == nil {
			result[podName(i)] = fmt.Sprint(p.Metadata.UID, "/", r.node(i).snapshot().RestartCount)
		}
	}
	return result
}

// quorumta runs a command in a node's container, as kubectl exec would.
func (r *release) quorumta(ordinal int, args ...string) string {
	r.t.Helper()
	r.record("%s: quorumta %s", podName(ordinal), strings.Join(args, " "))
	out, err := r.node(ordinal).exec(r.t.Context(), append([]string{"quorumta"}, args...)...)
	must(r.t, err)
	return out
}

// clusterStatus is the part of "cluster status" that the scenarios check.
type clusterStatus struct {
	Nodes  []struct{ Name, Zone string }
	Shards []struct {
		ID       int
		Commit   uint64
		Replicas []struct {
			Node    string
			Applied uint64
			Voter   bool
		}
	}
}

func (r *release) status() (status clusterStatus) {
	r.t.Helper()
	out, err := r.node(0).exec(r.t.Context(), "quorumta", "cluster", "status", "--json")
	if decodeErr := json.Unmarshal([]byte(out), &status); decodeErr != nil { // alerts also make the command fail
		r.t.Fatal(errors.Join(err, decodeErr))
	}
	return status
}

// awaitHealthy waits for the rollout, and until the nodes report that they have caught up.
func (r *release) awaitHealthy() {
	r.t.Helper()
	nodes := r.awaitRollout()
	r.quorumta(0, "cluster", "wait", "--wait", waitLimit.String())
	if members := r.status().Nodes; len(members) != nodes {
		r.t.Fatalf("there are %d pods, but the members are %v", nodes, members)
	}
}

// awaitRollout waits until all pods are up to date and ready, and returns their number.
func (r *release) awaitRollout() (nodes int) {
	r.t.Helper()
	waitFor(r.t, "the rollout", func() error {
		set, err := fetch[struct {
			Metadata struct{ Generation int }
			Spec     struct{ Replicas int }
			Status   struct{ ObservedGeneration, Replicas, UpdatedReplicas, AvailableReplicas int }
		}](r.t.Context(), r.cluster.api, http.MethodGet, "/apis/apps/v1/namespaces/"+r.namespace+"/statefulsets/"+releaseName, nil)
		if err != nil {
			return err
		}
		nodes = set.Spec.Replicas
		if s := set.Status; s.ObservedGeneration != set.Metadata.Generation ||
			s.Replicas != nodes || s.UpdatedReplicas != nodes || s.AvailableReplicas != nodes {
			return fmt.Errorf("want %d pods, have %+v", nodes, s)
		}
		for i := range nodes { // the statefulSet's status may be out of date
			if _, wanted := r.node(i).pod.current(); !wanted || !r.node(i).snapshot().Ready {
				return fmt.Errorf("%s is not ready", podName(i))
			}
		}
		return nil
	})
	return nodes
}

// restartContainer kills a node and waits until it is ready again in the same pod.
func (r *release) restartContainer(ordinal int) {
	r.t.Helper()
	c := r.node(ordinal)
	restarts := c.snapshot().RestartCount
	c.kill()
	waitFor(r.t, podName(ordinal)+" to restart", func() error {
		if s := c.snapshot(); s.RestartCount == restarts || !s.Ready {
			return fmt.Errorf("not ready after %d restarts: %s", s.RestartCount-restarts, tail(c.pod.logPath(c.Name), 1000))
		}
		return nil
	})
}

// replacePod calls remove, and waits until another pod has taken the place of the current one.
func (r *release) replacePod(ordinal int, remove func()) {
	r.t.Helper()
	old := r.node(ordinal)
	remove()
	waitFor(r.t, podName(ordinal)+" to be replaced", func() error {
		if r.node(ordinal) == old {
			return errors.New("no new pod has been scheduled")
		}
		return nil
	})
}

func (r *release) deletePod(ordinal int) {
	r.t.Helper()
	r.replacePod(ordinal, func() { r.delete("pods", podName(ordinal)) })
}

// loseVolume replaces a pod and its volume.
func (r *release) loseVolume(ordinal int) {
	r.t.Helper()
	r.delete("persistentvolumeclaims", "data-"+podName(ordinal))
	r.deletePod(ordinal)
}

// disruptAll kills three nodes, and calls disrupt for each of them before any can start again.
func (r *release) disruptAll(disrupt func(ordinal int)) {
	r.t.Helper()
	for i := range 3 {
		r.cluster.kubelet.setFault(r.namespace, podName(i), fault{down: true})
		r.node(i).kill()
	}
	for i := range 3 {
		disrupt(i)
	}
	for i := range 3 {
		r.cluster.kubelet.setFault(r.namespace, podName(i), fault{})
	}
}

func (r *release) delete(resource, name string) {
	r.t.Helper()
	r.record("delete %s/%s", resource, name)
	must(r.t, r.cluster.api.call(r.t.Context(), http.MethodDelete, objectPath(r.namespace, resource, name), nil))
}

// createSecrets stores keys from "quorumta init" in one Secret for each of three nodes, without the files to omit.
func (r *release) createSecrets(binary string, omit ...string) {
	dir := r.cluster.path(r.namespace + "-keys")
	args := []string{"init", "--dir", dir}
	for i := range 3 {
		args = append(args, fmt.Sprintf("--node=%s=%[1]s.%s-nodes.%s.svc", podName(i), releaseName, r.namespace))
	}
	mustRun(r.t, binary, args...)
	for _, name := range omit {
		must(r.t, os.Remove(filepath.Join(dir, name)))
	}
	for i := range 3 {
		r.kubectl("create", "secret", "generic", podName(i), "--from-file="+filepath.Join(dir, podName(i)))
	}
}

// keys returns the contents of the nodes' Secrets.
func (r *release) keys() map[string]string {
	result := map[string]string{}
	for i := range maxNodes {
		secret, _ := r.cluster.secrets.get(r.namespace, podName(i))
		for name, data := range secret.Data {
			result[podName(i)+"/"+name] = string(data)
		}
	}
	return result
}
