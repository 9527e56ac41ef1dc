package e2e

import (
	"archive/zip"
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"

	"quorumta/bench/harness"
	"quorumta/test/compat"
)

// release describes the stored data of an earlier release in compatData: the data directories of a
// three-node cluster that was killed, a backup of it, and that release's output for both. The release's own
// binary writes these and the list of metrics:
//
//	COMPAT_WRITE=1 COMPAT_PROGRAM=/tmp/release/quorumta go test ./test/e2e -run OfferedStores
//
// Append "/level_7", or the release's format version, to that pattern. With only COMPAT_PROGRAM set, the
// release itself is tested, and must pass. For a release that lacks the key next_hop_check, set CheckNextHops
// in the cluster options.
type release struct {
	name          string
	files, output string
	// withKeys is set if the files include the certificates, which the cluster map pins. A node renews an
	// expired certificate at startup.
	withKeys bool
}

// keyFiles returns the names of a node's certificate and key files for the cluster port.
func keyFiles(n *harness.Node) []string {
	return []string{"ca.pem", "ca.key", n.Name + ".pem", n.Name + ".key"}
}

var releases = []release{
	{"level 6", compatData + "stored.zip", compatData + "stored.txt", false},
	{"level 7", compatData + "stored-7.zip", compatData + "stored-7.txt", true},
	{"level 8", compatData + "stored-8.zip", compatData + "stored-8.txt", true},
	{"level 9", compatData + "stored-9.zip", compatData + "stored-9.txt", true},
	{"level 10", compatData + "stored-10.zip", compatData + "stored-10.txt", true},
	{"level 11", compatData + "stored-11.zip", compatData + "stored-11.txt", true},
	{"level 12", compatData + "stored-12.zip", compatData + "stored-12.txt", true},
	{"level 13", compatData + "stored-13.zip", compatData + "stored-13.txt", true},
	{"level 14", compatData + "stored-14.zip", compatData + "stored-14.txt", true},
}

// eachRelease runs a test on the stored data of each release.
func eachRelease(t *testing.T, test func(*testing.T, release)) {
	t.Parallel()
	for _, r := range releases {
		t.Run(r.name, func(t *testing.T) {
			t.Parallel()
			test(t, r)
		})
	}
}

// neverExpire returns an edit under which neither queued mail nor history expires. It also adds an alias for
// two recipients.
func neverExpire(t *testing.T) func(string, []byte) []byte {
	return func(_ string, config []byte) []byte {
		text := string(config)
		for _, change := range [][2]string{
			{"F 2h 15m, G 16h 1h 1.5, F 4d 6h", "F 3600d 24h"},
			{"warn_after: [4h]", "warn_after: []"},
			{"history: 7d", "history: 36500d"},
			{"\nrouters:", "\nrouters:\n  - {name: list, if: rcpt.domain == \"list.example\", redirect: {data: '\"later-a@x.example, later-b@x.example\"'}}\n#"},
		} {
			text = replaceOnce(t, text, change[0], change[1])
		}
		return []byte(text)
	}
}

// largeBody is the body of a message that is large enough to be stored separately.
var largeBody = strings.Repeat(strings.Repeat("0123456789", 7)+"\r\n", 12_000)

