package alert

import (
	"context"
	"log/slog"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/common/expfmt"
	"github.com/prometheus/common/model"

	dto "github.com/prometheus/client_model/go"

	"quorumta/admin/api"
)

// watched is a Watcher whose metrics and clock the test controls.
type watched struct {
	*Watcher
	t     *testing.T
	page  string
	log   strings.Builder
	now   time.Time
	peers map[string]bool
	down  func() []api.Alert
}

func watch(t *testing.T) *watched {
	w := &watched{t: t, now: time.Unix(1_800_000_000, 0)}
	w.Watcher = New(Options{
		Node: "n1", Log: slog.New(slog.NewTextHandler(&w.log, nil)),
		Gather:  func() ([]*dto.MetricFamily, error) { return parseMetrics(w.page) },
		Cluster: func() Cluster { return Cluster{Peers: w.peers, Down: w.down()} },
	})
	w.down = func() []api.Alert { return nil }
	return w
}

// parseMetrics parses a page in the Prometheus text format.
func parseMetrics(page string) (all []*dto.MetricFamily, err error) {
	p := expfmt.NewTextParser(model.UTF8Validation)
	families, err := p.TextToMetricFamilies(strings.NewReader(page))
	for _, f := range families {
		all = append(all, f)
	}
	return all, err
}

// after advances the clock, evaluates the metrics in page, and returns the summaries of the firing alerts.
func (w *watched) after(d time.Duration, page string) string {
	w.t.Helper()
	w.now, w.page = w.now.Add(d), page
	w.Evaluate(w.now)
	var all []string
	for _, a := range w.Alerts() {
		all = append(all, a.Summary)
	}
	return strings.Join(all, "; ")
}

func TestAlertsFireAndResolve(t *testing.T) {
	w := watch(t)
	const due, leading = "# TYPE quorumta_queue_oldest_due_age_seconds gauge\nquorumta_queue_oldest_due_age_seconds ", "# TYPE quorumta_raft_has_leader gauge\nquorumta_raft_has_leader{shard=\"2\"} "
	for _, step := range []struct {
		after time.Duration
		page  string
		want  string
	}{
		{0, due + "3\n" + leading + "1\n", ""},
		{15 * time.Second, due + "3\n" + leading + "0\n", ""}, // an election raises no alert
		{15 * time.Second, due + "3\n" + leading + "0\n", "Shard 2 has no leader: its mail is delayed"},
		{15 * time.Second, due + "3\n" + leading + "1\n", ""},
		{5 * time.Minute, due + "1800\n" + leading + "1\n", ""}, // mail for a failing destination, after a failover
		{15 * time.Second, due + "2101\n" + leading + "1\n", ""},
		{time.Minute, due + "2161\n" + leading + "1\n", "Mail has been due for delivery for more than 35 minutes"},
	} {
		if got := w.after(step.after, step.page); got != step.want {
			t.Errorf("alerts at %v = %q, want %q", w.now, got, step.want)
		}
	}
	if log := w.log.String(); !strings.Contains(log, "level=ERROR msg=\"alarm: Shard 2 has no leader") || !strings.Contains(log, "alarm is over: Shard 2") {
		t.Errorf("log = %s, want the start and end of the alert for shard 2", log)
	}
}

// A counter that appears with its first event fires immediately, but one that predates the watcher does not.
func TestNewCounterFiresOnFirstEvent(t *testing.T) {
	w := watch(t)
	const full, dropped = "# TYPE quorumta_raft_disk_full_total counter\nquorumta_raft_disk_full_total ", "# TYPE quorumta_log_dropped_lines_total counter\nquorumta_log_dropped_lines_total "
	if got := w.after(0, full+"7\n"); got != "" {
		t.Errorf("alerts at the start = %s, want none", got)
	}
	if got := w.after(15*time.Second, full+"7\n"+dropped+"1\n"); !strings.Contains(got, "Log lines are being dropped") {
		t.Errorf("alerts after a first event = %q, want the one about dropped log lines", got)
	}
	if got := w.after(15*time.Second, full+"8\n"+dropped+"1\n"); !strings.HasPrefix(got, "The disk is full; ") {
		t.Errorf("alerts = %q, want the critical one first", got)
	}
	if got := w.after(11*time.Minute, full+"8\n"+dropped+"1\n"); got != "" {
		t.Errorf("alerts after 11 minutes = %s, want none", got)
	}
}

