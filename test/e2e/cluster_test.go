package e2e

import (
	"context"
	"fmt"
	"net/smtp"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"quorumta/internal/testenv"

	"quorumta/bench/harness"
	"quorumta/bench/load"
	"quorumta/bench/sink"
)

// startTrial runs a cluster of real processes that relays to a sink until the test ends.
func startTrial(t *testing.T, o harness.TrialOptions) *harness.Trial {
	t.Helper()
	return startTrialWith(t, binary, o)
}

// startTrialWith is like startTrial, but uses the given binary.
func startTrialWith(t *testing.T, program string, o harness.TrialOptions) *harness.Trial {
	t.Helper()
	testenv.SkipIfShort(t, "starts nodes")
	o.Binary = program
	if o.Dir == "" {
		o.Dir = filepath.Join(t.TempDir(), "cluster")
	}
	ctx, cancel := context.WithTimeout(t.Context(), waitTimeout)
	defer cancel()
	tr, err := harness.StartTrial(ctx, o)
	if err != nil {
		t.Fatal(err, logTails(o.Dir))
	}
	t.Cleanup(func() {
		tr.Close()
		if t.Failed() {
			t.Log(logTails(o.Dir))
		}
	})
	return tr
}

// newCluster writes the configuration of a cluster that the caller starts. Under -short it skips the test.
func newCluster(t *testing.T, o harness.ClusterOptions) (*harness.Cluster, error) {
	t.Helper()
	testenv.SkipIfShort(t, "starts nodes")
	return harness.NewCluster(t.Context(), o)
}

// startCluster runs a cluster of real processes until the test ends.
func startCluster(t *testing.T, o harness.ClusterOptions) *harness.Cluster {
	t.Helper()
	return startPreparedCluster(t, o, func(*testing.T, string) {})
}

// startPreparedCluster is like startCluster, but calls prepare with the cluster's directory before the first
// start.
func startPreparedCluster(t *testing.T, o harness.ClusterOptions, prepare func(*testing.T, string)) *harness.Cluster {
	t.Helper()
	o.Binary, o.Dir = binary, filepath.Join(t.TempDir(), "cluster")
	c, err := newCluster(t, o)
	if err != nil {
		t.Fatal(err)
	}
	prepare(t, o.Dir)
	t.Cleanup(func() {
		c.Close()
		if t.Failed() {
			t.Log(logTails(o.Dir))
		}
	})
	if err := c.Start(t.Context()); err != nil {
		t.Fatal(err)
	}
	return c
}

// logTails returns the end of each node's log.
func logTails(dir string) string {
	var out strings.Builder
	names, _ := filepath.Glob(filepath.Join(dir, "*", "log.txt"))
	for _, name := range names {
		text, _ := os.ReadFile(name)
		if len(text) > 4000 {
			text = text[len(text)-4000:]
		}
		fmt.Fprintf(&out, "\n%s:\n%s", filepath.Base(filepath.Dir(name)), text)
	}
	return out.String()
}

// awaitVerdict waits for the queue to empty and returns the comparison of accepted and delivered mail.
func awaitVerdict(t *testing.T, tr *harness.Trial) harness.Verdict {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), waitTimeout)
	defer cancel()
	if err := tr.WaitEmpty(ctx); err != nil {
		t.Fatal(err)
	}
	v, err := tr.Judge(ctx)
	if err != nil {
		t.Fatal(err)
	}
	return v
}

// assignLeaders makes the first node the leader of shard 1, the second of shard 2, and so on. A node that has
// just started may not lead yet, so the command is repeated.
func assignLeaders(t *testing.T, leaders ...*harness.Node) {
	t.Helper()
	for i, n := range leaders {
		shard := fmt.Sprint(i + 1)
		waitFor(t, n.Name+" to lead shard "+shard, func(ctx context.Context) bool {
			_, err := n.Command(ctx, "cluster", "transfer", shard, n.Name)
			return err == nil
		})
	}
}

