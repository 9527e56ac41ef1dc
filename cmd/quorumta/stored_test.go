package main_test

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
	"sync/atomic"
	"testing"

	gosmtp "github.com/emersion/go-smtp"

	"quorumta/bench/proc"
	"quorumta/cmd/quorumta/compat"
)

// What a release has stored lies in compat/testdata: the data directories of a cluster of
// three that lost power, a backup of it, and what the release said of both. They are
// written by its program, and the list of metrics as well:
//
//	COMPAT_WRITE=1 COMPAT_PROGRAM=/tmp/release/quorumta go test ./cmd/quorumta -run OfferedStores
//
// Add "/level_7" to that pattern, or whatever the release's level is. With COMPAT_PROGRAM alone the
// release itself is tested, which must pass.
type release struct {
	name, files, said string
	// withKeys: the files have the certificates, since the map says which count. A node whose
	// certificate has expired renews it at its start.
	withKeys bool
}

// keyFiles are a node's files for the cluster port.
func keyFiles(n *proc.Node) []string {
	return []string{"ca.pem", "ca.key", n.Name + ".pem", n.Name + ".key"}
}

var releases = []release{
	{"level 6", "compat/testdata/stored.zip", "compat/testdata/stored.txt", false},
	{"level 7", "compat/testdata/stored-7.zip", "compat/testdata/stored-7.txt", true},
	{"level 8", "compat/testdata/stored-8.zip", "compat/testdata/stored-8.txt", true},
}

// eachRelease runs a test for what each release has stored.
func eachRelease(t *testing.T, test func(*testing.T, release)) {
	t.Parallel()
	for _, r := range releases {
		t.Run(r.name, func(t *testing.T) {
			t.Parallel()
			test(t, r)
		})
	}
}

// customs is a next hop that sends "bad" recipients away, and "later" ones until it is
// open.
type customs struct {
	office
	open atomic.Bool
}

// NewSession implements gosmtp.Backend.
func (c *customs) NewSession(*gosmtp.Conn) (gosmtp.Session, error) {
	return &clearance{posting{office: &c.office}, c}, nil
}

type clearance struct {
	posting
	customs *customs
}

func (c *clearance) Rcpt(to string, o *gosmtp.RcptOptions) error {
	switch {
	case strings.HasPrefix(to, "bad"):
		return &gosmtp.SMTPError{Code: 550, EnhancedCode: gosmtp.EnhancedCode{5, 1, 1}, Message: "nobody here"}
	case strings.HasPrefix(to, "later") && !c.customs.open.Load():
		return &gosmtp.SMTPError{Code: 451, EnhancedCode: gosmtp.EnhancedCode{4, 2, 0}, Message: "not now"}
	}
	return c.posting.Rcpt(to, o)
}

