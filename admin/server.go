package admin

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"slices"
	"time"

	"connectrpc.com/connect/v2"

	"quorumta/admin/api"
	"quorumta/admin/rejectlog"
	"quorumta/admin/stats"
	"quorumta/cluster"
	"quorumta/cluster/group"
	"quorumta/cluster/health"
	"quorumta/cluster/wire"
	"quorumta/mail"
	"quorumta/queue"
	"quorumta/queue/intake"
	"quorumta/queue/kv"
	"quorumta/queue/leader"
	"quorumta/queue/query"
	"quorumta/queue/state"
	"quorumta/queue/summary"
	"quorumta/security/credential"
	"quorumta/telemetry/transcript"
)

// maxPageLimit is the largest page size of a list.
const maxPageLimit = 1000

// Dependencies connects a Server to the rest of its node. All fields except WebLink are required. The functions are
// first called when the node runs.
type Dependencies struct {
	Node         *cluster.Node
	Queue        *queue.Queue
	Destinations *Destinations
	Records      Records
	// Transcripts is the recorder to which the node's SMTP server and client describe their sessions.
	Transcripts *transcript.Recorder
	Log         *slog.Logger

	// These fields concern mail.
	Explain       Explainer
	Bounce        Bouncer
	Applications  Applications
	Credentials   *credential.Store
	Rates         Rates
	Domains       Domains
	DeliveryTests DeliveryTests
	ResolveName   stats.NameResolver
	// NewClientExaminer returns the examiner for one list of clients.
	NewClientExaminer func() ClientExaminer

	// These fields concern the cluster and the node.
	Configurations Configurations
	Backup         BackupFunc
	Survive        Survivor
	TestAlert      AlertTester
	// Drain must start draining this node and return immediately.
	Drain func()
	// Reload reloads the node's configuration.
	Reload func(context.Context, api.ReloadRequest) (*api.ReloadResponse, error)
	// SyncMap waits until the node's cluster map includes every change that was committed before the call.
	SyncMap func(context.Context) error
	// LocalStatus returns this node's part of the status, Drift compares the members' local files, and FillProblems adds
	// the alerts.
	LocalStatus  func() api.LocalStatus
	Drift        func(context.Context) *api.Drift
	FillProblems func(*api.Status)

	// These fields concern access.
	Authority Authority
	// CAHash is the SHA-256 hash of the configured CA certificate.
	CAHash   [sha256.Size]byte
	Accounts Accounts
	// LookupWebUser reports whether a name can log in to the web UI of any node.
	LookupWebUser func(ctx context.Context, name string) WebUser
	// WebLink creates a web UI login link for a user and role. It is nil if the node has no web UI.
	WebLink func(name, role string) string
}

// Server serves the admin API of one node. It authorizes each request, and passes it to the service for its subject.
type Server struct {
	*clusterView
	queue *queue.Queue
	log   *slog.Logger

	// These fields are the services. Other components of the node use the exported ones too.
	Access       *AccessManager
	Auditor      *Auditor
	Configs      *ConfigurationManager
	Reporter     *StatusReporter
	applications *applicationReporter
	captures     *captureManager
	credentials  *credentialManager
	destinations *Destinations
	drains       *drainer
	editor       *messageEditor
	imports      *importer
	membership   *membershipManager
	messages     *messageReader
	rates        *rateManager
	reservations *reservationKeeper
	statistics   *statistics
	suppressions *suppressionList

	// These fields serve the procedures that only validate a request and pass it on.
	alertTester   AlertTester
	backup        BackupFunc
	deliveryTests DeliveryTests
	domains       Domains
	reloadNode    func(context.Context, api.ReloadRequest) (*api.ReloadResponse, error)
	survivor      Survivor
	webLink       func(name, role string) string // nil without a web UI

	// inProcess serves the clients returned by ClientFor. It is built once, because the web UI calls ClientFor for every page.
	inProcess http.Handler
}

