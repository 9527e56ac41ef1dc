package e2e

import (
	"context"
	"encoding/json"
	"errors"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"quorumta/admin/api"
	"quorumta/bench/harness"
	"quorumta/cmd/quorumta/cli"
	"quorumta/queue/totals"
	"quorumta/smtp/smtptest"
)

// recipientsFrom counts the recipients that have a message from a sender. A duplicate counts once.
func recipientsFrom(hop *smtptest.NextHop, sender string) int64 {
	distinct := map[string]bool{}
	for _, m := range hop.Messages() {
		for _, to := range m.To {
			if m.From == sender {
				distinct[to+m.Content] = true
			}
		}
	}
	return int64(len(distinct))
}

// startReportedCluster starts three nodes, and gives the application shop two delivered recipients and a failed one.
func startReportedCluster(t *testing.T) (*harness.Cluster, *smtptest.NextHop) {
	t.Helper()
	hop := &smtptest.NextHop{OnRcpt: smtptest.RejectPrefix("unknown@", "550 5.1.1 User unknown")}
	c := startCluster(t, harness.ClusterOptions{Nodes: 3, Smarthost: hop.Start(t), Edit: func(node string, config []byte) []byte {
		rule := "\n  rcpt:\n    - {name: shop, if: sender.domain == \"shop.example\", application: shop}\n#"
		return quickRetry(node, []byte(replaceOnce(t, string(config), "\n  rcpt:", rule)))
	}})
	awaitNewestFormat(t, c)
	submitTo(t, c.Nodes[0], "a@shop.example", "Subject: order\r\n\r\nx", "ann@x.example", "bob@x.example", "unknown@x.example")
	waitEmpty(t, c)
	return c, hop
}

// exitsWith reports whether err is that of a command which exited with the status.
func exitsWith(err error, status int) bool {
	exit, ok := errors.AsType[*exec.ExitError](err)
	return ok && exit.ExitCode() == status
}

// reportedTotals returns a node's totals by application once all leaders answer, and why they are incomplete. It
// includes the month of an hour ago, in case a month ends during the test.
func reportedTotals(t *testing.T, n *harness.Node) (map[string]totals.Counts, string) {
	t.Helper()
	now := time.Now().UTC()
	sums := map[string]totals.Counts{}
	var missing []string
	for _, month := range slices.Compact([]string{now.Add(-time.Hour).Format(api.MonthLayout), now.Format(api.MonthLayout)}) {
		var report api.MonthlyReport
		var err error
		waitFor(t, "a report from all leaders", func(ctx context.Context) bool {
			report = api.MonthlyReport{}
			var out []byte
			out, err = n.Command(ctx, "report", "--json", "--month", month)
			return json.Unmarshal(out, &report) == nil && len(report.Stale) == 0
		})
		if failed := exitsWith(err, cli.ExitFailed); failed != (len(report.Missing) > 0) || failed != (err != nil) {
			t.Errorf("the report lacks %q, and the command returned %v", report.Missing, err)
		}
		for _, row := range report.Applications {
			sums[row.Application] = sums[row.Application].Plus(row.Counts)
		}
		missing = append(missing, report.Missing...)
	}
	return sums, strings.Join(missing, "\n")
}

func TestReportMatchesTheNextHopAcrossAFailover(t *testing.T) {
	t.Parallel()
	c, hop := startReportedCluster(t)
	shop := regexp.MustCompile(`(?m)^shop +1 +3 +\d+ +0 +2 +0 +1 +0 +0 +\d+-\d+m?s$`)
	waitFor(t, "top to count the bounce apart from the application's mail", func(ctx context.Context) bool {
		out, err := c.Nodes[0].Command(ctx, "top", "--by", "application")
		return err == nil && shop.Match(out) && strings.Contains(string(out), "system:relay")
	})
	acknowledged := int64(len(killUnderLoad(t, c, 1)))
	waitEmpty(t, c)
	arrived := recipientsFrom(hop, "me@us.example")
	if arrived < acknowledged {
		t.Fatalf("%d messages have arrived, want at least %d", arrived, acknowledged)
	}
	for _, n := range c.Nodes {
		got, missing := reportedTotals(t, n)
		for name, want := range map[string][3]int64{
			"client:127.0.0.1": {arrived, arrived, 0}, "shop": {3, recipientsFrom(hop, "a@shop.example"), 1}, "system:relay": {1, recipientsFrom(hop, ""), 0},
		} {
			if r := got[name]; [3]int64{r.Accepted, r.Delivered, r.Failed} != want || r.Within1h != r.Delivered || missing != "" {
				t.Errorf("%s reports %+v for %s (%s), want accepted, delivered and failed to be %v", n.Name, r, name, missing, want)
			}
		}
	}
	config := c.Nodes[0].Config
	checkReplicasEqual(t, "--config", config)
	mustFail(t, 2, "is not a month", "report", "--month", "May", "--config", config)
	mustFail(t, 2, "must not be empty", "report", "--app", "", "--config", config)

	c.Nodes[1].Kill()
	c.Nodes[2].Kill()
	for _, format := range []string{"--daily", "--csv", "--json"} {
		waitFor(t, "report "+format+" to mention the lost quorum", func(ctx context.Context) bool {
			out, err := c.Nodes[0].Command(ctx, "report", format)
			return exitsWith(err, cli.ExitNoQuorum) && strings.Contains(string(out), "no reachable leader")
		})
	}
}

func TestReportSurvivesABackupAndRestore(t *testing.T) {
	t.Parallel()
	c, hop := startReportedCluster(t)
	for _, n := range c.Nodes {
		submitTo(t, n, "a@shop.example", "Subject: more\r\n\r\nx", "ann@x.example")
	}
	waitEmpty(t, c)
	before, _ := reportedTotals(t, c.Nodes[0])
	backup := filepath.Join(t.TempDir(), "backup")
	eventually(t, c.Nodes[0], "cluster", "backup", backup)
	for _, n := range c.Nodes {
		n.Kill()
	}
	check := func(n *harness.Node) {
		t.Helper()
		got, missing := reportedTotals(t, n)
		if got["shop"] != before["shop"] || got["shop"].Delivered != recipientsFrom(hop, "a@shop.example") || got["system:relay"].Delivered != 1 {
			t.Errorf("totals = %+v, want %+v", got, before)
		}
		if !strings.Contains(missing, "restored or recovered") || strings.Contains(missing, "not counted") {
			t.Errorf("the report is incomplete because %q, want only the restore", missing)
		}
	}
	_, restored := newClusterWithOpenHop(t, binary, 1)
	n := restored.Nodes[0]
	must(t, "cluster", "restore", backup, "--config", n.Config)
	startAndAwaitReady(t, n)
	check(n)

	n.Kill()
	must(t, "recover", "--config", n.Config, "--i-know-what-may-be-lost", "--deliver")
	startAndAwaitReady(t, n)
	check(n)
}
