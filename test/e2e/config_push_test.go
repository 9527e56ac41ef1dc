package e2e

import (
	"bytes"
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"quorumta/admin/api"
	"quorumta/bench/harness"
	"quorumta/bench/load"
)

// changedConfig writes a copy of a node's configuration with one replacement, and returns its path.
func changedConfig(t *testing.T, config, old, new string) string {
	t.Helper()
	text, err := os.ReadFile(config)
	path := filepath.Join(t.TempDir(), "new.yaml")
	if err == nil {
		err = os.WriteFile(path, []byte(replaceOnce(t, string(text), old, new)), 0o600)
	}
	if err != nil {
		t.Fatal(err)
	}
	return path
}

// status returns the cluster status as reported by the node with this configuration.
func status(t *testing.T, config string) (s api.Status) {
	t.Helper()
	decode(t, must(t, "cluster", "status", "--json", "--config", config), &s)
	return s
}

// nodesOnLatestConfig returns the names of the nodes that run the latest configuration, each followed by a
// space.
func nodesOnLatestConfig(s api.Status) (names string) {
	for _, n := range s.Nodes {
		if c := n.Configuration; c != nil && len(s.Configurations) > 0 && c.Digest == s.Configurations[len(s.Configurations)-1].Digest {
			names += n.Name + " "
		}
	}
	return names
}

// Certificates are renewed and a configuration is pushed while mail flows, and no client is rejected. An
// invalid configuration is rejected, a node that was down applies the push when it returns, and a locally
// edited file is reported.
func TestConfigurationIsPushedUnderLoad(t *testing.T) {
	t.Parallel()
	tr := startTrial(t, harness.TrialOptions{Nodes: 3})
	first, last := tr.Cluster.Nodes[0], tr.Cluster.Nodes[2]
	l, err := tr.NewLoad(load.Options{Sessions: 10, Duration: time.Minute, Rate: 80})
	if err != nil {
		t.Fatal(err)
	}
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	loaded := make(chan load.Report, 1)
	go func() { loaded <- l.Run(ctx) }()
	flows := func() {
		before := l.Report().Acknowledged
		waitFor(t, "load to flow", func(context.Context) bool { return l.Report().Acknowledged > before+100 })
	}
	flows()
	must(t, "cluster", "certificate", "renew", "--config", first.Config)
	secret := "dsn: {warn_after: [5h]}\nlookups: [{name: people, sql: {driver: postgres, dsn: 'postgres://relay:open-sesame@127.0.0.1:1/x', query: 'select 1 where $1 = $1'}}]"
	pushed := changedConfig(t, first.Config, "dsn: {warn_after: [4h], return: headers, max_body: 50KB, double_bounce: alert}", secret)
	must(t, "cluster", "config", "push", pushed, "--config", first.Config)
	flows()
	if s := status(t, first.Config); nodesOnLatestConfig(s) != "n1 n2 n3 " {
		t.Errorf("the new configuration runs on %s, want all nodes", nodesOnLatestConfig(s))
	}
	mustFail(t, 1, "new.yaml:", "cluster", "config", "push", changedConfig(t, first.Config, "warn_after: [5h]", "warn_after: [5x]"), "--config", first.Config)
	flows()
	stop()
	if report := <-loaded; report.Transient+report.Permanent+report.Unknown > 0 {
		t.Errorf("%d deferred, %d rejected, %d unknown, want none: %v", report.Transient, report.Permanent, report.Unknown, report.Rejections)
	}
	for _, displayed := range []string{must(t, "cluster", "config", "show", "--config", first.Config), logTails(filepath.Dir(filepath.Dir(first.Config)))} {
		if strings.Contains(displayed, "open-sesame") {
			t.Error("a password appears in config show or in the logs")
		}
	}
	bounded, cancel := context.WithTimeout(t.Context(), waitTimeout)
	defer cancel()
	if err := last.Stop(bounded); err != nil {
		t.Fatal(err)
	}
	must(t, "cluster", "config", "push", changedConfig(t, first.Config, "warn_after: [5h]", "warn_after: [6h]"), "--config", first.Config)
	if err := errors.Join(last.Start(), last.WaitReady(bounded)); err != nil {
		t.Fatal(err)
	}
	waitFor(t, "the restarted node to apply the configuration", func(context.Context) bool {
		return nodesOnLatestConfig(status(t, first.Config)) == "n1 n2 n3 "
	})
	checkLocalEditIsReported(t, tr.Cluster.Nodes[1].Config, first.Config)
	must(t, "cluster", "config", "rollback", "--config", first.Config)
	text, err := os.ReadFile(last.Config)
	if err != nil || !bytes.Contains(text, []byte("warn_after: [5h]")) || nodesOnLatestConfig(status(t, first.Config)) != "n1 n2 n3 " {
		t.Errorf("after the rollback, want the previous configuration on all nodes (read error %v):\n%s", err, text)
	}
}

// checkLocalEditIsReported edits a node's file and verifies that another node reports the change.
func checkLocalEditIsReported(t *testing.T, file, other string) {
	t.Helper()
	text, err := os.ReadFile(file)
	if err == nil {
		err = os.WriteFile(file, []byte(replaceOnce(t, string(text), "warn_after: [6h]", "warn_after: [7h]")), 0o600)
	}
	if err != nil {
		t.Fatal(err)
	}
	if out := must(t, "cluster", "status", "--config", other); !strings.Contains(out, "n2: its configuration file has changed but has not been reloaded") {
		t.Errorf("cluster status does not report the edited file: %s", out)
	}
	for _, n := range status(t, other).Nodes {
		if n.Name == "n2" && (n.Configuration == nil || !n.Configuration.ReloadPending) {
			t.Errorf("configuration of n2 = %+v, want Unread", n.Configuration)
		}
	}
}