// awaitReplication waits until every node has applied all entries that are committed now.
func awaitReplication(t *testing.T, c *harness.Cluster) {
	t.Helper()
	committed := map[int]uint64{}
	for _, n := range c.Nodes {
		var s harness.ClusterStatus
		waitFor(t, "the status of "+n.Name, func(ctx context.Context) bool { return n.Query(ctx, &s, "cluster", "status") == nil })
		for _, shard := range s.Shards {
			committed[shard.ID] = max(committed[shard.ID], shard.Commit)
		}
	}
	behind := func(shard harness.ShardStatus) bool { return shard.Applied < committed[shard.ID] }
	for _, n := range c.Nodes {
		waitFor(t, n.Name+" to apply the committed entries", func(ctx context.Context) bool {
			var s harness.ClusterStatus
			return n.Query(ctx, &s, "cluster", "status") == nil && !slices.ContainsFunc(s.Shards, behind)
		})
	}
}

func TestKillNineLosesNothing(t *testing.T) {
	t.Parallel()
	tr := startTrial(t, harness.TrialOptions{Nodes: 3})
	loaded := make(chan load.Report, 1)
	l, err := tr.NewLoad(load.Options{Sessions: 20, Duration: 6 * time.Second, PerConnection: 20})
	if err != nil {
		t.Fatal(err)
	}
	go func() { loaded <- l.Run(t.Context()) }()
	waitFor(t, "load to flow", func(context.Context) bool { return l.Report().Acknowledged > 500 })
	victim, err := tr.BusiestNode(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	victim.Kill()
	report := <-loaded
	for _, target := range report.Targets {
		if target.Address != victim.SMTP && target.Refused > 0 {
			t.Errorf("a surviving node refused %d messages, want 0: %v", target.Refused, report.Rejections)
		}
	}
	v := awaitVerdict(t, tr)
	if !v.OK() || v.Acknowledged < 500 {
		var table strings.Builder
		_ = v.Print(&table)
		t.Errorf("verdict after kill -9, want no loss of at least 500 messages:\n%s", table.String())
	}
}

func TestVerdictFailsWhenMailIsLost(t *testing.T) {
	t.Parallel()
	tr := startTrial(t, harness.TrialOptions{Nodes: 1, Sink: sink.Mode{DropEvery: 50}})
	if _, err := tr.Load(t.Context(), load.Options{Sessions: 5, Count: 100}); err != nil {
		t.Fatal(err)
	}
	if v := awaitVerdict(t, tr); v.OK() || v.Lost == 0 {
		t.Errorf("verdict = %+v, want lost mail detected", v)
	}
}

func TestKillingAllNodesLosesNothing(t *testing.T) {
	t.Parallel()
	tr := startTrial(t, harness.TrialOptions{Nodes: 3, Sink: sink.Mode{Action: sink.Defer, Percent: 50}, Edit: quickRetry})
	if _, err := tr.Load(t.Context(), load.Options{Sessions: 20, Count: 1000}); err != nil {
		t.Fatal(err)
	}
	tr.Cluster.Kill()
	if err := tr.Sink.SetMode(sink.Mode{}); err != nil {
		t.Fatal(err)
	}
	if err := tr.Cluster.Start(t.Context()); err != nil {
		t.Fatal(err)
	}
	if v := awaitVerdict(t, tr); !v.OK() || v.Acknowledged != 1000 {
		t.Errorf("verdict after restarting all nodes = %+v, want 1000 messages and no loss", v)
	}
}

// replaceOnce replaces the first occurrence of old in a configuration, and fails the test if there is none.
func replaceOnce(t *testing.T, text, old, new string) string {
	t.Helper()
	if !strings.Contains(text, old) {
		t.Fatalf("the configuration has no %q", old)
	}
	return strings.Replace(text, old, new, 1)
}

// quickRetry edits a configuration to retry deferred mail after one second.
func quickRetry(_ string, config []byte) []byte {
	return []byte(strings.Replace(string(config), "F 2h 15m", "F 2h 1s", 1))
}

// withoutOutageWait edits a configuration so that clients are refused at once during an outage.
func withoutOutageWait(_ string, config []byte) []byte {
	return append(config, "outage_wait: 0s\n"...)
}

func TestLostQuorumDefersMail(t *testing.T) {
	t.Parallel()
	tr := startTrial(t, harness.TrialOptions{Nodes: 3, Edit: withoutOutageWait})
	survivor := tr.Cluster.Nodes[0]
	c, err := smtp.Dial(survivor.SMTP)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = c.Close() }()
	w := beginData(t, c)
	other, err := smtp.Dial(survivor.SMTP) // later connections get 421
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = other.Close() }()
	for _, n := range tr.Cluster.Nodes[1:] {
		n.Kill()
	}
	killed := time.Now()
	waitFor(t, "MAIL to be refused", func(context.Context) bool {
		err := other.Mail("a@b.example")
		return other.Reset() == nil && err != nil && strings.HasPrefix(err.Error(), "451")
	})
	if _, err := fmt.Fprint(w, "X-Bench-ID: late-1\r\nSubject: late\r\n\r\nlate\r\n"); err != nil {
		t.Fatal(err)
	}
	// The guarantee applies to a message that ends two seconds after quorum is lost.
	waitFor(t, "two seconds to pass", func(context.Context) bool { return time.Since(killed) >= 2*time.Second })
	before := time.Now()
	err = w.Close()
	if err == nil || !strings.HasPrefix(err.Error(), "451") {
		t.Errorf("end of DATA without quorum = %v, want 451", err)
	}
	if elapsed := time.Since(before); elapsed > 20*time.Second { // the queue's tests check the 2 s limit in virtual time; submit_wait is 30 s
		t.Errorf("the 451 reply took %v, want at most 20s", elapsed)
	}
	if err := tr.Cluster.Nodes[1].Start(); err != nil {
		t.Fatal(err)
	}
	checkNeverDelivered(t, tr, "late-1")
}

