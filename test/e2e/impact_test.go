package e2e

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"quorumta/admin/api"
	"quorumta/bench/harness"
	"quorumta/smtp/smtptest"
)

// impactLab is a cluster that has delivered some mail. Its first node is edited.
type impactLab struct {
	*testing.T
	nodes []*harness.Node
	hop   *smtptest.NextHop
	sent  int
}

const discardRule = "    - {name: staging, if: 'rcpt.domain != \"corp.example\"', do: discard}\n"

func startImpactLab(t *testing.T, nodes int) *impactLab {
	l := &impactLab{T: t, hop: &smtptest.NextHop{}}
	c := startCluster(t, harness.ClusterOptions{Nodes: nodes, Smarthost: l.hop.Start(t), LoadEdits: true, Edit: func(_ string, text []byte) []byte {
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
		if err := testSubmit(n.SMTP, "ann@corp.example", "bob@customer.example", fmt.Sprintf("Subject: %d\r\n\r\nx\r\n", l.sent)); err != nil {
			l.Fatal(err)
		}
	}
	waitFor(l.T, "the mail to be delivered", func(ctx context.Context) bool {
		var s api.Status
		return len(l.hop.Messages()) >= l.sent && l.nodes[0].Query(ctx, &s, "cluster", "status") == nil &&
			!slices.ContainsFunc(s.Shards, func(shard api.Shard) bool { return shard.Queued > 0 })
	})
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

// runWithInput runs a command with ample time for its preview, and returns its output. Unless typed is "", its standard input
// is a terminal on which that has been typed.
func (l *impactLab) runWithInput(typed string, args ...string) (string, error) {
	l.Helper()
	ctx, cancel := context.WithTimeout(l.Context(), waitTimeout)
	defer cancel()
	cmd := exec.CommandContext(ctx, binary, append(args, "--config", l.nodes[0].Config, "--preview-time", "1m")...)
	if typed != "" {
		cmd.Stdin = terminalWithInput(l.T, typed)
	}
	output, err := cmd.CombinedOutput()
	return string(output), err
}

// terminalWithInput returns a pseudoterminal from which the text can be read.
func terminalWithInput(t *testing.T, text string) *os.File {
	t.Helper()
	keyboard, err := os.OpenFile("/dev/ptmx", os.O_RDWR|unix.O_NOCTTY, 0)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = keyboard.Close() })
	number, err := unix.IoctlGetInt(int(keyboard.Fd()), unix.TIOCGPTN)
	if err := errors.Join(err, unix.IoctlSetPointerInt(int(keyboard.Fd()), unix.TIOCSPTLCK, 0)); err != nil {
		t.Fatal(err)
	}
	terminal, err := os.OpenFile(fmt.Sprint("/dev/pts/", number), os.O_RDWR|unix.O_NOCTTY, 0)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = terminal.Close() })
	if _, err := keyboard.WriteString(text); err != nil {
		t.Fatal(err)
	}
	return terminal
}

// expectRefusal is like runWithInput, and checks that the command fails with the wanted output and changes nothing.
func (l *impactLab) expectRefusal(typed, want string, args ...string) {
	l.Helper()
	before := status(l.T, l.nodes[0].Config)
	output, err := l.runWithInput(typed, args...)
	after := status(l.T, l.nodes[0].Config)
	if err == nil || !strings.Contains(output, want) || len(after.Configurations) != len(before.Configurations) ||
		after.Nodes[0].Configuration.Digest != before.Nodes[0].Configuration.Digest {
		l.Fatalf("%v returns %v, want a refusal with %q that changes nothing:\n%s", args, err, want, output)
	}
}

// undo runs the command on the last line of output in a shell, and checks that mail flows again.
func (l *impactLab) undo(output, want string) {
	l.Helper()
	_, line, found := strings.Cut(output, "to undo this change")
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
	if stdout, stderr, code := command(t, "apply", "--check", "--config", l.nodes[0].Config); code != 1 ||
		strings.Contains(stderr, "restarted") || strings.Contains(stdout, "preview:") {
		t.Errorf("an unknown key gives status %d, want only an error:\n%s%s", code, stdout, stderr)
	}
	replaceIn(t, l.nodes[0].Config, "\nsubmit_wiat: 20s", "")
	l.addRule(discardRule)
	const effect = "would be discarded instead of accepted: rule staging"
	l.expectRefusal("y\n", effect, "apply", "--check")
	if output := l.apply(effect, "--check", "--accept", "lose-mail"); strings.Contains(output, "to undo") {
		t.Errorf("--check prints an undo:\n%s", output)
	}
	l.expectRefusal("", "use --accept lose-mail", "apply")
	l.expectRefusal("n\n", "Apply it anyway?", "apply")

	const bobRule = "    - {name: bob, if: rcpt.local == \"bob\", do: discard}\n"
	const openRule = "    - {name: anybody, do: accept}\n"
	replaceIn(t, l.nodes[0].Config, discardRule, bobRule+openRule)
	l.expectRefusal("y\n", "first resolve the objections above", "apply")

	replaceIn(t, l.nodes[0].Config, bobRule+openRule, "    - include: rule-*.yaml\n")
	l.apply("no rollback can restore the previous content of quorumta.yaml\n")
	included := filepath.Join(filepath.Dir(l.nodes[0].Config), "rule-20.yaml")
	writeSecret(t, included, strings.TrimSpace(discardRule))
	if output, err := l.runWithInput("y\n", "apply"); err != nil || !strings.Contains(output, "reverse your edits to rule-20.yaml, and") {
		t.Errorf("after a yes, apply returns %v, want success and the edited file:\n%s", err, output)
	}
	if err := os.Remove(included); err != nil {
		t.Fatal(err)
	}
	l.apply("rule-20.yaml")
	l.expectDelivery()

	l.addRule(discardRule)
	var result struct {
		Changed int         `json:"changed"`
		Preview *api.Impact `json:"preview"`
	}
	decode(t, must(t, "apply", "--json", "--force", "--preview-time", "1m", "--config", l.nodes[0].Config), &result)
	if p := result.Preview; result.Changed != 1 || p == nil || p.Messages != l.sent || p.Changed != l.sent || !p.Harmful || len(p.Losses) != 1 {
		t.Errorf("apply --json = %+v with the preview %+v, want the loss of all messages", result, p)
	}
}

