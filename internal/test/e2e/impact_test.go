package e2e

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"quorumta/bench/proc"
	"quorumta/internal/admin/api"
	"quorumta/internal/test/nexthop"
)

// impactLab is a cluster that has delivered some mail. Its first node is edited.
type impactLab struct {
	*testing.T
	nodes []*proc.Node
	hop   *nexthop.Server
	sent  int
}

const discardRule = "    - {name: staging, if: 'rcpt.domain != \"corp.example\"', do: discard}\n"

func startImpactLab(t *testing.T, nodes int) *impactLab {
	l := &impactLab{T: t, hop: &nexthop.Server{}}
	c := startCluster(t, proc.Options{Nodes: nodes, Smarthost: l.hop.Start(t), Edit: func(_ string, text []byte) []byte {
		return append(text, `lookups: [{name: table, file: table, optional: true}, {name: users, file: users, optional: true}]
logins: [{name: users, password: lookups.users.get(login), plain: true}]
`...)
	}})
	awaitNewestFormat(t, c)
	if nodes > 1 { // a new cluster would move its shards to these leaders later, and a preview is incomplete meanwhile
		assignLeaders(t, c.Nodes...)
	}
	l.nodes = c.Nodes
	l.expectDelivery()
	return l
}

// expectDelivery sends a message through each node, and waits until all have arrived.
func (l *impactLab) expectDelivery() {
	l.Helper()
	for _, n := range l.nodes {
		l.sent++
		if err := submit(n.SMTP, "ann@corp.example", "bob@customer.example", fmt.Sprintf("Subject: %d\r\n\r\nx\r\n", l.sent)); err != nil {
			l.Fatal(err)
		}
	}
	waitFor(l.T, "the mail to be delivered", func(context.Context) bool { return len(l.hop.Messages()) >= l.sent })
}

func (l *impactLab) addRule(rule string) {
	l.Helper()
	replaceIn(l.T, l.nodes[0].Config, "    - {name: loopback", rule+"    - {name: loopback")
}

// apply runs "quorumta apply" with ample time, and returns all of its output, which must contain the text.
func (l *impactLab) apply(want string, flags ...string) string {
	l.Helper()
	stdout, stderr, code := command(l.T, append([]string{"apply", "--config", l.nodes[0].Config, "--preview-time", "1m"}, flags...)...)
	if code != 0 || !strings.Contains(stdout, want) {
		l.Fatalf("apply %v: status %d, want 0 with %q:\n%s%s", flags, code, want, stdout, stderr)
	}
	return stdout + stderr
}

// undo runs the command on the last line of output in a shell, and checks that mail flows again.
func (l *impactLab) undo(output, want string) {
	l.Helper()
	_, line, found := strings.Cut(output, "\nto undo this change")
	_, line, _ = strings.Cut(line, ", run: ")
	if !found || strings.Count(line, "\n") != 1 || !strings.Contains(line, want) {
		l.Fatalf("the output does not end with an undo that contains %q:\n%s", want, output)
	}
	shell := exec.CommandContext(l.Context(), "sh", "-c", `quorumta() { "$0" "$@"; }; `+line, binary)
	if out, err := shell.CombinedOutput(); err != nil {
		l.Fatalf("%s: %v\n%s", line, err, out)
	}
	for _, n := range l.nodes {
		waitFor(l.T, n.Name+" to undo the change", func(context.Context) bool {
			text, err := os.ReadFile(n.Config)
			return err == nil && !strings.Contains(string(text), "staging")
		})
	}
	waitFor(l.T, "all nodes to load their files", func(context.Context) bool {
		for _, n := range status(l.T, l.nodes[0].Config).Nodes {
			if n.Configuration == nil || n.Configuration.ReloadPending {
				return false
			}
		}
		return true
	})
	l.expectDelivery()
}

