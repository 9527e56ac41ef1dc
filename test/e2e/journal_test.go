package e2e

import (
	"context"
	"flag"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"quorumta/bench/harness"
	"quorumta/smtp/smtptest"
)

var journalKills = flag.Int("journal.kills", 1, "how often TestJournalWhileNodesDie kills a node")

// queueID matches the IDs in our Received headers. A journal report has its own ID first, then that of the
// journaled message.
var queueID = regexp.MustCompile(`\sid\s+([0-9a-z]{20})\b`)

// Nodes are killed while mail arrives, some of it large. Every message that was accepted or delivered has a
// journal report that contains all of it. The report is sent once, unless it is recorded as in doubt.
func TestJournalWhileNodesDie(t *testing.T) {
	t.Parallel()
	hop, archive := new(smtptest.NextHop), new(smtptest.NextHop)
	rows := fmt.Sprintf("routers:\n  - {name: archive, if: 'rcpt.domain == \"archive.example\"', hosts: [%q]}\n  - {name: out, hosts: [%q], journal: all@archive.example}\n",
		archive.Start(t), hop.Start(t))
	c := startCluster(t, harness.ClusterOptions{Nodes: 3, Edit: func(name string, config []byte) []byte {
		return quickRetry(name, routing.ReplaceAllLiteral(config, []byte(rows)))
	}})
	accepted := killUnderLoad(t, c, *journalKills)
	waitEmpty(t, c)
	doubts := map[string]int{}
	for line := range strings.Lines(eventually(t, c.Nodes[0], "events")) {
		var e struct{ Event, ID string }
		if decode(t, line, &e); e.Event == "in_doubt" {
			doubts[e.ID]++
		}
	}
	copies, reports, twice := map[string]int{}, map[string]smtptest.Message{}, 0
	for _, r := range archive.Messages() {
		ids := queueID.FindAllStringSubmatch(r.Content, 2)
		report, message := ids[0][1], ids[1][1]
		if copies[message]++; copies[message] > 1+doubts[report] {
			t.Errorf("%s has %d journal reports, but only %d are recorded as in doubt", message, copies[message], doubts[report])
		}
		reports[message], twice = r, twice+min(copies[message]-1, 1)
	}
	for _, m := range hop.Messages() {
		id := queueID.FindStringSubmatch(m.Content)[1]
		if r := reports[id].Content; !strings.Contains(r, m.Content) || !strings.Contains(r, "\r\nRecipient: ann@x.example\r\n") {
			t.Errorf("%s was delivered with %d bytes, but its journal report (%d bytes) lacks the content or recipient", id, len(m.Content), len(r))
		}
		subject, _, _ := strings.Cut(m.Content[strings.Index(m.Content, "Subject: "):], "\r\n")
		delete(accepted, subject)
	}
	if len(accepted) > 0 {
		t.Errorf("accepted and not delivered: %v", accepted)
	}
	t.Logf("%d kills, %d deliveries, %d messages with a report, %d second reports, all in doubt", *journalKills, len(hop.Messages()), len(reports), twice)
}

// killUnderLoad sends mail while it kills and restarts nodes in turn. It returns the Subject headers of the
// accepted messages.
func killUnderLoad(t *testing.T, c *harness.Cluster, kills int) map[string]bool {
	var mu sync.Mutex
	var sent, acceptedCount atomic.Int64
	accepted := map[string]bool{}
	ctx, stop := context.WithCancel(t.Context())
	var clients sync.WaitGroup
	defer clients.Wait()
	defer stop()
	for i := range 6 {
		clients.Go(func() {
			pace := time.NewTicker(time.Second / time.Duration(min(5*kills+5, 100)))
			defer pace.Stop()
			for ; ctx.Err() == nil; <-pace.C {
				n, body := sent.Add(1), "x\r\n"
				if n%40 == 0 {
					body = largeBody
				}
				subject := fmt.Sprintf("Subject: %d", n)
				if testSubmit(c.Nodes[i%3].SMTP, "me@us.example", "ann@x.example", subject+"\r\n\r\n"+body) == nil {
					mu.Lock()
					accepted[subject] = true
					mu.Unlock()
					acceptedCount.Add(1)
				}
			}
		})
	}
	flows := func() {
		until := acceptedCount.Load() + int64(min(40*kills, 200))
		waitFor(t, "mail to be accepted", func(context.Context) bool { return acceptedCount.Load() >= until })
	}
	for k := range kills {
		flows()
		n := c.Nodes[k%3]
		n.Kill()
		flows()
		if err := n.Start(); err != nil {
			t.Fatal(err)
		}
		if err := n.WaitReady(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
	return accepted
}

// Neither a permanent rejection nor the end of the retry schedule discards a journal report. The archive
// receives it once it is fixed.
func TestRejectedJournalReportStaysQueued(t *testing.T) {
	t.Parallel()
	hop := newDeferringHop()
	c := startCluster(t, harness.ClusterOptions{Nodes: 1, Smarthost: hop.Start(t), Edit: func(_ string, config []byte) []byte {
		text := replaceOnce(t, string(config), "F 2h 15m, G 16h 1h 1.5, F 4d 6h", "F 1s 1s")
		text = replaceOnce(t, text, "    - {name: loopback,", "    - {name: all, journal: later@archive.example}\n    - {name: loopback,")
		return []byte(replaceOnce(t, text, "\nrouters:", "\nrouters:\n  - {name: watched, if: 'header[\"Subject\"] == \"secret\"', journal: bad@archive.example}\n#"))
	}})
	n := c.Nodes[0]
	if err := testSubmit(n.SMTP, "me@us.example", "ann@x.example", "Subject: secret\r\n\r\nx\r\n"); err != nil {
		t.Fatal(err)
	}
	rejections := regexp.MustCompile(`(?m)^quorumta_delivery_journal_refused_total(\{.*\})? 2$`)
	waitFor(t, "one archive to reject the report, and its retries to expire at the other", func(context.Context) bool {
		return rejections.MatchString(metricsOf(t, n))
	})
	if events := eventually(t, n, "events"); strings.Contains(events, `"failed"`) || strings.Contains(events, `"expired"`) || len(hop.Messages()) != 1 {
		t.Errorf("the journal report was discarded, or a bounce was sent:\n%s", events)
	}
	hop.open.Store(true)
	eventually(t, n, "queue", "retry", "--all")
	waitFor(t, "the report to reach the archive that takes it", func(context.Context) bool { return len(hop.Messages()) == 2 })
	if r := hop.Messages()[1]; !slices.Equal(r.To, []string{"later@archive.example"}) || !strings.Contains(r.Content, "X-MS-Journal-Report:") {
		t.Errorf("the archive received %+v, want the journal report", r)
	}
	var count harness.QueueCount
	if err := n.Query(t.Context(), &count, "queue", "count"); err != nil || count.Total != 1 {
		t.Errorf("queue count = %+v, %v; want 1 while the other archive rejects the report", count, err)
	}
}