func TestMessageDeferredWithoutQuorumIsNeverDelivered(t *testing.T) {
	t.Parallel()
	tr := startTrial(t, harness.TrialOptions{Nodes: 3, Edit: func(_ string, config []byte) []byte {
		return append(config, "submit_wait: 3s\n"...)
	}})
	survivor := tr.Cluster.Nodes[0]
	c, err := smtp.Dial(survivor.SMTP)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = c.Close() }()
	w := beginData(t, c)
	if _, err := fmt.Fprint(w, "X-Bench-ID: proposed-1\r\nSubject: proposed\r\n\r\nx\r\n"); err != nil {
		t.Fatal(err)
	}
	for _, n := range tr.Cluster.Nodes[1:] {
		if err := n.Signal(syscall.SIGSTOP); err != nil {
			t.Fatal(err)
		}
	}
	for _, n := range tr.Cluster.Nodes[1:] {
		waitFor(t, n.Name+" to stand still", func(context.Context) bool { return isStopped(n.PID()) })
	}
	// The leader cannot know yet that its followers have stopped, so it proposes this message.
	before := time.Now()
	err = w.Close()
	if err == nil || !strings.HasPrefix(err.Error(), "451") {
		t.Errorf("end of DATA for an uncommitted message = %v, want 451", err)
	}
	if elapsed := time.Since(before); elapsed > 28*time.Second { // on an idle machine, submit_wait plus 5 s
		t.Errorf("the 451 reply took %v, want at most 28s", elapsed)
	}
	for _, n := range tr.Cluster.Nodes[1:] {
		if err := n.Signal(syscall.SIGCONT); err != nil {
			t.Fatal(err)
		}
	}
	checkNeverDelivered(t, tr, "proposed-1")
}

// isStopped reports whether every thread of the process has stopped, which happens some time after SIGSTOP is
// sent.
func isStopped(pid int) bool {
	threads, err := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/stat", pid))
	for _, path := range threads {
		text, err := os.ReadFile(path)
		if err != nil || !strings.Contains(string(text), ") T ") {
			return false
		}
	}
	return err == nil && len(threads) > 0
}

