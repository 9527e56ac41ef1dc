package kubernetes

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/textproto"
	"os"
	"path/filepath"
	"regexp"
	"strings"

	"github.com/emersion/go-smtp"
)

// installations lists the ways to install the chart. Each is followed by scenarios, which are independent of
// each other, so that -run can select any of them.
var installations = []struct {
	name string
	run  func(r *release)
}{
	{"Plain", func(r *release) {
		r.deploy("install", trustClient)
		r.scenario("RollingUpgrade", rollingUpgrade)
		r.scenario("ConfigurationTypo", configurationTypo)
		r.scenario("UpgradeWhileDegraded", upgradeWhileDegraded)
		r.scenario("AllVolumesLost", allVolumesLost)
	}},
	{"WrongImage", func(r *release) {
		r.values = append(r.values, trustClient)
		if _, err := r.helm("install", "image: {tag: missing}", "--wait", "--timeout=5s"); err == nil {
			r.t.Fatal("the installation succeeded without an image")
		}
		r.deploy("upgrade")
		r.scenario("UnsafeSize", unsafeSize)
		r.scenario("GrowAndShrink", growAndShrink)
	}},
	{"Customized", func(r *release) {
		r.deploy("install", trustClient, fmt.Sprintf(customValues, r.load.nextHop))
		r.scenario("SettingsAndArbitraryUID", checkCustomValues)
		r.scenario("RotateCAThenLoseVolume", rotateCAThenLoseVolume)
		r.scenario("EmptyVolumeThenDrain", emptyVolumeThenDrain)
	}},
	{"OwnSecrets", func(r *release) {
		r.createSecrets(os.Getenv("QUORUMTA_BIN"), podName(1)+"/ca.key")
		r.deploy("install", trustClient, "podSecurityContext: {fsGroupChangePolicy: Always}")
		r.scenario("RecursiveGroupChange", func(r *release) { r.deletePod(2) })
		r.scenario("ReplaceSecret", replaceSecret)
		r.scenario("LoseVolumeWithoutCAKey", func(r *release) { r.loseVolume(1) })
		r.scenario("Rollback", rollBack)
		r.scenario("UninstallAndInstall", reinstall)
	}},
	{"Template", func(r *release) {
		r.kubectl("apply", "-f", r.render())
		r.awaitHealthy()
		if reply, ok := errors.AsType[*smtp.SMTPError](r.load.submit(relayedDomain, 1)); !ok || reply.Temporary() {
			r.t.Fatalf("a new cluster must refuse to relay for %s; the reply is %v", gatewayAddress, reply)
		}
		applyAgain(r, trustClient)
		r.scenario("ApplyAgain", func(r *release) { applyAgain(r, "config: {limits: {message: 11MB}}") })
		r.scenario("AllPodsDeleted", allPodsDeleted)
	}},
	{"Text", func(r *release) {
		r.deploy("install", trustClient, sharedPorts)
		r.scenario("ConfigurationAndTables", configurationAsText)
	}},
	{"Disaster", func(r *release) {
		r.deploy("install", trustClient)
		r.scenario("Recover", recoverFromSurvivor)
		r.scenario("RestoreInPlace", restoreInPlace)
		r.scenario("RestoreIntoNewRelease", restoreIntoNewRelease)
	}},
	{"Released", func(r *release) {
		r.createSecrets(os.Getenv("COMPAT_PROGRAM"))
		current := r.chart
		r.chart = filepath.Join(os.Getenv(releasedVariable), "deploy/kubernetes/chart")
		r.deploy("install", trustClient, "image: {tag: "+releasedTag+"}")
		r.chart = current
		r.scenario("Upgrade", upgradeFromRelease)
	}},
}

func rollingUpgrade(r *release) {
	keys := r.keys()
	r.deploy("upgrade", "config: {hostname: upgraded.example}")
	expectGreeting(r, "upgraded.example")
	if len(keys) == 0 || !maps.Equal(keys, r.keys()) {
		r.t.Error("the Secrets are missing or were changed")
	}
}

// expectGreeting checks the host name that each of three nodes announces.
func expectGreeting(r *release, hostname string) {
	for i := range 3 {
		conn, err := textproto.Dial("tcp", r.node(i).address("smtp"))
		must(r.t, err)
		_, greeting, err := conn.ReadResponse(220)
		conn.Close()
		if !strings.HasPrefix(greeting, hostname+" ") {
			r.t.Errorf("%s greets with %q (%v), want %s", podName(i), greeting, err, hostname)
		}
	}
}

const typo = "config: {limits: {mesage: 10MB}}"

// forceTypo skips the check, and waits until the first pod with an invalid configuration has been scheduled.
func (r *release) forceTypo() {
	r.replacePod(2, func() {
		_, err := r.helm("upgrade", typo, "--set=skipChecks={config}")
		must(r.t, err)
	})
}

