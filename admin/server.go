package admin

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"connectrpc.com/connect"

	"quorumta/admin/api"
	"quorumta/admin/stats"
	"quorumta/cluster"
	"quorumta/cluster/group"
	"quorumta/cluster/health"
	"quorumta/cluster/wire"
	"quorumta/internal/rpc"
	"quorumta/mail"
	"quorumta/queue"
	"quorumta/queue/event"
	"quorumta/queue/intake"
	"quorumta/queue/kv"
	"quorumta/queue/leader"
	"quorumta/queue/query"
	"quorumta/queue/state"
	"quorumta/telemetry/transcript"
)

// callDrain is the RPC that tells a node to start draining. The response is empty unless it has been told
// before.
const callDrain rpc.Method[rpc.Raw, rpc.Raw] = "admin.drain"

// maxPageLimit is the largest page size of a list.
const maxPageLimit = 1000

// Server implements the admin API of one node.
type Server struct {
	node  *cluster.Node
	queue *queue.Queue
	drain func()
	// drainRequested is set by the first callDrain.
	drainRequested atomic.Bool

	caHash [32]byte
	backup BackupFunc
	// explain may be nil.
	explain Explainer
	// bounce returns a message to its sender.
	bounce  Bouncer
	sites   Sites
	rates   Rates
	domains Domains

	deliveryTests DeliveryTests

	authority   Authority
	ui          uiHooks
	log         *slog.Logger                     // set by SetLogger or by Serve
	localStatus func() api.LocalStatus           // may be nil
	drift       func(context.Context) *api.Drift // may be nil
	resolveName stats.NameResolver               // may be nil
	alertTester AlertTester                      // may be nil

	local          LocalNode
	configurations Configurations
	records        Records
	cursors        cursorCipher
	transcripts    transcript.Recorder

	processKey processKey
}

// NewServer returns the admin server of a node. It registers an RPC handler, so call it before the node runs.
// drain must start draining this node and return immediately.
func NewServer(node *cluster.Node, q *queue.Queue, drain func()) *Server {
	s := &Server{node: node, queue: q, drain: drain}
	registerCaptureRPCs(node, node.Name(), &s.transcripts)
	callDrain.Handle(node, func(context.Context, rpc.Raw) (rpc.Raw, error) {
		if s.drainRequested.Swap(true) {
			return []byte{1}, nil
		}
		s.drain()
		return nil, nil
	})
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

// SetExplainer sets the function that explains why recipients are waiting. Call it before Serve.
func (s *Server) SetExplainer(explainer Explainer) { s.explain = explainer }

// Bouncer returns a message to its sender: for all queued recipients if only is empty. It may fail like queue.Operate,
// or with queue.ErrRefused.
type Bouncer func(ctx context.Context, id mail.MessageID, only []uint32, by, reason string) error

// SetBouncer sets the function that returns a message to its sender. Call it before Serve.
func (s *Server) SetBouncer(f Bouncer) { s.bounce = f }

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
	case errors.Is(err, intake.ErrUnavailable), errors.Is(err, intake.ErrCommitUnknown), errors.Is(err, intake.ErrDiskFull), errors.Is(err, query.ErrNoMap), errors.Is(err, query.ErrNoReplica), errors.Is(err, kv.ErrLocalOnly),
		errors.Is(err, group.ErrNotLeader), errors.Is(err, group.ErrUnknownOutcome), errors.Is(err, context.DeadlineExceeded):
		code = connect.CodeUnavailable
	case errors.Is(err, leader.ErrStale), errors.Is(err, leader.ErrTooNew), errors.Is(err, queue.ErrRefused), errors.Is(err, queue.ErrNotResent):
		code = connect.CodeFailedPrecondition
	}
	return connect.NewError(code, err)
}

// failedPreconditionf formats an error with the code FailedPrecondition.
func failedPreconditionf(format string, args ...any) error {
	return connect.NewError(connect.CodeFailedPrecondition, fmt.Errorf(format, args...))
}

// invalidArgumentf formats an error with the code InvalidArgument.
func invalidArgumentf(format string, args ...any) error {
	return connect.NewError(connect.CodeInvalidArgument, fmt.Errorf(format, args...))
}