// NewServer returns the admin server of a node. It registers RPC handlers, so call it before the node runs.
func NewServer(d Dependencies) *Server {
	view := &clusterView{node: d.Node, syncMap: d.SyncMap}
	s := &Server{
		clusterView: view, queue: d.Queue, log: d.Log, destinations: d.Destinations,
		alertTester: d.TestAlert, backup: d.Backup, deliveryTests: d.DeliveryTests, domains: d.Domains,
		reloadNode: d.Reload, survivor: d.Survive, webLink: d.WebLink,
	}
	records := d.Records
	s.messages = &messageReader{queue: d.Queue, rejections: records.Rejections, discards: records.Discards, drops: records.Drops, explain: d.Explain}
	s.editor = &messageEditor{messageReader: s.messages, destinations: d.Destinations, bounce: d.Bounce}
	s.imports = &importer{node: d.Node, queue: d.Queue}
	s.credentials = &credentialManager{clusterView: view, queue: d.Queue, store: d.Credentials, applications: d.Applications}
	s.suppressions = &suppressionList{queue: d.Queue}
	s.rates = &rateManager{clusterView: view, rates: d.Rates}
	s.captures = newCaptureManager(d.Node, d.Transcripts, d.Destinations)
	s.statistics = &statistics{
		node: d.Node, queue: d.Queue, stats: records.Stats, messages: s.messages, resolveName: d.ResolveName, newClientExaminer: d.NewClientExaminer,
	}
	s.applications = &applicationReporter{
		clusterView: view, queue: d.Queue, stats: records.Stats, messages: s.messages, destinations: d.Destinations, applications: d.Applications,
		credentials: s.credentials, fillProblems: d.FillProblems,
	}

	keys := &digestKeys{node: d.Node}
	s.Configs = &ConfigurationManager{clusterView: view, configurations: d.Configurations, digestKeys: keys}
	s.membership = &membershipManager{clusterView: view, authority: d.Authority, caHash: d.CAHash}
	s.reservations = &reservationKeeper{clusterView: view, log: d.Log}
	s.Reporter = newStatusReporter(&d, view, s.reservations, keys)
	s.drains = newDrainer(view, s.reservations, s.Reporter, d.Drain)

	s.Access = &AccessManager{
		clusterView: view, authority: d.Authority, trail: records.Audit, lookupWebUser: d.LookupWebUser, accounts: d.Accounts, credentials: s.credentials,
	}
	s.Auditor = &Auditor{
		node: d.Node, queue: d.Queue, trail: records.Audit, rejections: records.Rejections, messages: s.messages, wording: AuditWording(), log: d.Log,
	}
	s.inProcess = s.authorize(s.Handler(), nil)
	return s
}

// Explainer reports, by recipient index, why the recipients of a queued message are waiting and, if routes is
// set, how they would be routed. It omits what it does not know.
type Explainer func(ctx context.Context, id mail.MessageID, routes bool) map[uint32]Explanation

// Explanation is an Explainer's result for one recipient.
type Explanation struct {
	WaitReason *api.WaitReason
	Route      json.RawMessage
}

// Bouncer returns a message to its sender: for all queued recipients if only is empty. It may fail like queue.Operate,
// or with queue.ErrRefused.
type Bouncer func(ctx context.Context, id mail.MessageID, only []uint32, by, reason string) error

// withConnectCode wraps err with the matching Connect code, unless it already has one. The code of a failed RPC to
// another node does not count, because the client would see only that RPC's error.
func withConnectCode(err error) error {
	var connectErr *connect.Error
	code := connect.CodeInternal
	switch {
	case errors.Is(err, wire.ErrUnreachable), errors.Is(err, query.ErrIncomplete):
		code = connect.CodeUnavailable
	case errors.As(err, &connectErr):
		return err
	case errors.Is(err, leader.ErrNotFound):
		code = connect.CodeNotFound
	case errors.Is(err, intake.ErrUnavailable), errors.Is(err, intake.ErrCommitUnknown), errors.Is(err, intake.ErrDiskFull),
		errors.Is(err, query.ErrNoMap), errors.Is(err, query.ErrNoReplica), errors.Is(err, kv.ErrLocalOnly),
		errors.Is(err, group.ErrNotLeader), errors.Is(err, group.ErrUnknownOutcome), errors.Is(err, context.DeadlineExceeded):
		code = connect.CodeUnavailable
	case errors.Is(err, leader.ErrStale), errors.Is(err, leader.ErrTooNew), errors.Is(err, queue.ErrRefused), errors.Is(err, queue.ErrNotResent):
		code = connect.CodeFailedPrecondition
	}
	return api.NewError(code, err)
}

