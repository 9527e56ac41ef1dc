package e2e

import (
	"bytes"
	"context"
	"crypto/sha256"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"quorumta/bench/harness"
	"quorumta/bench/load"
	"quorumta/bench/sink"
	"quorumta/config"
	"quorumta/mail"
	"quorumta/node/recovery"
	"quorumta/node/setup"
	"quorumta/queue/unconfirmed"
)

// startWithDeferredMail starts a cluster whose next hop defers everything, and queues count messages.
func startWithDeferredMail(t *testing.T, count int) *harness.Trial {
	t.Helper()
	return startEditedWithDeferredMail(t, count, nil)
}

// startEditedWithDeferredMail is like startWithDeferredMail. edit, unless nil, changes each node's configuration.
func startEditedWithDeferredMail(t *testing.T, count int, edit func(node string, config []byte) []byte) *harness.Trial {
	t.Helper()
	tr := startTrial(t, harness.TrialOptions{Nodes: 3, Sink: sink.Mode{Action: sink.Defer}, Edit: edit})
	if _, err := tr.Load(t.Context(), load.Options{Sessions: 10, Count: int64(count)}); err != nil {
		t.Fatal(err)
	}
	awaitDeferredCount(t, tr, count)
	return tr
}

// awaitDeferredCount waits until exactly count messages are deferred.
func awaitDeferredCount(t *testing.T, tr *harness.Trial, count int) {
	t.Helper()
	waitFor(t, "every message to have been tried", func(ctx context.Context) bool {
		var c harness.QueueCount
		return tr.Cluster.Query(ctx, &c, "queue", "count") == nil && c.Deferred == count
	})
}

// restoredCounts is the part of "queue count --json" that concerns restored mail.
type restoredCounts struct {
	Total    int `json:"total"`
	Held     int `json:"held"`
	Restored int `json:"restored"`
}

// awaitRestored waits until the cluster has exactly count messages, all paused because they were restored.
func awaitRestored(t *testing.T, config string, count int) {
	t.Helper()
	waitFor(t, "the restored messages to be counted", func(context.Context) bool {
		out, _, status := command(t, "queue", "count", "--config", config, "--json")
		if status != 0 || strings.Contains(out, "stale") {
			return false
		}
		var c restoredCounts
		decode(t, out, &c)
		return c == restoredCounts{Total: count, Held: count, Restored: count}
	})
}

// awaitArrivals waits until the sink has count messages, and fails the test if it has more.
func awaitArrivals(t *testing.T, s *sink.Sink, count int) {
	t.Helper()
	waitFor(t, "everything to arrive", func(context.Context) bool { return s.Stats().Messages >= int64(count) })
	if got := s.Stats().Messages; got != int64(count) {
		t.Errorf("%d messages arrived, want %d", got, count)
	}
}