func configurationTypo(r *release) {
	r.expectRefusal("secrets: [absent]", "/secrets/absent is missing")
	r.expectRefusal(typo, "mesage")
	r.restartContainer(0)
	r.awaitHealthy()

	// Without the check, the typo stops one pod. The others must keep their configuration when they restart.
	r.forceTypo()
	r.withOutage(func() { r.restartContainer(0) })
	r.deploy("upgrade")
}

func upgradeWhileDegraded(r *release) {
	const change = "config: {limits: {message: 12MB}}"
	r.cluster.kubelet.setFault(r.namespace, podName(0), fault{down: true})
	r.node(0).kill()
	r.load.awaitProgress()
	r.expectRefusal(change, podName(0))

	// Even without the check, no other node may stop until this one is back.
	r.values = append(r.values, change)
	_, err := r.helm("upgrade", "", "--set=skipChecks={health}")
	must(r.t, err)
	for range 5 {
		r.load.awaitProgress()
	}
	r.cluster.kubelet.setFault(r.namespace, podName(0), fault{})
}

func unsafeSize(r *release) {
	r.expectRefusal("nodes: 1", "cluster remove")
	r.expectRefusal("nodes: 4", "odd")
	r.expectRefusal("storage: {size: 30Gi}", "StatefulSet")
}

func growAndShrink(r *release) {
	r.deploy("upgrade", "nodes: 5")
	r.expectRefusal("nodes: 3", podName(4))
	r.quorumta(0, "cluster", "remove", podName(4))
	r.quorumta(0, "cluster", "remove", podName(3))
	r.deploy("upgrade", "nodes: 3")
}

// customValues overrides sections that the chart also generates. YAML 1.1, which Helm uses, reads "off" as false.
// The IDs are like those that OpenShift assigns.
const customValues = `
zones: {enabled: true}
podSecurityContext: {runAsUser: 1000680000, runAsGroup: null, fsGroup: 1000680000}
config:
  hostname: relay.corp.example
  cluster: {listen: ":7901"}
  admin: {metrics: ":9200"}
  tls: {clients: ca.pem}
  routers: [{name: test, hosts: [%q], tls: off}]
`

func checkCustomValues(r *release) {
	expectGreeting(r, "relay.corp.example")
	r.expectProtectedClaims()
	uid, err := r.node(0).exec(r.t.Context(), "stat", "-c", "%u", "/var/lib/quorumta/data")
	if strings.TrimSpace(uid) != "1000680000" {
		r.t.Errorf("the data directory belongs to %q (%v)", uid, err)
	}
	zones := map[string]bool{}
	for _, n := range r.status().Nodes {
		zones[n.Zone] = true
	}
	if !maps.Equal(zones, map[string]bool{"zone-0": true, "zone-1": true, "zone-2": true}) {
		r.t.Errorf("the nodes report the zones %v", zones)
	}
}

func rotateCAThenLoseVolume(r *release) {
	r.quorumta(0, "cluster", "certificate", "rotate")
	r.quorumta(0, "cluster", "certificate", "install", "--config", "/etc/quorumta/quorumta.yaml")
	r.loseVolume(1)
	r.awaitHealthy()
	r.deletePod(0) // its Secret has the old certificate
}

// emptyVolumeThenDrain checks that no pod can be evicted while another one is still copying its shards.
func emptyVolumeThenDrain(r *release) {
	for range 100 {
		must(r.t, r.load.submit(heldDomain, 2000)) // 11 MB in all, after compression
	}
	committed := map[int]uint64{}
	for _, shard := range r.status().Shards {
		committed[shard.ID] = shard.Commit
	}
	r.cluster.kubelet.setFault(r.namespace, podName(1), fault{slow: true})
	r.loseVolume(1)
	refusals := 0
	waitFor(r.t, "permission to evict "+podName(2), func() error {
		err := r.cluster.api.call(r.t.Context(), http.MethodPost, objectPath(r.namespace, "pods", podName(2))+"/eviction?dryRun=All",
			fields{"apiVersion": "policy/v1", "kind": "Eviction", "metadata": fields{"name": podName(2)}})
		if hasStatus(err, http.StatusTooManyRequests) {
			refusals++
		}
		return err
	})
	if refusals == 0 {
		r.t.Error("the disruption budget never refused the eviction")
	}
	for _, shard := range r.status().Shards {
		copied := false
		for _, replica := range shard.Replicas {
			copied = copied || replica.Node == podName(1) && replica.Voter && replica.Applied >= committed[shard.ID]
		}
		if !copied {
			r.t.Errorf("%s may be evicted before %s has entry %d of this shard: %+v", podName(2), podName(1), committed[shard.ID], shard)
		}
	}
	r.replacePod(2, func() {
		r.kubectl("drain", r.node(2).pod.Spec.NodeName, "--delete-emptydir-data", "--timeout="+waitLimit.String())
	})
}