func TestRatioNoticeAppearsAndEnds(t *testing.T) {
	w := watch(t)
	page := func(succeeded, later string) string {
		return "# TYPE quorumta_smtp_replies_total counter\nquorumta_smtp_replies_total{class=\"2yz\"} " +
			succeeded + "\nquorumta_smtp_replies_total{class=\"4yz\"} " + later + "\n"
	}
	w.after(0, page("1000", "0"))
	w.after(time.Minute, page("1900", "100"))
	if got := w.after(5*time.Minute, page("2800", "200")); got != "" || len(w.Problems()) != 1 {
		t.Errorf("alerts with 10%% 4xx replies = %q in %v, want only a notice", got, w.Problems())
	}
	w.after(6*time.Minute, page("9000", "200"))
	if got := w.Problems(); len(got) > 0 {
		t.Errorf("problems after the 4xx replies stopped = %v, want none", got)
	}
}

// A node that has just started has not reached the others yet.
func TestNoNodeDownAlertAtFirstEvaluation(t *testing.T) {
	w := watch(t)
	w.down = func() []api.Alert { return []api.Alert{{Name: "QuorumtaNodeDown", Summary: "Node n2 is gone"}} }
	if got := w.after(0, ""); got != "" {
		t.Errorf("alerts at the start = %s, want none", got)
	}
	if got := w.after(evalInterval, ""); got != "Node n2 is gone" {
		t.Errorf("alerts at the second evaluation = %q, want n2 reported as down", got)
	}
}

// A node that goes down is reported within seconds, without waiting for the next regular evaluation.
func TestNodeDownIsReportedPromptly(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var gone atomic.Bool
		w := watch(t)
		w.down = func() []api.Alert {
			if gone.Load() {
				return []api.Alert{{Name: "QuorumtaNodeDown", Summary: "Node n2 is gone"}}
			}
			return nil
		}
		ctx, end := context.WithCancel(t.Context())
		defer synctest.Wait()
		defer end()
		go func() { _ = w.Run(ctx) }()
		time.Sleep(2*evalInterval + time.Second)
		gone.Store(true)
		time.Sleep(downDelay + time.Second)
		synctest.Wait()
		if len(w.LocalAlerts()) != 1 {
			t.Errorf("alerts %v after the node went down = %v, want 1", downDelay+time.Second, w.LocalAlerts())
		}
		gone.Store(false)
		time.Sleep(downDelay + time.Second)
		synctest.Wait()
		if len(w.LocalAlerts()) != 0 {
			t.Errorf("alerts after the node returned = %v, want none", w.LocalAlerts())
		}
	})
}

// Another node may clear its alert slightly later than this one. The copy of that alert must not remain until
// the next regular evaluation.
func TestOtherNodesAlertsAreRefetchedAfterNodeReturns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const returns = 2*evalInterval + time.Second
		w, start := watch(t), time.Now()
		downUntil := func(end time.Duration) []api.Alert {
			if time.Since(start) < end {
				return []api.Alert{{Name: "QuorumtaNodeDown", Summary: "Node n2 is gone"}}
			}
			return nil
		}
		w.down = func() []api.Alert { return downUntil(returns) }
		w.peers = map[string]bool{"n3": true}
		w.o.Fetch = func(context.Context, string, ReportRequest) (Report, error) {
			return Report{Observed: downUntil(returns + downDelay + time.Second)}, nil
		}
		ctx, end := context.WithCancel(t.Context())
		defer synctest.Wait()
		defer end()
		go func() { _ = w.Run(ctx) }()
		time.Sleep(returns + 8*time.Second)
		if all := w.Alerts(); len(all) != 0 {
			t.Errorf("alerts 8 s after the node returned = %v, want none", all)
		}
	})
}