func TestBackupIsRestoredAndWaits(t *testing.T) {
	t.Parallel()
	const count = 200
	withoutEarlyRetries := func(_ string, config []byte) []byte {
		return append(config, "known_sites: {circuit_breaker: off}\n"...)
	}
	tr := startEditedWithDeferredMail(t, count, withoutEarlyRetries)
	file := filepath.Join(t.TempDir(), "backup")
	first := tr.Cluster.Nodes[0]
	pushWarning(t, first.Config)
	mustFail(t, 2, "--rate", "cluster", "backup", file, "--rate", "fast", "--config", first.Config)
	must(t, "cluster", "backup", file, "--rate", "50MB", "--config", first.Config)
	mustFail(t, 1, "already exists", "cluster", "backup", file, "--config", first.Config)
	mustFail(t, 1, "before its first start", "cluster", "restore", file, "--config", first.Config)
	later := file + ".later"
	must(t, "cluster", "backup", later, "--config", first.Config)
	tr.Cluster.Kill()
	if output := must(t, "cluster", "inspect", file); !strings.Contains(output, "200 queued messages") || !strings.Contains(output, "configuration ") {
		t.Errorf("cluster inspect printed %s, want 200 queued messages and a configuration", output)
	}
	var deferred restoredCounts
	if decode(t, must(t, "queue", "count", "--state", "deferred", "--backup", file, "--json"), &deferred); deferred.Total != count {
		t.Errorf("deferred messages in the backup = %+v, want all of them", deferred)
	}

	dir := filepath.Join(t.TempDir(), "cluster")
	c, err := newCluster(t, harness.ClusterOptions{Binary: binary, Dir: dir, Nodes: 3, Smarthost: tr.Sink.Address()})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	text[len(text)/2] ^= 1
	damaged := filepath.Join(t.TempDir(), "damaged")
	if err := os.WriteFile(damaged, text, 0o600); err != nil {
		t.Fatal(err)
	}
	mustFail(t, 1, "damaged", "cluster", "restore", damaged, "--config", c.Nodes[0].Config)
	for i, n := range c.Nodes {
		crashAt(t, "restoring shard", func(reported func(string)) error {
			_, err := recovery.Restore(loadConfig(t, n.Config), file, recovery.RestoreOptions{Progress: reported, Check: func(string) error { return nil }})
			return err
		})
		must(t, "cluster", "restore", file, "--config", n.Config)
		interruptRestore(t, n.Config, i)
		mustFail(t, 1, "run quorumta cluster restore again", "serve", "--config", n.Config)
		mustFail(t, 1, "run quorumta cluster restore again", "recover", "--config", n.Config)
		mustFail(t, 1, "run the restore again with that backup", "cluster", "restore", later, "--config", n.Config)
		must(t, "cluster", "restore", file, "--config", n.Config)
		mustFail(t, 1, "before its first start", "cluster", "restore", file, "--config", n.Config)
	}
	if err := tr.Sink.SetMode(sink.Mode{}); err != nil {
		t.Fatal(err)
	}
	before := tr.Sink.Stats().Messages
	if err := c.Start(t.Context()); err != nil {
		t.Fatal(err, logTails(dir))
	}
	awaitRestored(t, c.Nodes[0].Config, count)
	awaitAuditActions(t, c.Nodes[0].Config, filepath.Join(t.TempDir(), "cursor"), "cluster config push", "cluster restore", "audit records lost")
	waitFor(t, "all nodes to run the pushed configuration", func(context.Context) bool {
		return nodesOnLatestConfig(status(t, c.Nodes[0].Config)) == "n1 n2 n3 "
	})
	if left, _ := filepath.Glob(filepath.Join(dir, "*", "data", "inherited.json")); len(left) > 0 {
		t.Errorf("files with keys were left behind: %v", left)
	}
	if err := testSubmit(c.Nodes[0].SMTP, "a@b.example", "c@sink.example", "X-Bench-ID: new\r\n\r\nx\r\n"); err != nil {
		t.Error(err)
	}
	awaitArrivals(t, tr.Sink, int(before)+1) // new mail is not paused
	must(t, "queue", "release", "--restored", "--config", c.Nodes[1].Config)
	must(t, "queue", "retry", "--all", "--config", c.Nodes[1].Config)
	awaitArrivals(t, tr.Sink, int(before)+1+count)
	checkReplicasEqual(t, "--deep", "--config", c.Nodes[2].Config)
}

// checkReplicasEqual fails the test unless "cluster digest" finds all replicas equal. It retries only while a
// replica lags, because the command waits just three seconds for that.
func checkReplicasEqual(t *testing.T, flags ...string) {
	t.Helper()
	var out, errs string
	var status int
	for end := time.Now().Add(waitTimeout); time.Now().Before(end); {
		out, errs, status = command(t, append([]string{"cluster", "digest"}, flags...)...)
		if !strings.Contains(out, "the replica did not reach the leader's log position") {
			break
		}
	}
	if status != 0 {
		t.Fatalf("cluster digest %v: status %d: %s%s", flags, status, errs, out)
	}
}