// writeStores has program store mail in every state, kills it, and archives its data.
func writeStores(t *testing.T, r release, program string) {
	t.Helper()
	hop := newDeferringHop()
	dir := filepath.Join(t.TempDir(), "release")
	c, err := newCluster(t, harness.ClusterOptions{Binary: program, Dir: dir, Nodes: 3, Smarthost: hop.Start(t), Edit: neverExpire(t)})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	if err := c.Start(t.Context()); err != nil {
		t.Fatal(err, logTails(dir))
	}
	first := c.Nodes[0]
	eventually(t, first, "site", "suspend", "never@us.example", "--sender", "--reason", "a mistake")
	submitAllKinds(t, c)
	if err := errors.Join(c.Stop(t.Context()), c.Start(t.Context())); err != nil {
		t.Fatal(err, logTails(dir))
	}
	waitFor(t, "the last message to be accepted", func(context.Context) bool {
		return testSubmit(c.Nodes[1].SMTP, "me@us.example", "ok@x.example", "Subject: last\r\n\r\nx\r\n") == nil
	})
	waitFor(t, "all messages to be deferred", func(ctx context.Context) bool {
		var count harness.QueueCount
		return c.Query(ctx, &count, "queue", "count") == nil && len(count.Stale) == 0 && count.Total == 7 && count.InFlight == 0
	})
	kept := filepath.Join(dir, "kept")
	if err := os.Mkdir(kept, 0o700); err != nil {
		t.Fatal(err)
	}
	eventually(t, first, "cluster", "backup", filepath.Join(kept, "backup"))
	output := []byte(strings.Join(dumpState(t, first), "\n") + "\n")
	c.Kill()
	for _, n := range c.Nodes {
		err = errors.Join(err, os.Rename(filepath.Join(filepath.Dir(n.Config), "data"), filepath.Join(kept, n.Name)))
		for _, name := range keyFiles(n) {
			err = errors.Join(err, os.Rename(filepath.Join(filepath.Dir(n.Config), name), filepath.Join(kept, n.Name+"-"+name)))
		}
	}
	archive, failed := os.Create(r.files)
	if err := errors.Join(err, failed, os.WriteFile(r.output, output, 0o644)); err != nil {
		t.Fatal(err)
	}
	w := zip.NewWriter(archive)
	if err := errors.Join(w.AddFS(os.DirFS(kept)), w.Close(), archive.Close()); err != nil {
		t.Fatal(err)
	}
}

// submitAllKinds submits messages that complete, are deferred, and are changed by every queue action.
func submitAllKinds(t *testing.T, c *harness.Cluster) {
	t.Helper()
	var ids []string
	for i, x := range []struct{ subject, to string }{
		{"ended", "ok@x.example"}, {"several", "ok@x.example later@x.example bad@x.example"}, {"great", "later@x.example"},
		{"list", "all@list.example"}, {"held", "later@x.example"}, {"edited", "later@x.example"},
		{"rerouted", "later@x.example"}, {"removed", "later@x.example"}, {"bounced", "later@x.example"},
	} {
		d := dialSMTP(t, c.Nodes[i%3].SMTP)
		d.command("MAIL FROM:<me@us.example> RET=HDRS ENVID=e-"+x.subject, 250)
		for to := range strings.FieldsSeq(x.to) {
			d.command("RCPT TO:<"+to+"> NOTIFY=FAILURE ORCPT=rfc822;"+to, 250)
		}
		d.command("DATA", 354)
		text := "x"
		if x.subject == "great" {
			text = strings.TrimSuffix(largeBody, "\r\n")
		}
		output := d.command("Subject: "+x.subject+"\r\n\r\n"+text+"\r\n.", 250)
		ids = append(ids, output[strings.LastIndexByte(output, ' ')+1:])
	}
	waitFor(t, "all messages to have had an attempt", func(ctx context.Context) bool {
		var count harness.QueueCount
		return c.Query(ctx, &count, "queue", "count") == nil && len(count.Stale) == 0 && count.Deferred == 8
	})
	first := c.Nodes[0]
	eventually(t, first, "site", "suspend", "x.example", "--domain", "--reason", "they move")
	eventually(t, first, "queue", "hold", ids[4], "--reason", "to be read")
	eventually(t, first, "queue", "edit", ids[5], "--add", "later-c@x.example", "--reason", "asked for")
	eventually(t, first, "queue", "reroute", ids[6], "--host", "127.0.0.1:9", "--reason", "broken")
	eventually(t, first, "queue", "remove", ids[7], "--reason", "spam")
	eventually(t, first, "queue", "bounce", ids[8], "--reason", "too late")
}

// dumpState returns a node's messages, suspensions and events, one JSON object per line.
func dumpState(t *testing.T, n *harness.Node) (lines []string) {
	t.Helper()
	var list struct{ Messages []json.RawMessage }
	var sites struct{ Orders []json.RawMessage }
	decode(t, eventually(t, n, "queue", "list", "--json"), &list)
	decode(t, eventually(t, n, "site", "list", "--json"), &sites)
	for _, object := range append(list.Messages, sites.Orders...) {
		var line bytes.Buffer
		if err := json.Compact(&line, object); err != nil {
			t.Fatal(err)
		}
		lines = append(lines, line.String())
	}
	return append(lines, strings.Split(strings.TrimSpace(eventually(t, n, "events")), "\n")...)
}

