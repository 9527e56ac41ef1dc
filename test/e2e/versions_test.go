package e2e

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"quorumta/bench/harness"
	"quorumta/smtp/smtptest"
)

// rejects reports whether the node rejects mail from a domain. Just after a table's file has changed, the node defers such
// mail instead, so it waits for a final answer.
func (n editedNode) rejects(domain string) bool {
	var err error
	waitFor(n.t, n.Name+" to accept or reject mail from "+domain, func(context.Context) bool {
		err = testSubmit(n.SMTP, "ann@"+domain, "bob@else.example", "\r\nhello\r\n")
		return err == nil || !strings.Contains(err.Error(), "a table is being updated")
	})
	return err != nil && strings.Contains(err.Error(), "5.7.1")
}

// expectUnapplied waits until the metrics and the status name the edit of a file.
func (n editedNode) expectUnapplied(name string) {
	n.t.Helper()
	n.awaitMetric(`quorumta_config_unapplied\{.*file="`+name+`".*\} 1`, true)
	waitFor(n.t, "the status to name "+name, func(context.Context) bool {
		return strings.Contains(must(n.t, n.args("cluster status")...), n.Name+": edits not applied to the cluster: "+name)
	})
}

// In a cluster that init has created, an edit takes effect through a version or not at all.
func TestNewClusterChangesOnlyByVersions(t *testing.T) {
	t.Parallel()
	o := harness.ClusterOptions{Nodes: 3, Smarthost: new(smtptest.NextHop).Start(t), Edit: func(_ string, text []byte) []byte {
		rules := replaceOnce(t, string(text), "    - {name: loopback,", "    - {name: access, verdict: lookups.access.find(sender)}\n    - {name: loopback,")
		return []byte(rules + "lookups: [{name: access, file: access}]\n" +
			"transports: [{name: isp, smtp: {auth: {hosts: [isp.example], user: relay, password_file: isp.password}}}]\n")
	}}
	c := startPreparedCluster(t, o, func(t *testing.T, dir string) {
		for _, name := range []string{"n1", "n2", "n3"} {
			writeSecret(t, filepath.Join(dir, name, "access"), "one.example REJECT\n")
			writeSecret(t, filepath.Join(dir, name, "isp.password"), "old\n")
		}
	})
	n, other := editedNode{c.Nodes[0], t}, editedNode{c.Nodes[1], t}
	for _, stage := range []string{"before the first version", "with a version"} {
		writeSecret(t, n.path("access"), "two.example REJECT\n")
		n.expectUnapplied("access")
		mustFail(t, 1, "quorumta apply", n.args("reload --force")...)
		if !n.rejects("one.example") || n.rejects("two.example") {
			t.Fatalf("%s: the edited table is in effect", stage)
		}
		must(t, n.args("apply --discard")...)
		replaceIn(t, n.Config, "message: 50MB", "message: 40MB")
		n.expectUnapplied("quorumta.yaml")
		mustFail(t, 1, "managed by pushes", n.args("reload --force")...)
		must(t, n.args("apply --discard")...)
		n.awaitMetric(`quorumta_config_unapplied.* 1`, false)
		must(t, n.args("apply")...)
	}
	checkTableJob(t, n, other)

	replaceIn(t, n.Config, "verdict: lookups.access.find(sender)", "if: 'sender.domain == \"edit.example\"', do: reject")
	n.restart()
	n.expectUnapplied("quorumta.yaml")
	if n.rejects("edit.example") {
		t.Error("a restart has loaded the edited settings")
	}
	must(t, n.args("apply --discard")...)

	c.Nodes[1].Kill()
	c.Nodes[2].Kill()
	writeSecret(t, n.path("access"), "repair.example REJECT\n")
	mustFail(t, 1, "comment out cluster.managed_by", n.args("reload")...)
	replaceIn(t, n.Config, "  managed_by:", "  #managed_by:")
	must(t, n.args("reload")...)
	if err := errors.Join(other.Start(), other.WaitReady(t.Context())); err != nil {
		t.Fatal(err)
	}
	waitFor(t, "the repair to be in effect", func(context.Context) bool { return n.rejects("repair.example") })
	replaceIn(t, n.Config, "  #managed_by:", "  managed_by:")
	eventually(t, n.Node, "apply")
	if !other.rejects("repair.example") || status(t, n.Config).Nodes[0].Configuration.ManagedBy != "push" {
		t.Error("the repair has not reached the other node, or the repaired one still loads its edits")
	}
}

// checkTableJob applies a table on n while its settings have edits.
func checkTableJob(t *testing.T, n, other editedNode) {
	writeSecret(t, n.path("later"), "key value\n")
	replaceIn(t, n.Config, "lookups: [", "lookups: [{name: later, file: later}, ")
	n.prints("test lookup later key", "value")
	must(t, n.args("check")...)

	job, err := os.Create(n.path("access"))
	if err == nil {
		_, err = job.WriteString("two.example REJECT\n")
	}
	mustFail(t, 1, "still being written", n.args("apply access")...)
	if err := errors.Join(err, job.Close()); err != nil {
		t.Fatal(err)
	}
	must(t, n.args("apply access")...)
	replaceIn(t, n.Config, "lookups: [", "lookups: [[")
	writeSecret(t, n.path("access"), "three.example REJECT\n")
	must(t, n.args("apply access")...)
	if !n.rejects("three.example") || !other.rejects("three.example") {
		t.Error("the update is not in effect")
	}
	if strings.Contains(other.read("quorumta.yaml"), "later") || !strings.Contains(n.read("quorumta.yaml"), "[[{name: later") {
		t.Error("the update has distributed or replaced the edited settings")
	}
	writeSecret(t, n.path("isp.password"), "new\n")
	mustFail(t, 1, "wrong server", n.args("apply isp.password")...)
	other.prints("cluster config rollback", "undid configuration", "file access")
	if !n.rejects("two.example") {
		t.Error("the rollback has not undone the latest update")
	}
	must(t, n.args("apply --discard")...)
}