// checkNeverDelivered waits until mail flows again, and fails the test if the message that got a 451 reply was
// delivered.
func checkNeverDelivered(t *testing.T, tr *harness.Trial, refused string) {
	t.Helper()
	waitFor(t, "mail to flow again", func(context.Context) bool {
		return testSubmit(tr.Cluster.Nodes[0].SMTP, "a@b.example", "after@sink.example", "X-Bench-ID: after-1\r\n\r\nx\r\n") == nil
	})
	waitFor(t, "the new message to arrive", func(context.Context) bool { return tr.Sink.Stats().Messages > 0 })
	awaitVerdict(t, tr)
	err := tr.Sink.Each(func(s sink.Arrival) error {
		if s.ID == refused {
			return fmt.Errorf("%s got 451 and has arrived", refused)
		}
		return nil
	})
	if err != nil {
		t.Error(err)
	}
}

// testSubmit sends one message without TLS.
func testSubmit(address, from, to, text string) error {
	c, err := smtp.Dial(address)
	if err != nil {
		return err
	}
	defer func() { _ = c.Close() }()
	if err := c.Mail(from); err != nil {
		return err
	}
	if err := c.Rcpt(to); err != nil {
		return err
	}
	w, err := c.Data()
	if err != nil {
		return err
	}
	if _, err := fmt.Fprint(w, text); err != nil {
		return err
	}
	return w.Close()
}

// beginData sends MAIL, RCPT and DATA, and returns the writer for the content.
func beginData(t *testing.T, c *smtp.Client) interface {
	Write([]byte) (int, error)
	Close() error
} {
	t.Helper()
	if err := c.Mail("a@b.example"); err != nil {
		t.Fatal(err)
	}
	if err := c.Rcpt("late@sink.example"); err != nil {
		t.Fatal(err)
	}
	w, err := c.Data()
	if err != nil {
		t.Fatal(err)
	}
	return w
}

func TestDrainRefusesNothing(t *testing.T) {
	t.Parallel()
	tr := startTrial(t, harness.TrialOptions{Nodes: 3, Edit: func(_ string, config []byte) []byte {
		return append(config, "drain_grace: 1s\n"...)
	}})
	loaded := make(chan load.Report, 1)
	l, err := tr.NewLoad(load.Options{Sessions: 10, Duration: 8 * time.Second, Rate: 200})
	if err != nil {
		t.Fatal(err)
	}
	go func() { loaded <- l.Run(t.Context()) }()
	waitFor(t, "load to flow", func(context.Context) bool { return l.Report().Acknowledged > 100 })
	ctx, cancel := context.WithTimeout(t.Context(), waitTimeout)
	defer cancel()
	if err := tr.Cluster.Nodes[1].Stop(ctx); err != nil {
		t.Errorf("Stop() = %v, want a clean exit on SIGTERM", err)
	}
	report := <-loaded
	if report.Transient+report.Permanent+report.Unknown > 0 {
		t.Errorf("while draining: %d deferred, %d rejected, %d unknown, want none: %v", report.Transient, report.Permanent, report.Unknown, report.Rejections)
	}
	if v := awaitVerdict(t, tr); !v.OK() || v.Duplicates > 0 {
		t.Errorf("verdict after draining = %+v, want no loss or duplicates", v)
	}
}