// volatileKeys are the JSON keys whose values change over time.
var volatileKeys = []string{"state", "due", "waits"}

// containsJSON reports whether the JSON value now contains everything in was.
func containsJSON(now, old any) bool {
	switch old := old.(type) {
	case map[string]any:
		now, ok := now.(map[string]any)
		for key, value := range old {
			ok = ok && (slices.Contains(volatileKeys, key) || containsJSON(now[key], value))
		}
		return ok
	case []any:
		now, ok := now.([]any)
		return ok && slices.EqualFunc(now, old, containsJSON)
	}
	return reflect.DeepEqual(now, old)
}

// checkRecordedOutput fails the test for each object in the release's output that the node no longer reports.
func checkRecordedOutput(t *testing.T, r release, n *harness.Node) {
	t.Helper()
	output, err := os.ReadFile(r.output)
	if err != nil {
		t.Fatal(err)
	}
	object := func(line string) (o any) {
		decode(t, line, &o)
		return o
	}
	var today []any
	for _, line := range dumpState(t, n) {
		today = append(today, object(line))
	}
	for line := range strings.Lines(string(output)) {
		if old := object(line); !slices.ContainsFunc(today, func(now any) bool { return containsJSON(now, old) }) {
			t.Errorf("the node no longer reports %s", line)
		}
	}
}

// unpack extracts the release's stored data into a new directory.
func unpack(t *testing.T, r release) (dir string) {
	t.Helper()
	dir = filepath.Join(t.TempDir(), "stored")
	archive, err := zip.OpenReader(r.files)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = archive.Close() }()
	if err := os.CopyFS(dir, archive); err != nil {
		t.Fatal(err)
	}
	return dir
}

// outstanding lists, by subject, the queued recipients in the stored data and the recipient of one new
// message.
var outstanding = []string{
	"edited: later-c@x.example", "edited: later@x.example", "great: later@x.example", "held: later@x.example",
	"last: ok@x.example", "list: later-a@x.example", "list: later-b@x.example", "new: ok@x.example", "rerouted: later@x.example", "several: later@x.example",
}

// deliverOutstanding submits one more message, removes all holds, reroutes and suspensions, and compares the
// deliveries with outstanding.
func (c *deferringHop) deliverOutstanding(t *testing.T, cluster *harness.Cluster) {
	t.Helper()
	n := cluster.Nodes[0]
	if err := testSubmit(n.SMTP, "me@us.example", "ok@x.example", "Subject: new\r\n\r\nx\r\n"); err != nil {
		t.Error(err)
	}
	eventually(t, n, "queue", "reroute", "--all", "--clear")
	eventually(t, n, "queue", "release", "--all")
	eventually(t, n, "site", "resume", "x.example", "--domain")
	eventually(t, n, "queue", "retry", "--all")
	waitEmpty(t, cluster)
	var got []string
	for _, m := range c.Messages() {
		_, rest, _ := strings.Cut(m.Content, "Subject: ")
		subject, body, _ := strings.Cut(rest, "\r\n\r\n")
		for _, to := range m.To {
			got = append(got, subject+": "+to)
		}
		if subject == "great" && body != largeBody {
			t.Errorf("the large message arrived with a different body of %d bytes", len(body))
		}
	}
	slices.Sort(got)
	if !slices.Equal(got, outstanding) {
		t.Errorf("delivered:\n%s\nwant:\n%s", strings.Join(got, "\n"), strings.Join(outstanding, "\n"))
	}
}

