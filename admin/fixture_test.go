package admin

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"net/netip"
	"testing"
	"time"

	"quorumta/admin/api"
	"quorumta/admin/audit"
	"quorumta/admin/rejectlog"
	"quorumta/admin/stats"
	"quorumta/cluster"
	"quorumta/internal/formatversion"
	"quorumta/internal/rpc"
	"quorumta/mail"
	"quorumta/queue"
	"quorumta/security/credential"
	"quorumta/telemetry/transcript"
)

// newDependencies returns those of a node that has no deliverer, configuration files or web UI, and whose records do
// not run. A test sets the others that its procedures need.
func newDependencies(t *testing.T, node *cluster.Node, q *queue.Queue) Dependencies {
	log := slog.New(slog.DiscardHandler)
	newRejectLog := func(discards bool) *rejectlog.Log {
		return rejectlog.New(rejectlog.Options{
			Dir: t.TempDir(), Node: node.Name(), Discards: discards, Retention: func() (time.Duration, bool) { return time.Hour, true },
			Peers: func() map[string]bool { return nil }, OnWritten: func() {}, Now: time.Now, Log: log,
		})
	}
	return Dependencies{
		Node: node, Queue: q, Destinations: NewDestinations(node, q, &fakeSites{}), Transcripts: new(transcript.Recorder), Log: log,
		Records: Records{
			Stats:      newCollector(t, q),
			Rejections: newRejectLog(false),
			Discards:   newRejectLog(true),
			Audit:      audit.New(audit.Options{Node: node.Name(), Queue: q, Log: log}),
		},
		Explain:      func(context.Context, mail.MessageID, bool) map[uint32]Explanation { return nil },
		Applications: fakeApplications{},
		Credentials: credential.New(rpc.Handlers{}, credential.Options{
			Entries: q.Entries(), Now: q.Now, FormatVersion: func() int { return formatversion.Newest }, Call: node.Call, Log: log,
			Peers: func() ([]string, bool) { return nil, true },
		}),
		ResolveName: func(context.Context, netip.Addr) (string, error) { return "", nil },
		Configurations: Configurations{
			List:        func() []api.StoredConfiguration { return nil },
			Unconfirmed: func() *api.UnconfirmedPush { return nil },
			Outdated:    func() bool { return false },
			Preview: func(context.Context, api.PreviewRequest, func(*api.PreviewPart) error) (*api.Preview, error) {
				return nil, errors.New("no configuration")
			},
		},
		SyncMap:      func(context.Context) error { return nil },
		LocalStatus:  func() api.LocalStatus { return api.LocalStatus{} },
		Drift:        func(context.Context) *api.Drift { return nil },
		FillProblems: func(*api.Status) {},
		Authority:    Authority{CA: func() string { return "" }},
		Accounts: Accounts{
			List:               func(context.Context) ([]api.Account, []string) { return nil, nil },
			DescribeCredential: func(string) string { return "" },
		},
		LookupWebUser: func(context.Context, string) WebUser { return NoWebUser },
	}
}

// loggingTo returns a copy of the node's server, with an Auditor of its own, that writes its log to w.
func (h *testNode) loggingTo(w io.Writer) *Server {
	s := new(*h.server)
	s.log = slog.New(slog.NewTextHandler(w, nil))
	s.Auditor = new(*s.Auditor)
	s.Auditor.log = s.log
	s.inProcess = s.authorize(s.Handler(), nil)
	return s
}

// newCollector returns empty statistics of a single node.
func newCollector(t *testing.T, q *queue.Queue) *stats.Collector {
	return stats.New(stats.Options{
		Dir: t.TempDir(), Shards: q.HostedShards, View: q.View, Peers: func() []string { return nil }, Now: time.Now, Log: slog.New(slog.DiscardHandler),
	})
}

// fakeSites implements Sites with a fixed list, and records the hosts of the last retry.
type fakeSites struct {
	all     []api.Site
	retried map[string]bool
}

func (f *fakeSites) All() []api.Site                             { return f.all }
func (f *fakeSites) Notable([]string, int) []api.Site            { return f.all }
func (f *fakeSites) SuspendedHops() (all, blocking []string)     { return nil, nil }
func (f *fakeSites) Lookup(string) (bool, string, []string)      { return false, "", nil }
func (f *fakeSites) SelectiveRouters(string) []string            { return nil }
func (f *fakeSites) WarmUps() []api.WarmUp                       { return nil }
func (f *fakeSites) Retry(hosts map[string]bool)                 { f.retried = hosts }
func (f *fakeSites) NextHopsOf(context.Context, string) []string { return nil }
func (f *fakeSites) CheckOverride(context.Context, string) error { return nil }
func (f *fakeSites) RetryPastCutoff()                            {}
func (f *fakeSites) Routes() map[string][]string                 { return nil }

// fakeApplications implements Applications for the declared applications shop and rival.
type fakeApplications struct{ keysUnknown bool }

func (fakeApplications) Configured() map[string]bool {
	return map[string]bool{"shop": true, "rival": true}
}

func (f fakeApplications) Keys(context.Context) (map[string]int, bool) {
	if f.keysUnknown {
		return nil, false
	}
	return map[string]int{"rival": 1}, true
}

func (fakeApplications) Describe(name string) api.Application {
	return api.Application{Name: name, Webhooks: []api.ApplicationWebhook{}}
}

func (fakeApplications) Quotas(context.Context, string) []api.Quota { return nil }

func (fakeApplications) Sandbox(string) *api.Sandbox { return nil }

func (fakeApplications) Settings(string) *api.ApplicationSettings { return nil }

func (fakeApplications) ExceededLimit(string) *api.ExceededLimit { return nil }

func (fakeApplications) WebhookAttempts(context.Context, string) api.WebhookAttempts {
	return api.WebhookAttempts{}
}