// A member that is unresponsive for two seconds, as during a reconnect, raises no alert, even if a regular
// evaluation is due then.
func TestBriefOutageRaisesNoAlert(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, start := watch(t), time.Now()
		w.down = func() []api.Alert {
			if (time.Since(start) - 3*evalInterval).Abs() < time.Second {
				return []api.Alert{{Name: "QuorumtaNodeDown", Summary: "Node n2 is gone"}}
			}
			return nil
		}
		ctx, end := context.WithCancel(t.Context())
		defer synctest.Wait()
		defer end()
		go func() { _ = w.Run(ctx) }()
		for range 5 * evalInterval / time.Second {
			time.Sleep(time.Second)
			if all := w.LocalAlerts(); len(all) > 0 {
				t.Fatalf("alerts after %v = %v, want none", time.Since(start), all)
			}
		}
	})
}

// Nodes that start together connect one after another, which raises no alert.
func TestClusterStartupRaisesNoAlert(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, start := watch(t), time.Now()
		w.down = func() (gone []api.Alert) {
			for name, after := range map[string]time.Duration{"n2": time.Second, "n3": 10 * time.Second} {
				if time.Since(start) < after {
					gone = append(gone, api.Alert{Name: "QuorumtaNodeDown", Summary: "Node " + name + " is gone"})
				}
			}
			return gone
		}
		ctx, end := context.WithCancel(t.Context())
		defer synctest.Wait()
		defer end()
		go func() { _ = w.Run(ctx) }()
		for range 2 * evalInterval / time.Second {
			time.Sleep(time.Second)
			if all := w.LocalAlerts(); len(all) > 0 {
				t.Fatalf("alerts after %v = %v, want none", time.Since(start), all)
			}
		}
	})
}

// Mail does not depend on the control group's leader, so its absence pages nobody.
func TestLeaderlessControlGroupRaisesNoShardAlert(t *testing.T) {
	w := watch(t)
	for range 3 {
		w.after(evalInterval, "# TYPE quorumta_raft_has_leader gauge\nquorumta_raft_has_leader{shard=\"0\"} 0\nquorumta_raft_has_leader{shard=\"1\"} 0\n")
	}
	if all := w.Alerts(); len(all) != 1 || !strings.HasPrefix(all[0].Summary, "Shard 1 ") {
		t.Errorf("alerts = %+v, want only one, for shard 1", all)
	}
}

func TestCloneAlertNamesTheClone(t *testing.T) {
	w := watch(t)
	const none = "# TYPE quorumta_raft_rejected_clones_total counter\nquorumta_raft_rejected_clones_total 0\n"
	w.after(0, none)
	got := w.after(evalInterval, none+"quorumta_raft_rejected_clones_total{member=\"n3\"} 1\n")
	if !strings.HasSuffix(got, "node n3") || w.Alerts()[0].Node != "" {
		t.Errorf("alerts = %+v, want one that names n3 and not the observing node", w.Alerts())
	}
}

func TestEachCertificateHasItsOwnThreshold(t *testing.T) {
	const page = `# TYPE quorumta_smtp_certificate_expiry_seconds gauge
quorumta_smtp_certificate_expiry_seconds{certificate="short"} 400000
quorumta_smtp_certificate_expiry_seconds{certificate="long"} 400000
# TYPE quorumta_smtp_certificate_warning_seconds gauge
quorumta_smtp_certificate_warning_seconds{certificate="short"} 86400
quorumta_smtp_certificate_warning_seconds{certificate="long"} 1209600
`
	if got, want := watch(t).after(0, page), "The certificate long expires soon or has expired"; got != want {
		t.Errorf("alerts = %q, want %q", got, want)
	}
}
