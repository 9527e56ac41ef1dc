package e2e

import (
	"context"
	"fmt"
	"maps"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"go.yaml.in/yaml/v3"

	"quorumta/bench/harness"
	"quorumta/bench/inject"
	"quorumta/internal/testenv"
)

// codeBlocks returns the fenced blocks under a heading of the manual, up to the next heading.
func codeBlocks(t *testing.T, page, heading string) (blocks []string) {
	t.Helper()
	text, err := os.ReadFile("../../docs/" + page)
	if err != nil {
		t.Fatal(err)
	}
	_, section, _ := strings.Cut(string(text), "# "+heading+"\n")
	section, _, _ = strings.Cut(section, "\n##")
	for _, m := range regexp.MustCompile("(?ms)^```\\w*\n(.*?)^```").FindAllStringSubmatch(section, -1) {
		blocks = append(blocks, m[1])
	}
	if len(blocks) == 0 {
		t.Fatalf("%s has no code under the heading %q", page, heading)
	}
	return blocks
}

// runOn runs a script on a machine and returns its output. Every command must succeed.
func (w *world) runOn(machine, script string) string {
	w.t.Helper()
	out, err := w.execute("on", machine, "bash", "-ec", script)
	w.t.Logf("%s$ %s\n%s", machine, script, out)
	if err != nil {
		w.t.Fatal(err)
	}
	return out
}

// awaitOutput repeats a script on mx1 until its output matches pattern, and returns the submatches.
func (w *world) awaitOutput(script, pattern string) []string {
	w.t.Helper()
	var match []string
	testenv.Retry(w.t, 2*time.Minute, harness.QueryInterval, func() error {
		out, err := w.run(script)
		match = regexp.MustCompile(pattern).FindStringSubmatch(out)
		if match == nil {
			return fmt.Errorf("%s\nprinted (%v)\n%s\nwhich does not match %s", script, err, out, pattern)
		}
		w.t.Logf("mx1$ %s\n%s", script, out)
		return nil
	})
	return match
}

// awaitNodes waits until all three nodes are ready for mail and mx1 sees them alive.
func (w *world) awaitNodes() {
	w.t.Helper()
	for _, name := range []string{"mx1", "mx2", "mx3"} {
		w.awaitOutput("ssh "+name+" curl -so /dev/null -w '%{http_code}' http://127.0.0.1:9125/readyz", "^200$")
	}
	w.awaitOutput("quorumta cluster status", `(?s)mx1 +\S+ +yes.*mx2 +\S+ +yes.*mx3 +\S+ +yes`)
}

// mergeConfig adds settings to a machine's configuration and keeps the other keys of each section.
func (w *world) mergeConfig(machine, settings string) {
	w.t.Helper()
	path := filepath.Join(w.dir, machine, "etc/quorumta/quorumta.yaml")
	text, err := os.ReadFile(path)
	if err != nil {
		w.t.Fatal(err)
	}
	var config, added map[string]any
	if yaml.Unmarshal(text, &config) != nil || yaml.Unmarshal([]byte(settings), &added) != nil {
		w.t.Fatalf("cannot parse %s or\n%s", path, settings)
	}
	for key, value := range added {
		if section, ok := config[key].(map[string]any); ok {
			maps.Copy(section, value.(map[string]any))
		} else {
			config[key] = value
		}
	}
	if text, err = yaml.Marshal(config); err == nil {
		err = os.WriteFile(path, text, 0o640)
	}
	if err != nil {
		w.t.Fatal(err)
	}
}

// collectSpans runs the OTLP collector that the manual names.
func (w *world) collectSpans() *spans {
	w.t.Helper()
	collected := &spans{}
	err := inject.InNamespace(fmt.Sprintf("/proc/%d/ns/net", w.pid), func() error {
		l, err := net.Listen("tcp", hostsOutside["collector.corp.example"]+":4318")
		if err != nil {
			return err
		}
		server := &http.Server{Handler: collected}
		w.runUntilCleanup(func() { _ = server.Serve(l) }, func() { _ = server.Close() })
		return nil
	})
	if err != nil {
		w.t.Fatal(err)
	}
	return collected
}

