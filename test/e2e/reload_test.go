package e2e

import (
	"bytes"
	"context"
	"net/smtp"
	"os"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"quorumta/bench/harness"
	"quorumta/bench/sink"
)

// hosts matches the host list of the smarthost router that init generates.
var hosts = regexp.MustCompile(`(name: smarthost, hosts: )\[[^\]]*\]`)

// reloadResult matches the log line that ends a reload. It is anchored to the start of the message, because
// the alert for an earlier failed reload has similar wording and can be logged at any time.
var reloadResult = regexp.MustCompile(`"msg":"configuration (reloaded"|reload failed;)`)

// reload edits a node's configuration, sends SIGHUP and waits for the result. It returns what the node logged
// meanwhile.
func reload(t *testing.T, n *harness.Node, edit func(string) string) string {
	t.Helper()
	before := logOf(t, n)
	text, err := os.ReadFile(n.Config)
	if err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(n.Config, []byte(edit(string(text))), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := n.Signal(syscall.SIGHUP); err != nil {
		t.Fatal(err)
	}
	var output string
	waitFor(t, "the node to have reloaded", func(context.Context) bool {
		output = strings.TrimPrefix(logOf(t, n), before)
		return reloadResult.MatchString(output)
	})
	return output
}

func logOf(t *testing.T, n *harness.Node) string {
	t.Helper()
	text, err := os.ReadFile(n.LogFile)
	if err != nil {
		t.Fatal(err)
	}
	return string(text[:bytes.LastIndexByte(text, '\n')+1])
}

func TestReloadAppliesChangesAndRejectsInvalidFiles(t *testing.T) {
	t.Parallel()
	tr := startTrial(t, harness.TrialOptions{Nodes: 1})
	node := tr.Cluster.Nodes[0]
	other := startSink(t)
	send := func(id string) error {
		return testSubmit(node.SMTP, "a@client.example", "b@sink.example", "X-Bench-ID: "+id+"\r\n\r\nx\r\n")
	}
	arrives := func(desc string, s *sink.Sink, n int64) {
		t.Helper()
		waitFor(t, desc, func(context.Context) bool { return s.Stats().Messages == n })
	}
	if err := send("before-1"); err != nil {
		t.Fatal(err)
	}
	arrives("mail on the old way", tr.Sink, 1)
	open, err := smtp.Dial(node.SMTP)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = open.Close() }()
	w := beginData(t, open)

	output := reload(t, node, func(text string) string {
		text = hosts.ReplaceAllString(text, `${1}["`+other.Address()+`"]`)
		text = replaceOnce(t, text, "message: 50MB", "message: 1KB")
		text = replaceOnce(t, text, "free_disk: 500MB", "free_disk: 400MB")
		return text + "drain_grace: 1s\n"
	})
	for _, word := range []string{`"changed":"limits routers drain_grace"`, `"keys":"keep.free_disk"`} {
		if !strings.Contains(output, word) {
			t.Errorf("the log lacks %s:\n%s", word, output)
		}
	}
	if err := send("after-1"); err != nil {
		t.Fatal(err)
	}
	arrives("mail on the new way", other, 1)
	if err := testSubmit(node.SMTP, "a@client.example", "b@sink.example", strings.Repeat("x\r\n", 1000)); err == nil || !strings.HasPrefix(err.Error(), "552") {
		t.Errorf("submitting above the new size limit = %v, want 552", err)
	}
	if _, err := w.Write([]byte("X-Bench-ID: open-1\r\n\r\n" + strings.Repeat("x\r\n", 1000))); err != nil {
		t.Fatal(err)
	}
	if err := w.Close(); err != nil {
		t.Errorf("end of DATA in a session opened before the reload = %v, want success", err)
	}
	arrives("its mail", other, 2)

	output = reload(t, node, func(text string) string { return replaceOnce(t, text, "F 2h 15m", "F 2 hours") })
	if !strings.Contains(output, "reload failed") {
		t.Errorf("an invalid file did not fail the reload:\n%s", output)
	}
	if err := send("after-2"); err != nil {
		t.Fatal(err)
	}
	arrives("mail after a bad file", other, 3)
}

// A reload changes the log level, and the reload itself is logged at every level.
func TestLogLevelIsReloaded(t *testing.T) {
	t.Parallel()
	tr := startTrial(t, harness.TrialOptions{Nodes: 1})
	node := tr.Cluster.Nodes[0]
	logged := func(level string) string {
		output := reload(t, node, func(text string) string {
			return logLine.ReplaceAllString(text, "log: {format: json, level: "+level+"}")
		})
		if !strings.Contains(output, `"changed":"log.level"`) || strings.Contains(output, "restart") {
			t.Errorf("reload to level %s logged %s, want log.level changed without a restart", level, output)
		}
		must(t, "reload", "--config", node.Config) // waits for the first reload, which raises the level after its last line
		before, count := logOf(t, node), tr.Sink.Stats().Messages
		if err := testSubmit(node.SMTP, "a@b.example", "c@sink.example", "X-Bench-ID: "+level+"\r\n\r\nx\r\n"); err != nil {
			t.Fatal(err)
		}
		waitFor(t, "the message to arrive", func(context.Context) bool { return tr.Sink.Stats().Messages > count })
		return strings.TrimPrefix(logOf(t, node), before)
	}
	if text := logged("warn"); text != "" {
		t.Errorf("at level warn, want nothing logged, got:\n%s", text)
	}
	if text := logged("debug"); !strings.Contains(text, `"accepted"`) {
		t.Errorf("at level debug, the accepted message is not logged:\n%s", text)
	}
}

// logLine matches the log setting that init generates.
var logLine = regexp.MustCompile(`(?m)^log: .*$`)

// startSink runs a second sink in addition to the trial's.
func startSink(t *testing.T) *sink.Sink {
	t.Helper()
	s, err := sink.Listen(sink.Options{Listen: "127.0.0.1:0"})
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan error, 1)
	go func() { ended <- s.Run(ctx) }()
	t.Cleanup(func() {
		cancel()
		<-ended
	})
	return s
}

// A route that leads back to the relay, even to another node, is detected before anything is sent.
func TestRouteToOwnListenerIsDetected(t *testing.T) {
	t.Parallel()
	tr := startTrial(t, harness.TrialOptions{Nodes: 3})
	config := tr.Cluster.Nodes[0].Config
	writeSecret(t, config, hosts.ReplaceAllString(fileText(t, config), `${1}["`+tr.Cluster.Nodes[1].SMTP+`"]`))
	command(t, "apply", "--force", "--config", config) // its status depends on the check of that next hop
	if err := testSubmit(tr.Cluster.Nodes[0].SMTP, "a@client.example", "b@sink.example", "Subject: around\r\n\r\nx\r\n"); err != nil {
		t.Fatal(err)
	}
	waitFor(t, "the loop to be recorded in the history", func(ctx context.Context) bool {
		events, err := tr.Cluster.Events(ctx)
		return err == nil && bytes.Contains(events, []byte("would send the message back to this relay")) &&
			bytes.Contains(events, []byte("is a listener of n2"))
	})
}