// expectSilence edits a table, and checks that applying it prints no preview, even without time for one.
func (l *impactLab) expectSilence() {
	l.Helper()
	for i, flags := range [][]string{nil, {"table"}, {"--preview-time", "1ns"}} {
		writeSecret(l.T, filepath.Join(filepath.Dir(l.nodes[0].Config), "table"), fmt.Sprintf("key %d\n", i))
		if output := l.apply("", flags...); strings.Contains(output, "preview:") {
			l.Errorf("apply %v previews a table:\n%s", flags, output)
		}
	}
}

func TestApplyOnStandaloneNodeShowsImpactAndUndo(t *testing.T) {
	t.Parallel()
	l := startImpactLab(t, 1)
	l.expectSilence()
	replaceIn(t, l.nodes[0].Config, "\nlookups:", "\nsubmit_wiat: 20s\nlookups:")
	if stdout, stderr, code := command(t, "apply", "--check", "--config", l.nodes[0].Config); code != 1 || strings.Contains(stderr, "restarted") || strings.Contains(stdout, "preview:") {
		t.Errorf("an unknown key gives status %d, want only an error:\n%s%s", code, stdout, stderr)
	}
	replaceIn(t, l.nodes[0].Config, "\nsubmit_wiat: 20s", "")
	l.addRule(discardRule)
	const effect = "would be discarded instead of accepted: rule staging"
	output := l.apply(effect, "--check")
	if _, err := os.Stat(l.nodes[0].Config + ".undo"); err == nil || strings.Contains(output, "to undo") {
		t.Errorf("--check prepares an undo:\n%s", output)
	}
	l.undo(l.apply(effect), "cp ")

	const openRule = "    - {name: anybody, do: accept}\n"
	l.addRule(openRule)
	l.apply("", "--force")
	replaceIn(t, l.nodes[0].Config, openRule, discardRule)
	l.undo(l.apply(effect), "quorumta apply --force") // it opens the relay again
	replaceIn(t, l.nodes[0].Config, openRule, "")

	l.addRule(discardRule)
	var result struct {
		Changed int         `json:"changed"`
		Preview *api.Impact `json:"preview"`
	}
	decode(t, must(t, "apply", "--json", "--preview-time", "1m", "--config", l.nodes[0].Config), &result)
	if p := result.Preview; result.Changed != 1 || p == nil || p.Messages != 3 || p.Changed != 3 || !p.Harmful || p.Undo == "" {
		t.Errorf("apply --json = %+v with the preview %+v, want 3 harmed messages and an undo", result, p)
	}
}

func TestApplyInClusterShowsImpactAndUndo(t *testing.T) {
	t.Parallel()
	l := startImpactLab(t, 3)
	l.addRule(discardRule)
	l.undo(l.apply("in the last 3 messages, 3 recipients would be handled differently"), "cluster config push")

	l.addRule("    - {name: typo, if: 'rcpt.domain == \"custmer.example\"', do: reject}\n")
	if output := l.apply("none of the last 6 messages"); strings.Contains(output, "to undo") {
		t.Errorf("a harmless change has an undo:\n%s", output)
	}
	l.expectSilence()

	// Neither an earlier reload nor a later table hides the change.
	l.addRule(discardRule)
	must(t, "reload", "--config", l.nodes[0].Config)
	output := l.apply("rule staging")
	l.expectSilence()
	l.undo(output, "cluster config rollback ")

	users := filepath.Join(filepath.Dir(l.nodes[0].Config), "users")
	writeSecret(t, users, "ann first\nbob second\n")
	l.apply("")
	writeSecret(t, users, "ann first\n")
	l.addRule(discardRule)
	l.undo(l.apply("rule staging"), "--keep-users")

	l.addRule(discardRule)
	l.undo(l.apply("rule staging", "--confirm", "10m"), "cluster config rollback --config")

	l.addRule(discardRule)
	if output := l.apply("the effect on recent mail is unknown", "--preview-time", "1ns"); !strings.Contains(output, "n3 runs configuration") {
		t.Errorf("the change was not applied without its preview:\n%s", output)
	}
}