func replaceSecret(r *release) {
	cert, key := selfSigned(r.t, "replaced.example")
	must(r.t, r.cluster.api.call(r.t.Context(), http.MethodPatch, objectPath(r.namespace, "secrets", podName(0)),
		fields{"data": fields{"mx.pem": cert, "mx.key": key}}))
	r.load.awaitProgress()
	r.restartContainer(0)
	r.awaitHealthy()
	r.deletePod(0)
	r.awaitHealthy()
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(cert)
	client, err := smtp.DialStartTLS(r.node(0).address("smtp"), &tls.Config{RootCAs: roots, ServerName: "replaced.example"})
	must(r.t, err)
	defer client.Close()
	must(r.t, client.Noop()) // completes the handshake
}

// render returns a file with the output of helm template.
func (r *release) render(flags ...string) string {
	manifest, err := r.helm("template", "", flags...)
	must(r.t, err)
	return r.writeFile(manifest)
}

// applyAgain changes the values as Argo CD does: it runs the hook, and applies the rest if that succeeds.
func applyAgain(r *release, values string) {
	const job = "job/" + releaseName + "-check"
	keys, processes := r.keys(), r.processes()
	r.values = append(r.values, values)
	r.kubectl("delete", job)
	r.kubectl("apply", "-f", r.render("--show-only=templates/check.yaml"))
	r.kubectl("wait", "--for=condition=complete", "--timeout="+waitLimit.String(), job)
	r.kubectl("apply", "-f", r.render("--no-hooks"))
	r.awaitHealthy()
	if maps.Equal(processes, r.processes()) {
		r.t.Error("the pods were not replaced")
	}
	if !maps.Equal(keys, r.keys()) {
		r.t.Error("the Secrets were changed")
	}
}

// allPodsDeleted checks that the nodes resume their cluster, although every rendering looks like an installation.
func allPodsDeleted(r *release) {
	r.withOutage(func() {
		r.disruptAll(r.deletePod)
		r.awaitHealthy()
	})
}

// allVolumesLost checks that only the command in the pods' logs starts a new cluster. An upgrade must not.
func allVolumesLost(r *release) {
	r.load.checkFlow()
	r.awaitDelivery() // the queue is about to be lost
	waitFor(r.t, "the permission to be used up", r.checkBootstrapUsed)
	r.disruptAll(r.loseVolume)
	_, err := r.helm("upgrade", "")
	must(r.t, err)
	advice := regexp.MustCompile(`kubectl -n \S+ patch .*`)
	waitFor(r.t, "all pods to ask for permission", func() error {
		if n := r.runningNodes(); n > 0 {
			r.t.Fatalf("%d nodes started without data or permission", n)
		}
		for i := range 3 {
			if log := tail(r.node(i).pod.logPath("prepare"), 4000); !advice.MatchString(log) {
				return fmt.Errorf("the log of %s is %q", podName(i), log)
			}
		}
		return nil
	})
	must(r.t, r.checkBootstrapUsed())

	command := advice.FindString(r.kubectl("logs", podName(0), "-c", "prepare"))
	if command == "" {
		r.t.Fatal("kubectl logs does not show how to permit a new cluster")
	}
	r.record("%s", command)
	_, err = output(r.cluster.command(r.t.Context(), "sh", "-c", command))
	must(r.t, err)
	r.awaitHealthy()
	waitFor(r.t, "the new permission to be used up", r.checkBootstrapUsed)
	r.load.start()
	r.load.awaitProgress()
	r.load.start() // measure only from here on
}

// checkBootstrapUsed returns an error unless the release's state forbids a new cluster.
func (r *release) checkBootstrapUsed() error {
	state, err := fetch[configMapObject](r.t.Context(), r.cluster.api, http.MethodGet, objectPath(r.namespace, "configmaps", releaseName+"-state"), nil)
	if err == nil && state.Data["bootstrap"] != "used" {
		return fmt.Errorf("the state is %v", state.Data)
	}
	return err
}

// rollBack undoes an upgrade that has stopped at its first pod.
func rollBack(r *release) {
	r.forceTypo()
	r.replacePod(2, func() {
		_, err := output(r.command("helm", "rollback", releaseName, "--timeout=3m"))
		must(r.t, err)
	})
}

// reinstall checks that a new installation resumes the cluster, with the mail that it held.
func reinstall(r *release) {
	r.withOutage(func() {
		r.uninstall()
		r.deploy("install")
		r.awaitHealthy()
	})
}

func upgradeFromRelease(r *release) {
	keys := r.keys()
	r.deploy("upgrade", "image: {tag: "+currentTag+"}")
	if !maps.Equal(keys, r.keys()) {
		r.t.Error("the Secrets were changed")
	}
	r.expectProtectedClaims()
	r.loseVolume(1)
}