// failedPreconditionf formats an error with the code FailedPrecondition.
func failedPreconditionf(format string, args ...any) error {
	return api.NewError(connect.CodeFailedPrecondition, fmt.Errorf(format, args...))
}

// invalidArgumentf formats an error with the code InvalidArgument.
func invalidArgumentf(format string, args ...any) error {
	return api.NewError(connect.CodeInvalidArgument, fmt.Errorf(format, args...))
}

// replicaDigests returns the state digest of every replica of every shard.
func (s *StatusReporter) replicaDigests(ctx context.Context, q *api.DigestRequest) (*api.Digest, error) {
	digests, err := s.node.Digest(ctx, q.Deep)
	if err != nil {
		return nil, err
	}
	out := &api.Digest{Shards: []api.ShardDigest{}}
	for _, d := range digests {
		shard := api.ShardDigest{ID: d.ID}
		for _, r := range d.Replicas {
			shard.Replicas = append(shard.Replicas, api.ReplicaDigest{
				Node: r.Node, Applied: r.Applied, Chain: r.Chain, SHA256: r.SHA256, Error: r.Error,
			})
		}
		out.Shards = append(out.Shards, shard)
	}
	return out, nil
}

// checkMember returns an error if name is not a member of the cluster.
func (s *clusterView) checkMember(name string) error {
	if !slices.ContainsFunc(s.node.Nodes(), func(n health.NodeStatus) bool { return n.Name == name }) {
		return invalidArgumentf("%q is not a member of the cluster; run quorumta cluster status to list the nodes", name)
	}
	return nil
}

// transferLeadership moves the leadership of a shard to the requested node.
func (s *membershipManager) transferLeadership(ctx context.Context, q *api.TransferRequest) (*api.Result, error) {
	// Shard 0 is the control group. A node that has just joined does not know the shards yet.
	if shards := s.node.Shards(); q.Shard != 0 && len(shards) > 0 && !slices.Contains(shards, q.Shard) {
		return nil, invalidArgumentf("shard %d does not exist; run quorumta cluster status to list the shards", q.Shard)
	}
	if err := s.checkMember(q.Node); err != nil {
		return nil, err
	}
	before := s.node.Leader(q.Shard)
	if err := s.node.Transfer(ctx, q.Shard, q.Node); err != nil {
		return nil, fmt.Errorf("cannot transfer the leadership of shard %d to %s: %w", q.Shard, q.Node, err)
	}
	if before == q.Node {
		return api.UnchangedResult("already the leader"), nil
	}
	return api.ChangedResult(1), nil
}

// IsStale reports whether this node may lack the latest state of a shard. It does not block.
func (s *Server) IsStale() bool {
	stale, err := s.queue.StaleEntryShards()
	return err != nil || len(stale) > 0
}

// messageReader lists, searches and shows messages, their events and rejections.
type messageReader struct {
	queue                *queue.Queue
	rejections, discards *rejectlog.Log
	drops                DropSearch
	explain              Explainer
	// cursors seals the cursors that limited callers get.
	cursors cursorCipher
}

