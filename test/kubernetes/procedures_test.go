package kubernetes

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
)

// The scenarios in this file run the commands of the manual.

// workDir returns the directory in which these commands run.
func (r *release) workDir() string {
	dir := r.cluster.path(r.namespace + "-work")
	must(r.t, os.MkdirAll(dir, 0o700))
	return dir
}

// follow runs the first shell example that contains text, in the section of the manual with this heading.
func (r *release) follow(heading, text string) {
	r.t.Helper()
	page, err := os.ReadFile(filepath.Join(*project, "docs/kubernetes.md"))
	must(r.t, err)
	chart, err := filepath.Abs(r.chart)
	must(r.t, err)
	values := ""
	for _, document := range r.values {
		values += " -f " + r.writeFile(document)
	}
	adapt := strings.NewReplacer("-n relay", "-n "+r.namespace, "deploy/kubernetes/chart", shellQuote(chart), " -f values.yaml", values)
	_, section, _ := strings.Cut(string(page), "# "+heading+"\n")
	section, _, _ = strings.Cut(section, "\n##")
	for _, example := range regexp.MustCompile("(?s)```sh\n(.*?)\n```").FindAllStringSubmatch(section, -1) {
		if !strings.Contains(example[1], text) {
			continue
		}
		r.record("%s", example[1])
		r.runScript(adapt.Replace(example[1]))
		return
	}
	r.t.Fatalf("the section %q has no example with %q", heading, text)
}

// runScript runs a shell script. As the manual advises, it repeats one that meets an election.
func (r *release) runScript(script string) {
	r.t.Helper()
	const temporaryFailure = 75
	waitFor(r.t, "every shard to have a leader", func() error {
		cmd := r.cluster.command(r.t.Context(), "sh", "-ec", script)
		cmd.Dir = r.workDir()
		cmd.Env = append(cmd.Env, "PATH="+r.cluster.path("bin")+":"+os.Getenv("PATH"))
		_, err := output(cmd)
		if cmd.ProcessState.ExitCode() != temporaryFailure {
			must(r.t, err)
		}
		return err
	})
}

// awaitPrepareLog waits until the init containers of these pods are running and have logged text.
func (r *release) awaitPrepareLog(text string, ordinals ...int) {
	r.t.Helper()
	waitFor(r.t, "the log line "+text, func() error {
		for _, i := range ordinals {
			p := r.node(i).pod
			if log := tail(p.logPath("prepare"), 4000); p.initContainers[0].snapshot().State.Running == nil || !strings.Contains(log, text) {
				return fmt.Errorf("the log of %s is %q", podName(i), log)
			}
		}
		return nil
	})
}

// sharedPorts has several Service ports for one port of the container.
const sharedPorts = `
service:
  type: LoadBalancer
  loadBalancerSourceRanges: [10.0.0.0/8]
  ports: [{name: smtp, port: 25, targetPort: 2525}, {name: submission, port: 587, targetPort: 2525}, {name: admin, port: 7980}]
`

// textConfig has values that Helm would change.
const textConfig = `
lists: {countries: [dk, no, se]}
lookups: [{name: aliases, file: aliases}]
listeners:
  - {name: mx, address: ":2525"}
  - {name: local, address: /run/quorumta/smtp, mode: 0660}
policy:
  rcpt:
    - {name: listed, if: rcpt.domain in lookups.aliases && "no" in lists.countries, do: reject, reply: 550 5.7.1 in the table}
    - {name: held, if: client.ip in nets.trusted && rcpt.domain == "` + heldDomain + `", do: hold}
    - {name: trusted, if: client.ip in nets.trusted, do: accept}
`

func configurationAsText(r *release) {
	must(r.t, os.WriteFile(filepath.Join(r.workDir(), "quorumta.yaml"), []byte(textConfig), 0o600))
	for _, domain := range []string{"first.example", "second.example"} { // the second upgrade changes only the table
		must(r.t, r.load.submit(domain, 1))
		must(r.t, os.WriteFile(filepath.Join(r.workDir(), "aliases"), []byte(domain+": listed\n"), 0o600))
		r.follow("Configuration and tables as text", "--set-file")
		r.awaitHealthy()
		if err := r.load.submit(domain, 1); err == nil || !strings.Contains(err.Error(), "in the table") {
			r.t.Errorf("the table does not apply to %s; the reply is %v", domain, err)
		}
	}
	if mode, err := r.node(0).exec(r.t.Context(), "stat", "-c", "%a", "/run/quorumta/smtp"); mode != "660\n" {
		r.t.Errorf("the socket has the mode %q (%v), want 660", mode, err)
	}
	r.expectRefusal(fmt.Sprintf("configText: %q", textConfig), "aliases")
	r.expectRefusal(`configText: "\nlimits: {mesage: 10MB}"`, "configText:2:")
}

const (
	restoreSection  = "Restore a backup"
	recoverySection = "Recover from a survivor"
	heldLine        = "held for maintenance"
)

// recoverFromSurvivor recovers from a node that has missed some mail, of which another old volume has the only copy.
func recoverFromSurvivor(r *release) {
	r.withOutage(func() {
		r.cluster.kubelet.setFault(r.namespace, podName(1), fault{down: true})
		r.node(1).kill()
		r.load.awaitProgress()
		r.follow(recoverySection, "maintenance=true")
		r.awaitPrepareLog(heldLine, 0, 2)
		r.loseVolume(0)
		r.cluster.kubelet.setFault(r.namespace, podName(1), fault{})
		r.awaitPrepareLog(heldLine, 1)
		r.follow(recoverySection, "quorumta recover")
		r.awaitPrepareLog("recorded the recovery", 1)
		r.follow(recoverySection, "maintenance=false")
		r.awaitHealthy()
		r.follow(recoverySection, "queue import")
		r.follow(restoreSection, "queue release")
	})
}

// backUpAndRestore takes a backup with held mail, and restores it after replace has provided empty, held pods.
func (r *release) backUpAndRestore(replace func()) {
	r.load.checkFlow() // later mail would not be in the backup
	r.follow("Back up", "cluster backup")
	replace()
	r.awaitPrepareLog(heldLine, 0, 1, 2)
	r.follow(restoreSection, "cluster restore")
	r.follow(restoreSection, "maintenance=false")
	r.awaitHealthy()
	r.follow(restoreSection, "queue release")
	waitFor(r.t, "the permission to be used up", r.checkBootstrapUsed)
	r.load.start()
	r.load.awaitProgress()
	r.load.start() // measure only from here on
}

func restoreInPlace(r *release) {
	r.backUpAndRestore(func() {
		waitFor(r.t, "the permission to be used up", r.checkBootstrapUsed)
		r.disruptAll(r.loseVolume)
		r.follow(restoreSection, "patch configmap")
	})
}

func restoreIntoNewRelease(r *release) {
	r.backUpAndRestore(func() {
		r.uninstall()
		r.kubectl("delete", "persistentvolumeclaims", "--all")
		r.kubectl("delete", "secrets,configmaps", "--selector=quorumta/release="+releaseName)
		r.follow(restoreSection, "install")
	})
	r.loseVolume(1)
}