// TestManualProcedures follows the manual on three machines: it installs a cluster behind HAProxy,
// diagnoses and traces a deferred message, replaces a dead node, restores a backup, rejoins a node, and recovers the cluster.
func TestManualProcedures(t *testing.T) {
	t.Parallel()
	requireNamespaces(t)
	testenv.RequireProgram(t, "swaks", "swaks")
	haproxy := testenv.RequireProgram(t, "haproxy", "haproxy")
	w := newWorld(t)
	w.setOwnMX("mail.corp.example") // this cluster only sends mail
	collected, nodes := w.collectSpans(), []string{"mx1", "mx2", "mx3"}
	const wipe = "kill -9 $(cat /run/quorumta/pid); while kill -0 $(cat /run/quorumta/pid); do sleep 0.1; done 2>/dev/null; find /etc/quorumta /var/lib/quorumta -mindepth 1 -delete"
	send := func(to string) string {
		return w.awaitOutput("swaks --server 10.0.0.4 --from me@corp.example --to "+to, `queued as (\w+)`)[1]
	}

	install := codeBlocks(t, "installation.md", "Generate all nodes at once")
	generate := "echo " + worldWebhook + " | " + install[0]
	w.runOn("mx1", generate)
	for _, name := range nodes {
		w.runOn("mx1", strings.ReplaceAll(install[1], "mx1", name))
	}
	w.awaitNodes()
	w.runOn("mx1", install[2])

	balancer := codeBlocks(t, "high-availability.md", "HAProxy")
	_, environment, _ := strings.Cut(codeBlocks(t, "monitoring.md", "Tracing")[0], "Environment=")
	w.mergeConfig("mx1", replaceOnce(t, balancer[0], "10.20.0.0/16", "10.0.0.0/30")) // the nodes are the clients here
	w.runOn("mx1", "quorumta check; quorumta apply")
	for _, name := range nodes {
		w.runOn(name, "quorumta check; export "+environment+"systemctl restart quorumta")
		w.awaitNodes()
	}
	w.runOn("mx4", "mkdir /var/lib/haproxy; cat >haproxy.cfg <<EOF\n"+balancer[1]+"EOF\n"+haproxy+" -D -f haproxy.cfg")
	id := send("ann@slow.example")
	w.awaitOutput("quorumta search client:10.0.0.1", id) // the client's address, not HAProxy's

	diagnose := strings.ReplaceAll(codeBlocks(t, "troubleshooting.md", "Why a message is deferred")[0], "show ID", "show "+id)
	trace := w.awaitOutput(diagnose, `(?s)next at.*Our disk is full.*trace ([0-9a-f]{32})`)[1]
	for _, name := range []string{"smtp.transaction", "queue.submit", "raft.append", "delivery.attempt"} {
		waitFor(t, "the span "+name, func(context.Context) bool {
			return collected.has(func(s span) bool { return s.name == name && s.trace == trace })
		})
	}

	w.runOn("mx3", wipe)
	w.awaitOutput("quorumta cluster status", `mx3 +\S+ +no`)
	for range 3 { // HAProxy tries each node in turn, and must not fail any client
		w.runOn("mx1", "swaks --server 10.0.0.4 --from me@corp.example --to bob@else.example")
	}
	token, join, _ := strings.Cut(codeBlocks(t, "operations.md", "Replace a dead node")[0], "\n")
	w.runOn("mx3", strings.NewReplacer("TOKEN", strings.TrimSpace(w.runOn("mx1", token)), "NAME", "mx3").Replace(join))
	w.awaitNodes()
	w.runOn("mx3", "quorumta test alert webhook")

	w.runOn("mx1", strings.ReplaceAll(codeBlocks(t, "backup.md", "Create a backup")[0], "/backup/", "/run/world/"))
	for _, name := range nodes {
		w.runOn(name, wipe)
	}
	w.runOn("mx1", "rm -r q; "+generate)
	for _, name := range nodes {
		w.runOn("mx1", strings.NewReplacer("mx1", name, " && systemctl enable --now quorumta", "").Replace(install[1]))
		w.runOn(name, strings.ReplaceAll(codeBlocks(t, "backup.md", "Restore onto existing configurations")[0], "/backup/", "/run/world/"))
	}
	w.awaitOutput("quorumta queue list", id+`.*restored`)
	w.runOn("mx1", "quorumta queue reroute "+id+" --host mail.corp.example; quorumta queue release --restored; quorumta queue retry "+id)
	w.awaitOutput("quorumta search is:delivered", id)
	w.followRejoinProcedures()
}

// TestGettingStarted runs the tutorial, and waits wherever a reader would.
func TestGettingStarted(t *testing.T) {
	t.Parallel()
	requireNamespaces(t)
	testenv.RequireProgram(t, "curl", "curl")
	const page = "getting-started.md"
	const failedOver = "until ./quorumta cluster status --config /tmp/q/n2/quorumta.yaml | grep '^n1 .* no ' && " +
		"./quorumta queue count --config /tmp/q/n2/quorumta.yaml; do sleep 0.2; done"
	start, send, kill := codeBlocks(t, page, "Start a cluster"), codeBlocks(t, page, "Send a message"), codeBlocks(t, page, "Kill a node")
	change := codeBlocks(t, page, "Deliver the message")
	edit := "sed -i '/^routers:/,+1d' /tmp/q/n2/quorumta.yaml\ncat >>/tmp/q/n2/quorumta.yaml <<'END'\n" + change[0] + "END\n"
	deliver := edit + strings.ReplaceAll(change[1], "sleep 1", "until ls /tmp/mailbox/new/* 2>/dev/null; do sleep 0.2; done")
	browse := "curl -fsSL -b '' \"$(" + strings.TrimSpace(codeBlocks(t, page, "Open the web UI")[0]) + ")\"\n"
	script := "ln -s /run/world/bin/quorumta .\n" + start[1] + // in place of go build
		"until ./quorumta queue count --config /tmp/q/n1/quorumta.yaml; do sleep 0.2; done\n" + start[2] + send[0] +
		"id=$(./quorumta queue list --config /tmp/q/n1/quorumta.yaml | awk 'NR == 2 {print $1}')\n" + strings.ReplaceAll(send[1], "ID", "$id") +
		"echo failover\n" + strings.ReplaceAll(kill[0], "sleep 3", failedOver) + deliver + browse + codeBlocks(t, page, "Open the web UI")[1]
	out := newWorld(t).runOn("mx1", strings.NewReplacer("/tmp/q", "/root/q", "/tmp/mailbox", "/run/mailbox").Replace(script))
	if !regexp.MustCompile(`(?s)Delivered-To: you@example.com.*My first message\..*<title>`).MatchString(out) {
		t.Error("the tutorial does not end with the delivered message and a page of the web UI")
	}
	if _, after, _ := strings.Cut(out, "failover\n"); !strings.Contains(after, " you@example.com  ") {
		t.Error("the message is not listed after the failover")
	}
}