// patient is a configuration with which nothing that waits comes to an end by itself,
// and of which one address stands for two.
func patient(t *testing.T) func(string, []byte) []byte {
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

// great is the text of a large message, which is stored apart from others.
var great = strings.Repeat(strings.Repeat("0123456789", 7)+"\r\n", 12_000)

// eventually runs a command at a node until the cluster can do it.
func eventually(t *testing.T, n *proc.Node, args ...string) string {
	t.Helper()
	var out []byte
	waitFor(t, strings.Join(args, " "), func(ctx context.Context) (ok bool) {
		var err error
		out, err = n.Command(ctx, args...)
		if err != nil {
			t.Log(err)
		}
		return err == nil
	})
	return string(out)
}

// writeStores has a program store mail of every sort, ends it, and keeps what it stored.
func writeStores(t *testing.T, r release, program string) {
	t.Helper()
	hop := new(customs)
	server := gosmtp.NewServer(hop)
	server.Domain = "next.example"
	dir := filepath.Join(t.TempDir(), "release")
	c, err := newCluster(t, proc.Options{Binary: program, Dir: dir, Nodes: 3, Smarthost: listen(t, server), Edit: patient(t)})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	if err := c.Start(t.Context()); err != nil {
		t.Fatal(err, tails(dir))
	}
	first := c.Nodes[0]
	eventually(t, first, "site", "suspend", "never@us.example", "--sender", "--why", "a mistake")
	giveAll(t, c)
	if err := errors.Join(c.Stop(t.Context()), c.Start(t.Context())); err != nil {
		t.Fatal(err, tails(dir))
	}
	waitFor(t, "the last message to be taken", func(context.Context) bool {
		return submit(c.Nodes[1].SMTP, "me@us.example", "ok@x.example", "Subject: last\r\n\r\nx\r\n") == nil
	})
	waitFor(t, "all to wait", func(ctx context.Context) bool {
		var count proc.Count
		return c.Query(ctx, &count, "queue", "count") == nil && len(count.Stale) == 0 && count.Total == 7 && count.InFlight == 0
	})
	kept := filepath.Join(dir, "kept")
	if err := os.Mkdir(kept, 0o700); err != nil {
		t.Fatal(err)
	}
	eventually(t, first, "cluster", "backup", filepath.Join(kept, "backup"))
	said := []byte(strings.Join(tellAll(t, first), "\n") + "\n")
	c.Kill()
	for _, n := range c.Nodes {
		err = errors.Join(err, os.Rename(filepath.Join(filepath.Dir(n.Config), "data"), filepath.Join(kept, n.Name)))
		for _, name := range keyFiles(n) {
			err = errors.Join(err, os.Rename(filepath.Join(filepath.Dir(n.Config), name), filepath.Join(kept, n.Name+"-"+name)))
		}
	}
	archive, failed := os.Create(r.files)
	if err := errors.Join(err, failed, os.WriteFile(r.said, said, 0o644)); err != nil {
		t.Fatal(err)
	}
	w := zip.NewWriter(archive)
	if err := errors.Join(w.AddFS(os.DirFS(kept)), w.Close(), archive.Close()); err != nil {
		t.Fatal(err)
	}
}

// giveAll gives a cluster messages that end, wait and are changed in every way.
func giveAll(t *testing.T, c *proc.Cluster) {
	t.Helper()
	var ids []string
	for i, x := range []struct{ subject, to string }{
		{"ended", "ok@x.example"}, {"several", "ok@x.example later@x.example bad@x.example"}, {"great", "later@x.example"},
		{"list", "all@list.example"}, {"held", "later@x.example"}, {"edited", "later@x.example"},
		{"rerouted", "later@x.example"}, {"removed", "later@x.example"}, {"bounced", "later@x.example"},
	} {
		d := talk(t, c.Nodes[i%3].SMTP)
		d.command("MAIL FROM:<me@us.example> RET=HDRS ENVID=e-"+x.subject, 250)
		for _, to := range strings.Fields(x.to) {
			d.command("RCPT TO:<"+to+"> NOTIFY=FAILURE ORCPT=rfc822;"+to, 250)
		}
		d.command("DATA", 354)
		text := "x"
		if x.subject == "great" {
			text = strings.TrimSuffix(great, "\r\n")
		}
		said := d.command("Subject: "+x.subject+"\r\n\r\n"+text+"\r\n.", 250)
		ids = append(ids, said[strings.LastIndexByte(said, ' ')+1:])
	}
	waitFor(t, "all to have been tried", func(ctx context.Context) bool {
		var count proc.Count
		return c.Query(ctx, &count, "queue", "count") == nil && len(count.Stale) == 0 && count.Deferred == 8
	})
	first := c.Nodes[0]
	eventually(t, first, "site", "suspend", "x.example", "--domain", "--why", "they move")
	eventually(t, first, "queue", "hold", ids[4], "--why", "to be read")
	eventually(t, first, "queue", "edit", ids[5], "--add", "later-c@x.example", "--why", "asked for")
	eventually(t, first, "queue", "reroute", ids[6], "--host", "127.0.0.1:9", "--why", "broken")
	eventually(t, first, "queue", "remove", ids[7], "--why", "spam")
	eventually(t, first, "queue", "bounce", ids[8], "--why", "too late")
}

// tellAll is what a node tells of mail and orders, an object a line.
func tellAll(t *testing.T, n *proc.Node) (lines []string) {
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

// passing are keys whose values change as time passes.
var passing = []string{"state", "due", "waits"}

// has reports whether a value says all that another did.
func has(now, was any) bool {
	switch was := was.(type) {
	case map[string]any:
		now, ok := now.(map[string]any)
		for key, value := range was {
			ok = ok && (slices.Contains(passing, key) || has(now[key], value))
		}
		return ok
	case []any:
		now, ok := now.([]any)
		return ok && slices.EqualFunc(now, was, has)
	}
	return reflect.DeepEqual(now, was)
}

// remember fails the test for each line of what the release said that is not said today.
func remember(t *testing.T, r release, n *proc.Node) {
	t.Helper()
	said, err := os.ReadFile(r.said)
	if err != nil {
		t.Fatal(err)
	}
	object := func(line string) (o any) {
		decode(t, line, &o)
		return o
	}
	var today []any
	for _, line := range tellAll(t, n) {
		today = append(today, object(line))
	}
	for line := range strings.Lines(string(said)) {
		if was := object(line); !slices.ContainsFunc(today, func(now any) bool { return has(now, was) }) {
			t.Errorf("the node does not tell any more: %s", line)
		}
	}
}

// unpack writes what the release stored into a folder.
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

// outstanding are the recipients that wait in what was stored, by the subjects, and that
// of a new message.
var outstanding = []string{
	"edited: later-c@x.example", "edited: later@x.example", "great: later@x.example", "held: later@x.example",
	"last: ok@x.example", "list: later-a@x.example", "list: later-b@x.example", "new: ok@x.example", "rerouted: later@x.example", "several: later@x.example",
}

// goesOn gives the cluster one more message, ends all that mail waits for, and compares
// what has come with what waited.
func (c *customs) goesOn(t *testing.T, cluster *proc.Cluster) {
	t.Helper()
	n := cluster.Nodes[0]
	if err := submit(n.SMTP, "me@us.example", "ok@x.example", "Subject: new\r\n\r\nx\r\n"); err != nil {
		t.Error(err)
	}
	eventually(t, n, "queue", "reroute", "--all", "--clear")
	eventually(t, n, "queue", "release", "--all")
	eventually(t, n, "site", "resume", "x.example", "--domain")
	eventually(t, n, "queue", "retry", "--all")
	waitEmpty(t, cluster)
	c.mu.Lock()
	defer c.mu.Unlock()
	var got []string
	for _, m := range c.got {
		_, rest, _ := strings.Cut(m.content, "Subject: ")
		subject, body, _ := strings.Cut(rest, "\r\n\r\n")
		for _, to := range strings.Fields(m.to) {
			got = append(got, subject+": "+to)
		}
		if subject == "great" && body != great {
			t.Errorf("the large message has come with %d bytes that are not its own", len(body))
		}
	}
	slices.Sort(got)
	if !slices.Equal(got, outstanding) {
		t.Errorf("what has come:\n%s\nwhat waited:\n%s", strings.Join(got, "\n"), strings.Join(outstanding, "\n"))
	}
}

// atCustoms makes a cluster before a next hop that is open.
func atCustoms(t *testing.T, program string, nodes int) (*customs, *proc.Cluster) {
	t.Helper()
	hop := new(customs)
	hop.open.Store(true)
	server := gosmtp.NewServer(hop)
	server.Domain = "next.example"
	c, err := newCluster(t, proc.Options{
		Binary: program, Dir: filepath.Join(t.TempDir(), "cluster"), Nodes: nodes, Smarthost: listen(t, server), Edit: patient(t),
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	return hop, c
}

// TestOfferedStores: the data directories of a release open. All is there and told as it
// was, and what waited is delivered.
func TestOfferedStores(t *testing.T) { eachRelease(t, openStores) }

func openStores(t *testing.T, r release) {
	program := cmp.Or(os.Getenv("COMPAT_PROGRAM"), binary)
	if os.Getenv("COMPAT_WRITE") != "" {
		writeStores(t, r, program)
	}
	hop, c := atCustoms(t, program, 3)
	stored := unpack(t, r)
	for _, n := range c.Nodes {
		dir := filepath.Dir(n.Config)
		err := errors.Join(
			os.Rename(filepath.Join(stored, n.Name), filepath.Join(dir, "data")),
			os.Remove(filepath.Join(dir, "first-start.json")), // the cluster is none that is founded
		)
		if r.withKeys {
			for _, name := range keyFiles(n) {
				key := filepath.Join(stored, n.Name+"-"+name)
				err = errors.Join(err, os.Chmod(key, 0o600), os.Rename(key, filepath.Join(dir, name)))
			}
		} else { // it has new certificates
			err = errors.Join(err, os.Remove(filepath.Join(dir, "data", "ca.sha256")))
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	if err := c.Start(t.Context()); err != nil {
		t.Fatal(err, tails(filepath.Dir(filepath.Dir(c.Nodes[0].Config))))
	}
	n := c.Nodes[1]
	waitFor(t, "all shards to be led", func(ctx context.Context) bool {
		var count proc.Count
		return c.Query(ctx, &count, "queue", "count") == nil && len(count.Stale) == 0 && count.Total == 7
	})
	remember(t, r, n)
	hop.goesOn(t, c)
	eventually(t, n, "cluster", "digest", "--deep")
	var metrics []string
	for _, n := range c.Nodes {
		metrics = append(metrics, metricsIn(metricsOf(t, n))...)
	}
	compat.Check(t, "compat/testdata/metrics.txt", metrics)
}

var (
	metricType   = regexp.MustCompile(`(?m)^# TYPE (\S+) (\S+)$`)
	metricSample = regexp.MustCompile(`(?m)^([a-z_]+)(\{.*\})? \S+$`)
	metricLabel  = regexp.MustCompile(`[{,]([a-z_]+)="(?:[^"\\]|\\.)*"`)
	metricPart   = regexp.MustCompile(`_(bucket|sum|count)$`)
)

// metricsIn lists the metrics of a page with their labels and types.
func metricsIn(page string) (items []string) {
	types := map[string]string{}
	for _, m := range metricType.FindAllStringSubmatch(page, -1) {
		types[m[1]] = m[2]
	}
	for _, m := range metricSample.FindAllStringSubmatch(page, -1) {
		if m[1] == "quorumta_raft_digest_differs" {
			continue // is there once replicas were compared, which takes a while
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

// TestOfferedBackups: a backup of a release is restored, and what waited is delivered.
func TestOfferedBackups(t *testing.T) { eachRelease(t, restoreBackup) }

func restoreBackup(t *testing.T, r release) {
	hop, c := atCustoms(t, binary, 1)
	n := c.Nodes[0]
	must(t, "cluster", "restore", filepath.Join(unpack(t, r), "backup"), "--config", n.Config)
	if err := c.Start(t.Context()); err != nil {
		t.Fatal(err)
	}
	holds(t, n.Config, 7)
	eventually(t, n, "queue", "release", "--restored")
	hop.goesOn(t, c)
}