// newClusterWithOpenHop creates a cluster, not yet started, whose next hop accepts "later" recipients.
func newClusterWithOpenHop(t *testing.T, program string, nodes int) (*deferringHop, *harness.Cluster) {
	t.Helper()
	hop := newDeferringHop()
	hop.open.Store(true)
	c, err := newCluster(t, harness.ClusterOptions{
		Binary: program, Dir: filepath.Join(t.TempDir(), "cluster"), Nodes: nodes, Smarthost: hop.Start(t), Edit: neverExpire(t),
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	return hop, c
}

// installStores creates a cluster, not yet started, that has the data directories of a release.
func installStores(t *testing.T, r release, program string) (*deferringHop, *harness.Cluster) {
	t.Helper()
	hop, c := newClusterWithOpenHop(t, program, 3)
	stored := unpack(t, r)
	for _, n := range c.Nodes {
		dir := filepath.Dir(n.Config)
		err := errors.Join(
			os.Rename(filepath.Join(stored, n.Name), filepath.Join(dir, "data")),
			os.Remove(filepath.Join(dir, "first-start.json")), // the cluster must not bootstrap
		)
		if r.withKeys {
			for _, name := range keyFiles(n) {
				key := filepath.Join(stored, n.Name+"-"+name)
				err = errors.Join(err, os.Chmod(key, 0o600), os.Rename(key, filepath.Join(dir, name)))
			}
		} else { // the nodes have new certificates
			err = errors.Join(err, os.Remove(filepath.Join(dir, "data", "ca.sha256")))
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	return hop, c
}

// The data directories of earlier releases open with all their content, and their queued mail is delivered.
func TestOfferedStores(t *testing.T) { eachRelease(t, openStores) }

func openStores(t *testing.T, r release) {
	program := cmp.Or(os.Getenv("COMPAT_PROGRAM"), binary)
	if os.Getenv("COMPAT_WRITE") != "" {
		writeStores(t, r, program)
	}
	hop, c := installStores(t, r, program)
	if err := c.Start(t.Context()); err != nil {
		t.Fatal(err, logTails(filepath.Dir(filepath.Dir(c.Nodes[0].Config))))
	}
	n := c.Nodes[1]
	waitFor(t, "all shards to have a leader", func(ctx context.Context) bool {
		var count harness.QueueCount
		return c.Query(ctx, &count, "queue", "count") == nil && len(count.Stale) == 0 && count.Total == 7
	})
	checkRecordedOutput(t, r, n)
	hop.deliverOutstanding(t, c)
	eventually(t, n, "cluster", "digest", "--deep")
	var metrics []string
	for _, n := range c.Nodes {
		metrics = append(metrics, metricsIn(metricsOf(t, n))...)
	}
	compat.Check(t, compatData+"metrics.txt", metrics)
	if program == binary {
		finishUpgrade(t, n)
		waitFor(t, "mail to be accepted in the new format", func(context.Context) bool {
			return testSubmit(n.SMTP, "me@us.example", "ok@x.example", "Subject: new\r\n\r\nx\r\n") == nil
		})
		eventually(t, n, "cluster", "digest", "--deep")
	}
}

var (
	metricType   = regexp.MustCompile(`(?m)^# TYPE (\S+) (\S+)$`)
	metricSample = regexp.MustCompile(`(?m)^([a-z_]+)(\{.*\})? \S+$`)
	metricLabel  = regexp.MustCompile(`[{,]([a-z_]+)="(?:[^"\\]|\\.)*"`)
	metricPart   = regexp.MustCompile(`_(bucket|sum|count)$`)
)

// metricsIn lists the metrics on a /metrics page with their labels and types.
func metricsIn(page string) (items []string) {
	types := map[string]string{}
	for _, m := range metricType.FindAllStringSubmatch(page, -1) {
		types[m[1]] = m[2]
	}
	for _, m := range metricSample.FindAllStringSubmatch(page, -1) {
		if m[1] == "quorumta_raft_digest_differs" {
			continue // appears only after replicas have been compared, which takes a while
		}
		var labels []string
		for _, label := range metricLabel.FindAllStringSubmatch(m[2], -1) {
			labels = append(labels, label[1])
		}
		slices.Sort(labels)
		items = append(items, fmt.Sprintf("%s{%s}: %s", m[1], strings.Join(labels, ","), cmp.Or(types[m[1]], types[metricPart.ReplaceAllString(m[1], "")])))
	}
	return items
}

// Backups of earlier releases can be restored, and their queued mail is delivered.
func TestOfferedBackups(t *testing.T) { eachRelease(t, restoreBackup) }

func restoreBackup(t *testing.T, r release) {
	hop, c := newClusterWithOpenHop(t, binary, 1)
	n := c.Nodes[0]
	must(t, "cluster", "restore", filepath.Join(unpack(t, r), "backup"), "--config", n.Config)
	if err := c.Start(t.Context()); err != nil {
		t.Fatal(err)
	}
	awaitRestored(t, n.Config, 7)
	eventually(t, n, "queue", "release", "--restored")
	hop.deliverOutstanding(t, c)
}
