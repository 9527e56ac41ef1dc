package e2e

import (
	"bytes"
	"context"
	"database/sql"
	"encoding/csv"
	"fmt"
	"maps"
	"os/exec"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/parquet-go/parquet-go"
	_ "modernc.org/sqlite" // for the copy

	"quorumta/admin/api"
	"quorumta/bench/harness"
	"quorumta/bench/load"
	"quorumta/bench/sink"
	"quorumta/internal/testenv"
)

// exportedRow holds some columns of the event table.
type exportedRow struct {
	Number     string   `parquet:"number,optional" json:"number"`
	Event      string   `parquet:"event,optional" json:"event"`
	Subject    string   `parquet:"subject,optional" json:"subject"`
	Recipients []string `parquet:"recipients,list" json:"recipients"`
}

func jsonRows(t *testing.T, text string) (rows []exportedRow) {
	for line := range strings.Lines(text) {
		rows = append(rows, exportedRow{})
		decode(t, line, &rows[len(rows)-1])
	}
	return rows
}

func byEvent(rows []exportedRow) map[string]int {
	counts := map[string]int{}
	for _, r := range rows {
		counts[r.Event]++
	}
	return counts
}

// The copy-events example stores each event once, although it is killed ten times and nodes are killed too.
// The exported tables contain the same events.
func TestEventExportIsCompleteDespiteFailures(t *testing.T) {
	t.Parallel()
	python := testenv.RequireProgram(t, "python3", "python3")
	tr := startTrial(t, harness.TrialOptions{Nodes: 3})
	nodes, dir := tr.Cluster.Nodes, t.TempDir()
	awaitNewestFormat(t, tr.Cluster)
	must(t, "cluster", "token", "--role", "viewer", "--name", "copy", "--dir", filepath.Join(dir, "token"), "--config", nodes[0].Config)
	var admins []string
	for _, n := range nodes {
		admins = append(admins, adminAddress(t, n.Config))
	}
	copied := func() (numbers []string) {
		db, err := sql.Open("sqlite", filepath.Join(dir, "copy.db")+"?_pragma=busy_timeout(5000)")
		if err != nil {
			t.Fatal(err)
		}
		defer db.Close()
		var all string
		_ = db.QueryRow("select group_concat(number, ' ') from events").Scan(&all) // the table does not exist at first
		return slices.Sorted(slices.Values(strings.Fields(all)))
	}
	follow := func(i int) (kill func()) {
		cmd := exec.CommandContext(t.Context(), python,
			slices.Concat([]string{"../../deploy/examples/copy-events.py", filepath.Join(dir, "token"), filepath.Join(dir, "copy.db")},
				admins[i%3:], admins[:i%3])...)
		cmd.Stderr = t.Output()
		if err := cmd.Start(); err != nil {
			t.Fatal(err)
		}
		return func() { _, _ = cmd.Process.Kill(), cmd.Wait() }
	}
	ctx, stop := context.WithCancel(t.Context())
	loaded := make(chan error, 1)
	go func() {
		_, err := tr.Load(ctx, load.Options{Sessions: 6, Rate: 40, Recipients: 2, Size: 1000})
		loaded <- err
	}()
	for i := range 10 {
		before, kill := len(copied()), follow(i)
		waitFor(t, "the copy to grow", func(context.Context) bool { return len(copied()) > before })
		if i == 3 || i == 7 { // kill the node that it is querying
			nodes[i%3].Kill()
			before = len(copied())
			waitFor(t, "the copy to grow without its node", func(context.Context) bool { return len(copied()) > before+100 })
			startAndAwaitReady(t, nodes[i%3])
		}
		kill()
	}
	defer follow(0)()
	if stop(); <-loaded != nil || testSubmit(nodes[0].SMTP, "a@corp.example", "b@corp.example", "Subject: =1+1\r\n\r\n") != nil {
		t.Fatal("sending mail failed")
	}
	_ = testSubmit(nodes[0].SMTP, "a@corp.example", "no address", "")
	awaitTrialEmpty(t, tr)
	numbers := checkExportFormats(t, nodes[1])
	waitFor(t, "the copy to be complete", func(context.Context) bool { return len(copied()) >= len(numbers) })
	if got := copied(); !slices.Equal(got, numbers) || len(slices.Compact(got)) != len(numbers) {
		t.Errorf("the copy has %d events, want the %d of the history, each once", len(got), len(numbers))
	}
}

func startAndAwaitReady(t *testing.T, n *harness.Node) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), waitTimeout)
	defer cancel()
	if err := n.Start(); err != nil || n.WaitReady(ctx) != nil {
		t.Fatal(n.Name, "does not start", err)
	}
}