func TestApplyInClusterShowsImpactAndUndo(t *testing.T) {
	t.Parallel()
	l := startImpactLab(t, 3)
	l.addRule(discardRule)
	l.expectRefusal("", "use --accept lose-mail", "apply", "--confirm", "10m")
	l.expectRefusal("", `"losses"`, "cluster", "config", "push", "--json", l.nodes[0].Config)
	l.expectRefusal("", "rule staging", "cluster", "config", "push", filepath.Dir(l.nodes[0].Config))
	l.undo(l.apply("in the last 3 messages, 3 recipients would be handled differently", "--force"), "cluster config rollback ")

	l.addRule("    - {name: typo, if: 'rcpt.domain == \"custmer.example\"', do: reject}\n")
	if output := l.apply(fmt.Sprint("none of the last ", l.sent, " messages")); strings.Contains(output, "to undo") {
		t.Errorf("a harmless change has an undo:\n%s", output)
	}
	l.expectSilence()

	// Neither an earlier reload nor a later table hides the change.
	l.addRule(discardRule)
	must(t, "reload", "--config", l.nodes[0].Config)
	output, err := l.runWithInput("yes\n", "apply")
	if err != nil {
		t.Fatalf("after a yes, apply returns %v:\n%s", err, output)
	}
	l.expectSilence()
	l.undo(output, "cluster config rollback ")

	users := filepath.Join(filepath.Dir(l.nodes[0].Config), "users")
	writeSecret(t, users, "ann first\nbob second\n")
	l.apply("")
	writeSecret(t, users, "ann first\n")
	l.addRule(discardRule)
	l.undo(l.apply("rule staging", "--force"), "--keep-users")

	l.addRule(discardRule)
	l.undo(l.apply("rule staging", "--force", "--confirm", "10m"), "cluster config rollback --config")

	l.addRule(discardRule)
	mustFail(t, 1, "--accept no-preview", "apply", "--preview-time", "1ns", "--config", l.nodes[0].Config)
	l.apply("n3 runs configuration", "--preview-time", "1ns", "--accept", "no-preview,lose-mail")
}

// The rollback of a cluster's first change restores included files and tables, even if the edited node has already
// loaded them. What it cannot restore is named.
func TestFirstChangeIsRolledBack(t *testing.T) {
	t.Parallel()
	l := startImpactLab(t, 3)
	file := func(n *harness.Node, name string) string { return filepath.Join(filepath.Dir(n.Config), name) }
	outside := filepath.Join(t.TempDir(), "outside")
	writeSecret(t, outside, "spam.example\n")
	for _, n := range l.nodes {
		writeSecret(t, file(n, "blocked"), "spam.example\n")
		writeSecret(t, file(n, "rule-10.yaml"), "- {name: blocked, if: sender.domain in lists.blocked || sender.domain in lists.outside, do: discard}\n")
		replaceIn(t, n.Config, "    - {name: loopback", "    - include: rule-*.yaml\n    - {name: loopback")
		replaceIn(t, n.Config, "\nlookups:", "\nlists: {blocked: {file: blocked}, outside: {file: "+outside+"}}\nlookups:")
		must(t, "reload", "--config", n.Config)
	}
	first := l.nodes[0]
	writeSecret(t, file(first, "blocked"), "spam.example\ncorp.example\n")
	must(t, "reload", "--config", first.Config)
	writeSecret(t, outside, "spam.example\nevil.example\n")
	writeSecret(t, file(first, "rule-20.yaml"), `- {name: staging, if: sender.domain == "two.example", do: reject}`)
	l.expectRefusal("", "would be discarded instead of accepted: rule blocked", "apply")
	output := l.apply("", "--force")
	if !strings.Contains(output, "to undo this change, except for the edits to "+outside+", run: ") {
		t.Errorf("the undo does not name exactly the file outside the directory:\n%s", output)
	}
	must(t, "cluster", "config", "rollback", "--config", l.nodes[1].Config)
	for _, n := range l.nodes {
		_, err := os.Stat(file(n, "rule-20.yaml"))
		if text := fileText(t, n.Config); err == nil || !strings.Contains(text, "include: rule-*.yaml") || fileText(t, file(n, "blocked")) != "spam.example\n" {
			t.Errorf("%s does not have its earlier files:\n%s", n.Name, text)
		}
	}
	l.expectDelivery()
}