func TestPausedLeaderSendsNoDuplicate(t *testing.T) {
	t.Parallel()
	tr := startTrial(t, harness.TrialOptions{Nodes: 3})
	loaded := make(chan load.Report, 1)
	l, err := tr.NewLoad(load.Options{Sessions: 10, Duration: 12 * time.Second, Rate: 100, DotTimeout: 40 * time.Second})
	if err != nil {
		t.Fatal(err)
	}
	go func() { loaded <- l.Run(t.Context()) }()
	waitFor(t, "load to flow", func(context.Context) bool { return l.Report().Acknowledged > 100 })
	victim, err := tr.BusiestNode(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	if err := victim.Signal(syscall.SIGSTOP); err != nil {
		t.Fatal(err)
	}
	waitFor(t, "another leader", func(ctx context.Context) bool {
		for _, n := range tr.Cluster.Nodes {
			var s harness.ClusterStatus
			if n == victim || n.Query(ctx, &s, "cluster", "status") != nil {
				continue
			}
			for _, shard := range s.Shards {
				if shard.Leader == "" || shard.Leader == victim.Name {
					return false
				}
			}
			return true
		}
		return false
	})
	if err := victim.Signal(syscall.SIGCONT); err != nil {
		t.Fatal(err)
	}
	<-loaded
	if v := awaitVerdict(t, tr); !v.OK() {
		t.Errorf("verdict after SIGSTOP and SIGCONT = %+v, want OK", v)
	}
}

func TestPostfixAsClientAndAsNextHop(t *testing.T) {
	t.Parallel()
	hop := startPostfix(t, "hop.test", "sink.example", "", "none")
	c := startCluster(t, harness.ClusterOptions{Nodes: 3, Smarthost: hop.address})
	// With "may", Postfix uses our STARTTLS.
	client := startPostfix(t, "client.test", "none.example", c.Nodes[0].SMTP, "may")
	waitFor(t, "the cluster to take mail", func(context.Context) bool {
		return testSubmit(c.Nodes[0].SMTP, "a@client.example", "first@sink.example", "Subject: first\r\n\r\nx\r\n") == nil
	})
	client.send(t, "a@client.example", "b@sink.example", "Subject: through\n\n.leading dot\nhello\n")
	var message string
	waitFor(t, "the message to arrive", func(context.Context) bool {
		for _, m := range hop.received(t) {
			if strings.Contains(m, "Subject: through") {
				message = m
			}
		}
		return message != ""
	})
	if !strings.Contains(message, "\n.leading dot\nhello\n") {
		t.Errorf("the content was changed:\n%s", message)
	}
	received := regexp.MustCompile(`(?s)Received: from client\.test \([^)]*\[127\.0\.0\.1\]\)\s+by n1\.localdomain.* with ESMTPS.* id [0-9a-z]{20}`)
	if !received.MatchString(message) {
		t.Errorf("our Received header is missing in\n%s", message)
	}
}

func TestSenderGetsDSNWhenNextHopRejects(t *testing.T) {
	t.Parallel()
	tr := startTrial(t, harness.TrialOptions{Nodes: 1, Sink: sink.Mode{Action: sink.Reject, Stage: sink.AtRcpt}})
	// The sink also rejects the DSN for client.example, and then the double bounce to the postmaster, which
	// ends the chain.
	if err := testSubmit(tr.Cluster.Nodes[0].SMTP, "a@client.example", "b@sink.example", "Subject: x\r\n\r\nx\r\n"); err != nil {
		t.Fatal(err)
	}
	awaitVerdict(t, tr)
	events, err := tr.Cluster.Events(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	if n := strings.Count(string(events), `"event":"accepted"`); n != 3 {
		t.Errorf("%d messages were accepted, want 3: the original, its DSN and a double bounce:\n%s", n, events)
	}
	if n := strings.Count(string(events), `"event":"failed"`); n != 3 {
		t.Errorf("%d failed, want all three:\n%s", n, events)
	}
}

func TestMalformedCommandLines(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		args   []string
		status int
		want   string
	}{
		{[]string{"init"}, 2, "--dir"},
		{[]string{"init", "--dir", "x", "--nodes", "4"}, 2, "odd"},
		{[]string{"serve", "--config", "/nonexistent"}, 2, "/nonexistent"},
		{[]string{"queue", "show", "nonsense", "--config", "/nonexistent"}, 2, ""},
		{[]string{"frobnicate"}, 2, "frobnicate"},
	} {
		out, err := exec.Command(binary, c.args...).CombinedOutput()
		var exit *exec.ExitError
		status := 0
		if e, ok := err.(*exec.ExitError); ok {
			exit = e
			status = exit.ExitCode()
		}
		if status != c.status || !strings.Contains(string(out), c.want) {
			t.Errorf("%v: status %d, want %d with %q: %s", c.args, status, c.status, c.want, out)
		}
	}
}

// A command fails if its node is unreachable.
func TestStatusFailsForUnreachableNode(t *testing.T) {
	t.Parallel()
	address := testenv.ReserveAddress(t).String()
	out, err := exec.Command(binary, "cluster", "status", "--admin", address, "--credentials", t.TempDir()).CombinedOutput()
	if err == nil {
		t.Errorf("cluster status for an unreachable node succeeded, want an error: %s", out)
	}
}