// checkExportFormats compares the export in each format with the output of "events", and returns the event
// numbers.
func checkExportFormats(t *testing.T, n *harness.Node) (numbers []string) {
	t.Helper()
	events := func(flags ...string) string {
		// Leadership is rebalanced after the restarts, and the command may fail temporarily meanwhile.
		return eventually(t, n, append([]string{"events", "--since", "1h"}, flags...)...)
	}
	want, rows := byEvent(jsonRows(t, events())), jsonRows(t, events("--format", "json"))
	file := []byte(events("--format", "parquet"))
	read, err := parquet.Read[exportedRow](bytes.NewReader(file), int64(len(file)))
	if err != nil || !maps.Equal(byEvent(read), want) || !maps.Equal(byEvent(rows), want) || want["refused"] == 0 || want["delivered"] < 100 {
		t.Errorf("counts by event: events %v, JSON %v, Parquet %v (error %v); want equal counts with rejections and deliveries", want, byEvent(rows), byEvent(read), err)
	}
	if !slices.ContainsFunc(read, func(r exportedRow) bool {
		return r.Subject == "=1+1" && slices.Equal(r.Recipients, []string{"b@corp.example"})
	}) {
		t.Error("the Parquet export lacks the subject or its recipient")
	}
	text := events("--format", "csv")
	if cells, err := csv.NewReader(strings.NewReader(text)).ReadAll(); err != nil || len(cells) != len(rows)+1 || !strings.Contains(text, ",'=1+1,") {
		t.Errorf("CSV has %d rows, want %d and the formula escaped (error %v)", len(cells)-1, len(rows), err)
	}
	for _, r := range rows {
		if r.Event != "refused" {
			numbers = append(numbers, r.Number)
		}
	}
	slices.Sort(numbers)
	return numbers
}

// --at shows the queue as it was, with wait reasons, after the messages have left it.
func TestQueueListAtShowsPastState(t *testing.T) {
	t.Parallel()
	tr := startTrial(t, harness.TrialOptions{Nodes: 1, Sink: sink.Mode{Action: sink.Defer}})
	n := tr.Cluster.Nodes[0]
	list := func(flags ...string) (l api.ListResponse) {
		decode(t, must(t, append([]string{"queue", "list", "--json", "--config", n.Config}, flags...)...), &l)
		return l
	}
	for i := range 3 {
		if err := testSubmit(n.SMTP, "a@corp.example", fmt.Sprint(i, "@b.example"), "Subject: x\r\n\r\n"); err != nil {
			t.Fatal(err)
		}
	}
	waitFor(t, "all messages to be deferred", func(context.Context) bool { return len(list("--state", "deferred").Messages) == 3 })
	id := string(list().Messages[1].ID)
	must(t, "queue", "hold", id, "--reason", "a look at it", "--config", n.Config)
	old, cutoff := list(), time.Now().Truncate(time.Second).Add(time.Second)
	at := cutoff.Format("2006-01-02T15:04:05")
	time.Sleep(time.Until(cutoff) + 10*time.Millisecond) // --at has a resolution of one second
	if err := tr.Sink.SetMode(sink.Mode{}); err != nil {
		t.Fatal(err)
	}
	must(t, "queue", "release", id, "--config", n.Config)
	must(t, "queue", "retry", "--all", "--config", n.Config)
	awaitTrialEmpty(t, tr)

	got := list("--at", at, "--limit", "2")
	got.Messages = append(got.Messages, list("--at", at, "--cursor", got.Cursor).Messages...)
	for i := range got.Messages {
		r := &got.Messages[i].Recipients[0]
		if held := got.Messages[i].Held; !held && (r.WaitReason == nil || r.WaitReason.Kind != "time" || !strings.Contains(r.WaitReason.Reason, r.Reply)) {
			t.Errorf("recipient %+v has wait reason %+v, want its next attempt with the last reply", r, r.WaitReason)
		}
		r.WaitReason = nil
	}
	if !reflect.DeepEqual(got.Messages, old.Messages) {
		t.Errorf("the queue was\n%+v\nbut queue list --at returned\n%+v", old.Messages, got.Messages)
	}
	if output := must(t, "queue", "show", id, "--at", at, "--config", n.Config); !strings.Contains(output, "a look at it") ||
		strings.Contains(output, "delivered") {
		t.Errorf("queue show --at printed\n%s\nwant the hold reason and no delivery", output)
	}
	if len(list("--at", at, "--state", "held").Messages) != 1 || len(list("--at", "1h").Messages)+len(list("--at", "now").Messages) != 0 {
		t.Error("queue list --at: want one held message then, and none an hour ago or now")
	}
	mustFail(t, 1, "before the start of the history", "queue", "list", "--at", "30d", "--config", n.Config)
	mustFail(t, 1, "did not exist at that time", "queue", "show", id, "--at", "1h", "--config", n.Config)
}