// pushWarning pushes a configuration that differs from the nodes' files.
func pushWarning(t *testing.T, config string) {
	t.Helper()
	must(t, "cluster", "config", "push", changedConfig(t, config, "warn_after: [4h]", "warn_after: [5h]"), "--config", config)
}

// crashAt runs f and makes it panic when it reports progress that starts with words.
func crashAt(t *testing.T, words string, f func(reported func(string)) error) {
	t.Helper()
	defer func() {
		if recover() == nil {
			t.Errorf("no progress message started with %q", words)
		}
	}()
	err := f(func(output string) {
		if strings.HasPrefix(output, words) {
			panic(output)
		}
	})
	t.Errorf("the operation returned %v, want it to crash", err)
}

func loadConfig(t *testing.T, path string) *config.File {
	t.Helper()
	f, err := config.Load(path, "")
	if err != nil {
		t.Fatal(err)
	}
	return f
}

// interruptRestore makes a finished restore look as if it had been interrupted while moving its files into
// place: with the first-start file still next to the configuration (step 0), with all files in the staging
// directory (step 1), or halfway through the move (step 2).
func interruptRestore(t *testing.T, config string, step int) {
	t.Helper()
	dir := filepath.Dir(config)
	data, built := filepath.Join(dir, "data"), filepath.Join(dir, "data", "unfinished")
	if err := os.Mkdir(built, 0o700); err != nil {
		t.Fatal(err)
	}
	names := []string{"id", "salvage.json", setup.FirstStartFile, "log", "state", "bulk", "snapshots", "marks", "map", "inherited.json", "audit-pending"}
	if step == 2 {
		names = []string{"id", "state"}
		if err := os.WriteFile(filepath.Join(built, "emptied"), nil, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	for _, name := range names {
		to := built
		if step == 0 && name == setup.FirstStartFile {
			to = dir
		}
		if err := os.Rename(filepath.Join(data, name), filepath.Join(to, name)); err != nil {
			t.Fatal(err)
		}
	}
}

// fileDigests returns the SHA-256 digest of every file under dir.
func fileDigests(t *testing.T, dir string) map[string][sha256.Size]byte {
	t.Helper()
	all := map[string][sha256.Size]byte{}
	err := filepath.WalkDir(dir, func(path string, e fs.DirEntry, err error) error {
		if err != nil || e.IsDir() {
			return err
		}
		text, err := os.ReadFile(path)
		all[path] = sha256.Sum256(text)
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return all
}

func TestRecoverRebuildsClusterFromOneNode(t *testing.T) {
	t.Parallel()
	count := 100
	tr := startWithDeferredMail(t, count)
	survivor, second := tr.Cluster.Nodes[1], tr.Cluster.Nodes[0]
	pushWarning(t, survivor.Config)
	cursor := filepath.Join(t.TempDir(), "cursor")
	awaitAuditActions(t, survivor.Config, cursor, "cluster config push")
	checkReplicasEqual(t, "--config", survivor.Config) // all replicas are up to date
	mustFail(t, 1, "stop the node first", "recover", "--config", survivor.Config, "--i-know-what-may-be-lost")
	// The log must be ahead of the state, which it is not if the node has just flushed its state.
	waitFor(t, "a kill between two flushes", func(context.Context) bool {
		tr.Cluster.Kill()
		if dryRunRecover(t, survivor.Config, count) > 0 {
			return true
		}
		restart(t, tr.Cluster.Nodes...)
		// Recovery counts only entries that change the state, and a restart need not append one.
		count++
		if err := testSubmit(survivor.SMTP, "a@b.example", "c@sink.example", fmt.Sprintf("X-Bench-ID: %d\r\n\r\nx\r\n", count)); err != nil {
			t.Fatal(err)
		}
		awaitDeferredCount(t, tr, count)
		checkReplicasEqual(t, "--config", survivor.Config)
		return false
	})
	data := filepath.Join(filepath.Dir(survivor.Config), "data")
	told451 := fmt.Appendf(nil, `{"id":%q,"node":"n2","boot":1,"seq":1}`, mail.NewMessageID(time.Now(), 1, [5]byte{}))
	if err := os.WriteFile(filepath.Join(data, unconfirmed.FileName), told451, 0o600); err != nil {
		t.Fatal(err)
	}
	before := fileDigests(t, data)
	crashAt(t, "recovering shard 2", func(reported func(string)) error {
		_, err := recovery.Recover(t.Context(), loadConfig(t, survivor.Config), recovery.Options{Progress: reported})
		return err
	})
	if after := fileDigests(t, data); !maps.Equal(before, after) {
		t.Errorf("an interrupted recovery changed the old data:\n%v\n%v", before, after)
	}
	var reported struct {
		Was, Cluster string
		Shards       []struct{ Messages int }
		Lost         []string
	}
	decode(t, must(t, "recover", "--config", survivor.Config, "--i-know-what-may-be-lost", "--json"), &reported)
	total := 0
	for _, s := range reported.Shards {
		total += s.Messages
	}
	if text, err := os.ReadFile(filepath.Join(data, unconfirmed.FileName)); err != nil || !bytes.Equal(text, told451) {
		t.Errorf("after recovery, the file of messages answered with 451 = %s, %v; want it unchanged", text, err)
	}
	if total != count || reported.Was == reported.Cluster || len(reported.Lost) != 2 {
		t.Errorf("recover printed %+v, want all messages, a new cluster ID and 2 lost nodes", reported)
	}
	if err := tr.Sink.SetMode(sink.Mode{}); err != nil {
		t.Fatal(err)
	}
	if err := survivor.Start(); err != nil {
		t.Fatal(err)
	}
	if err := second.Start(); err != nil { // its cluster no longer exists
		t.Fatal(err)
	}
	awaitRestored(t, survivor.Config, count)
	waitFor(t, "the survivor to run the pushed configuration", func(context.Context) bool { return nodesOnLatestConfig(status(t, survivor.Config)) == "n2 " })
	if _, output, _ := command(t, "queue", "count", "--config", survivor.Config); !strings.Contains(output, "recovered from a surviving node") {
		t.Errorf("queue count printed %s, want a notice about the recovery", output)
	}
	must(t, "queue", "release", "--restored", "--config", survivor.Config)
	must(t, "queue", "retry", "--all", "--config", survivor.Config)
	awaitArrivals(t, tr.Sink, count)
	second.Kill()
	join(t, survivor, filepath.Join(t.TempDir(), "joined"), basePort(t, second)+8)
	join(t, survivor, filepath.Join(t.TempDir(), "joined"), basePort(t, second)+9)
	awaitMembership(t, survivor.Config, 3, 3, 3)
	awaitAuditActions(t, survivor.Config, cursor, "recover", "audit records lost", "cluster join")
	waitFor(t, "the alert about the audit log", func(context.Context) bool {
		out, _, _ := command(t, "cluster", "status", "--config", survivor.Config)
		return strings.Contains(out, "Audit records were lost")
	})
	checkReplicasEqual(t, "--deep", "--config", survivor.Config)
}

// dryRunRecover checks that a dry run of recover counts all messages, and returns the number of log entries
// that it reports beyond the state.
func dryRunRecover(t *testing.T, config string, count int) int {
	t.Helper()
	mustFail(t, 2, "--i-know-what-may-be-lost", "recover", "--config", config)
	out, _, status := command(t, "recover", "--config", config, "--json")
	var remote struct {
		Shards []struct{ Messages, Unconfirmed int }
	}
	decode(t, out, &remote)
	messages, beyond := 0, 0
	for _, s := range remote.Shards {
		messages += s.Messages
		beyond += s.Unconfirmed
	}
	if status != 2 || messages != count {
		t.Errorf("recover exited with %d and counted %d messages, want 2 and %d", status, messages, count)
	}
	return beyond
}