// replicaDigests returns the state digest of every replica of every shard.
func (s *Server) replicaDigests(ctx context.Context, q *api.DigestRequest) (*api.Digest, error) {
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

// drainNode tells a member to start draining. Unless forced, it refuses if that would delay mail.
func (s *Server) drainNode(ctx context.Context, q *api.DrainRequest) (*api.Result, error) {
	if err := s.checkMember(q.Node); err != nil {
		return nil, err
	}
	if !q.Force {
		if err := s.checkSafeToStop(ctx, q.Node); err != nil {
			return nil, err
		}
	}
	before := api.Status{Encryption: s.encryptionStatus()}
	repeated, err := callDrain.Call(ctx, s.node.Call, q.Node, nil)
	if err != nil {
		return nil, fmt.Errorf("cannot drain %s: %w", q.Node, err)
	}
	if len(repeated) > 0 {
		return api.UnchangedResult("already draining"), nil
	}
	done := api.ChangedResult(1)
	done.Warnings = before.RestartWarnings(q.Node)
	return done, nil
}

// checkSafeToStop returns an error if stopping the named node would delay mail. The only node of a cluster may
// stop unless that would lose an encryption key, or it would not start again.
func (s *Server) checkSafeToStop(ctx context.Context, name string) error {
	status, err := s.statusAfterStartCheck(ctx, name)
	if err != nil {
		return err
	}
	if reason := status.KeyLoss(name); reason != "" {
		return failedPreconditionf("cannot stop %s, because %s; %s", name, reason, api.KeyAdvice)
	}
	if reason, _ := status.RestartObstacle(name); reason != "" {
		return failedPreconditionf("cannot stop %s, because %s; to stop it anyway, use --force", name, reason)
	}
	if len(status.Nodes) == 1 {
		return nil
	}
	reason := status.StopImpact(name)
	if reason == "" {
		return nil
	}
	var down []string
	for _, n := range status.Nodes {
		if n.Name != name && (!n.Alive || n.Draining) {
			down = append(down, n.Name)
		}
	}
	first := "wait until the other nodes are ready and have caught up (see quorumta cluster status)"
	if len(down) > 0 {
		first = "start " + strings.Join(down, " and ") + " first"
	}
	return failedPreconditionf("cannot stop %s without delaying mail, because %s; %s, or use --force", name, reason, first)
}

// checkMember returns an error if name is not a member of the cluster.
func (s *Server) checkMember(name string) error {
	if !slices.ContainsFunc(s.node.Nodes(), func(n health.NodeStatus) bool { return n.Name == name }) {
		return invalidArgumentf("%q is not a member of the cluster; run quorumta cluster status to list the nodes", name)
	}
	return nil
}

// transferLeadership moves the leadership of a shard to the requested node.
func (s *Server) transferLeadership(ctx context.Context, q *api.TransferRequest) (*api.Result, error) {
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

// listMessages returns one page of the selected messages in the queue, now or at a past time.
func (s *Server) listMessages(ctx context.Context, q *api.ListRequest) (*api.ListResponse, error) {
	if q.Limit < 0 || q.Limit > maxPageLimit {
		return nil, invalidArgumentf("the limit must be between 1 and %d", maxPageLimit)
	}
	if q.Limit == 0 {
		q.Limit = 100
	}
	if q.At != nil {
		return s.listAt(ctx, q)
	}
	selected, err := s.scopedSelection(ctx, q.Selection)
	if err != nil {
		return nil, err
	}
	page, err := s.queue.List(ctx, selected, q.Cursor, q.Limit)
	if err != nil {
		return nil, err
	}
	now := time.Now()
	out := &api.ListResponse{Messages: []api.Message{}, Cursor: page.Cursor, Stale: page.Stale}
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
func (s *Server) showMessage(ctx context.Context, q *api.ShowRequest) (*api.ShowResponse, error) {
	id, err := mail.ParseMessageID(string(q.ID))
	if err != nil {
		return nil, invalidArgumentf("%q: %v", q.ID, err)
	}
	m, records, err := s.queue.Show(ctx, id)
	if err != nil {
		return nil, err
	}
	if q.At != nil {
		return s.showAt(ctx, id, records, q.At.Time)
	}
	view := s.messageView(ctx, records, m)
	records = view.History
	out := &api.ShowResponse{History: []api.Event{}, Recipients: RecipientStates(records, view.Message, time.Now())}
	if view.Message != nil {
		out.Message = new(presentMessage(&view, m, time.Now()))
		s.explainRecipients(ctx, out.Message, q.Routes)
	} else {
		out.RetainedUntil = optionalTime(s.queue.RetainedUntil(records))
	}
	to := HistoryRecipients(records)
	for _, r := range records {
		out.History = append(out.History, visibleEvents(ctx, r, to)...)
	}
	s.addResends(ctx, out, records)
	return out, s.addNotification(ctx, out, records)
}

// HistoryRecipients returns a message's recipients by index, including those added by alias expansion and
// edits.
func HistoryRecipients(records []state.Record) []string {
	var to []string
	for _, r := range records {
		switch e := r.Event.(type) {
		case *event.Accepted:
			if e.ID == r.ID {
				to = envelopeRecipients(e.Envelope)
			}
		case *event.Expanded:
			for _, into := range e.Children {
				to = append(to, childName(into))
			}
		case *event.Edited:
			for i := range e.Add {
				to = append(to, e.Add[i].Address.String())
			}
		}
	}
	return to
}

// streamEvents streams the events of one message or of all messages, and follows new ones if requested.
func (s *Server) streamEvents(ctx context.Context, q *connect.Request[api.EventsRequest], out *connect.ServerStream[api.NumberedEvent]) error {
	return s.sendEvents(ctx, q.Msg, out.Send)
}

// sendEvents calls send for each event that matches a request.
func (s *Server) sendEvents(ctx context.Context, q *api.EventsRequest, send func(*api.NumberedEvent) error) error {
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
	cache := recipientCache{server: s}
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