// listMessages returns one page of the selected messages in the queue, now or at a past time.
func (s *messageReader) listMessages(ctx context.Context, q *api.ListRequest) (*api.ListResponse, error) {
	if q.Limit < 0 || q.Limit > maxPageLimit {
		return nil, invalidArgumentf("the limit must be between 1 and %d", maxPageLimit)
	}
	if q.Limit == 0 {
		q.Limit = 100
	}
	if q.At != nil {
		return s.listAt(ctx, q)
	}
	selected, err := scopedSelection(ctx, q.Selection)
	if err != nil {
		return nil, err
	}
	page, err := s.queue.List(ctx, selected, q.Cursor, q.Limit)
	if err != nil {
		return nil, err
	}
	now := time.Now()
	out := &api.ListResponse{Messages: []api.Message{}, Cursor: page.Cursor, Stale: page.Stale}
	if q.WithDrops {
		out.Drops = s.drops.find(ctx, selected)
	}
	for _, m := range page.Messages {
		if view := s.messageView(ctx, nil, m); view.Message != nil {
			out.Messages = append(out.Messages, presentMessage(&view, m, now))
		}
	}
	if q.WaitReasons {
		s.fillWaitReasons(ctx, out.Messages[:min(len(out.Messages), maxExplainedMessages)])
	}
	return out, nil
}

// showMessage returns a message's state and history, now or at a past time.
func (s *messageReader) showMessage(ctx context.Context, q *api.ShowRequest) (*api.ShowResponse, error) {
	id, err := mail.ParseMessageID(string(q.ID))
	if err != nil {
		return nil, invalidArgumentf("%q: %v", q.ID, err)
	}
	m, records, stale, err := s.queue.Lookup(ctx, id)
	if err != nil {
		return nil, err
	}
	var out *api.ShowResponse
	if q.At != nil {
		out, err = s.showAt(ctx, id, records, q.At.Time)
	} else {
		out, err = s.showNow(ctx, m, records, q.Routes)
	}
	if err == nil && stale {
		out.Stale = []uint16{id.Shard()}
	}
	return out, err
}

// showNow returns the current state and the history of a message. m is nil if it has completed.
func (s *messageReader) showNow(ctx context.Context, m *state.Message, records []state.Record, withRoutes bool) (*api.ShowResponse, error) {
	view := s.messageView(ctx, records, m)
	records = view.History
	out := &api.ShowResponse{History: []api.Event{}, Recipients: RecipientStates(records, view.Message, time.Now())}
	if view.Message != nil {
		out.Message = new(presentMessage(&view, m, time.Now()))
		s.explainRecipients(ctx, out.Message, withRoutes)
	} else {
		out.RetainedUntil = optionalTime(s.queue.RetainedUntil(records))
	}
	to := summary.Names(records)
	for _, r := range records {
		out.History = append(out.History, visibleEvents(ctx, r, to)...)
	}
	s.addResends(ctx, out, records)
	return out, s.addNotification(ctx, out, records)
}

// streamEvents streams the events of one message or of all messages, and follows new ones if requested.
func (s *messageReader) streamEvents(ctx context.Context, q *api.EventsRequest, send func(*api.NumberedEvent) error) error {
	return s.sendEvents(ctx, q, send)
}

// sendEvents calls send for each event that matches a request.
func (s *messageReader) sendEvents(ctx context.Context, q *api.EventsRequest, send func(*api.NumberedEvent) error) error {
	id := q.ID
	if id != "" {
		parsed, err := mail.ParseMessageID(string(id))
		if err != nil {
			return invalidArgumentf("%q: %v", id, err)
		}
		id = parsed
	}
	if q.Rejections || q.Numbered || q.Since != nil || q.Until != nil || q.Recipient != "" || selectsMessages(q) {
		return s.streamChronologically(ctx, id, q, send)
	}
	cache := recipientCache{messages: s}
	var streamErr error
	err := s.queue.EachRecord(ctx, id, q.Follow, func(r state.Record) bool {
		var visible *visibleRecord
		visible, streamErr = cache.lookup(ctx, r)
		if visible == nil {
			return streamErr == nil
		}
		for _, e := range visibleEvents(ctx, visible.Record, visible.to) {
			streamErr = send(&api.NumberedEvent{Event: e})
			if streamErr != nil {
				return false
			}
		}
		return true
	})
	if streamErr != nil {
		return streamErr
	}
	if err != nil && !(q.Follow && errors.Is(err, context.Canceled)) {
		return withConnectCode(err)
	}
	return nil
}
