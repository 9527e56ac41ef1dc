package delegation

import (
	"context"
	"crypto/rand"
	"time"

	"go.opentelemetry.io/otel/trace"

	"quorumta/delivery/transport"
	"quorumta/internal/rpc"
	"quorumta/mail"
	"quorumta/policy/providers"
	"quorumta/queue/event"
	"quorumta/security/tlspolicy"
)

// method is the only RPC of a delegation. The leader's first request has the Task. Each response has the helper's
// next Step, if one arises within pollWait, and the following request has the Response to it. The calls therefore also
// show each node that the other is alive. A failed call is never repeated: it ends the delegation.
const method rpc.Method[request, Step] = "delivery.delegate"

const (
	pollWait = time.Second
	// callTimeout is how long the leader waits for a response, and sessionTTL how long the helper waits for a request.
	callTimeout = 5 * time.Second
	sessionTTL  = 10 * time.Second
	// PermitTTL is how long a permission for the final dot is valid, counted from the helper's request. It limits
	// the time by which a delivery can overtake a hold.
	PermitTTL = time.Second
)

// request is the leader's side of one exchange.
type request struct {
	Session string `json:"session"`
	// Sequence counts the session's requests from 0.
	Sequence int      `json:"sequence"`
	Task     *Task    `json:"task,omitempty"`
	Response Response `json:"answer,omitzero"`
	// End is set on the last request.
	End bool `json:"end,omitempty"`
}

// Task asks a helper to route and send a message to some of its recipients.
type Task struct {
	ID         mail.MessageID `json:"id"`
	Term       uint64         `json:"term"`
	Recipients []uint32       `json:"recipients"`
	// Hosts is the message's routing override, which the helper's replica must have applied.
	Hosts []string `json:"hosts,omitempty"`
	// Reroutes is state.Message.Reroutes, which stands for the overrides of single recipients.
	Reroutes uint32 `json:"reroutes,omitempty"`
	// Router, NextHops and TLS describe the leader's route. The helper must use the same router and next hops, and
	// require at least the same of each host.
	Router   string              `json:"router,omitempty"`
	NextHops string              `json:"next_hops,omitempty"`
	TLS      tlspolicy.MinLevels `json:"tls,omitempty"`
	// Digests is set instead if the leader has no route. The helper may use a router only if it has the same digest.
	// Older leaders omit it.
	Digests map[string]string `json:"digests,omitzero"`
	// Rejected holds the reply codes of the recipients whose permanent failure the helper is to confirm.
	Rejected map[uint32]mail.Reply `json:"rejected,omitempty"`
	// Refused holds the reply codes of the recipients that the leader has deferred in an outage of their next hop. A
	// helper that gets the same replies tries them only as often as its budget allows.
	Refused map[uint32]mail.Reply `json:"refused,omitempty"`
	// Transmissions counts the final dots that other nodes have sent for each recipient in this attempt.
	Transmissions map[uint32]int `json:"transmissions,omitempty"`
	// Trace is the leader's span for the delegation.
	Trace event.Trace `json:"trace,omitzero"`
}

// WithSpan returns a context whose current span is the leader's.
func (t *Task) WithSpan(ctx context.Context) context.Context {
	return trace.ContextWithRemoteSpanContext(ctx, trace.NewSpanContext(trace.SpanContextConfig{
		TraceID: t.Trace.TraceID, SpanID: t.Trace.SpanID, TraceFlags: trace.TraceFlags(t.Trace.Flags),
	}))
}

// Action is what a Step asks of the leader.
type Action string

const (
	// None means that the helper is still working.
	None Action = ""
	// Claim starts an attempt.
	Claim Action = "claim"
	// Permit asks for permission to send the final dot.
	Permit Action = "permit"
	// Record reports outcomes.
	Record Action = "record"
	// Expand reports alias expansions.
	Expand Action = "expand"

	// Finished, like the following actions, is the last step. Recipients without an outcome were not tried.
	Finished Action = "finished"
	// Suspended means that the remaining recipients must wait for a suspension or for throttling to end.
	Suspended Action = "suspended"
	// Unavailable means that the helper cannot work on the task at the moment.
	Unavailable Action = "unavailable"
	// Unsuitable means that the helper would use another router, another next hop or weaker TLS than the leader.
	Unsuitable Action = "unsuitable"
)

// Step is a request of the helper.
type Step struct {
	Action Action `json:"action,omitempty"`
	// Attempt numbers the session's claims from 1. It is 0 for an outcome without a claim.
	Attempt    int         `json:"attempt,omitempty"`
	Recipients []uint32    `json:"recipients,omitempty"`
	Report     Report      `json:"report,omitzero"`
	Expansions []Expansion `json:"expansions,omitempty"`
}

// Response is the leader's response to a Step.
type Response struct {
	OK bool `json:"ok,omitempty"`
	// Claim is the attempt's number in the log. It is set for Permit.
	Claim uint32 `json:"claim,omitempty"`
}

// Report holds the details of a helper's attempt that the leader records. See outcome.Attempt.
type Report struct {
	By        event.Process  `json:"by"`
	Stage     Stage          `json:"stage"`
	Router    string         `json:"router,omitempty"`
	Transport string         `json:"transport,omitempty"`
	Handling  mail.Handling  `json:"handling,omitzero"`
	Peer      transport.Peer `json:"peer,omitzero"`
	MX        bool           `json:"mx,omitempty"`
	DKIM      string         `json:"dkim,omitempty"`
	Duration  time.Duration  `json:"took"`
	Verdicts  []Verdict      `json:"verdicts"`
	// Transmissions is Task.Transmissions plus those of the helper.
	Transmissions map[uint32]int `json:"transmissions,omitempty"`
}

// Verdict is an outcome.Verdict before the retry rules are applied.
type Verdict struct {
	Recipient        uint32          `json:"recipient"`
	Outcome          uint8           `json:"what"` // an outcome.Result
	Kind             event.ErrorKind `json:"kind,omitempty"`
	Reply            mail.Reply      `json:"reply"`
	Router           string          `json:"router,omitempty"`
	MailboxUnreadFor time.Duration   `json:"unread,omitempty"`
	Class            providers.Class `json:"class,omitzero"`
	RetrySoon        bool            `json:"soon,omitempty"`
	HopRefused       bool            `json:"hop_refused,omitempty"`
	Interrupted      bool            `json:"interrupted,omitempty"`
	Unacknowledged   bool            `json:"unacknowledged,omitempty"`
	Transmitted      bool            `json:"transmitted,omitempty"`
	// DependsOnNode is set if another node should try, and Stays if that must wait for the next attempt.
	DependsOnNode bool `json:"depends_on_node,omitempty"`
	Stays         bool `json:"stays,omitempty"`
}

// Expansion is a recipient that the helper's routers have replaced with others. See route.Decision.
type Expansion struct {
	Recipient uint32        `json:"recipient"`
	Router    string        `json:"router"`
	Reply     mail.Reply    `json:"reply"`
	Children  []Child       `json:"into"`
	Handling  mail.Handling `json:"handling,omitzero"`
}

// Child is a route.Child as the nodes exchange it.
type Child struct {
	Address mail.Address `json:"Address"`
	Item    string       `json:"Item"`
	Self    bool         `json:"Self"`
}

// Client is the leader's end of one delegation. It is not safe for concurrent use.
type Client struct {
	send   rpc.Transport
	helper string
	next   request
}

// NewClient returns a Client whose first call of Next gives the task to the helper.
func NewClient(send rpc.Transport, helper string, task *Task) *Client {
	return &Client{send: send, helper: helper, next: request{Session: rand.Text(), Task: task}}
}

// Next answers the previous step and returns the next one. After an error, the Client must not be used.
func (c *Client) Next(ctx context.Context, previous Response) (Step, error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	r := c.next
	r.Response = previous
	c.next.Sequence++
	c.next.Task = nil
	return method.Call(ctx, c.send, c.helper, r)
}

// End answers the previous step and ends the delegation.
func (c *Client) End(ctx context.Context, previous Response) {
	c.next.End = true
	_, _ = c.Next(ctx, previous) // otherwise the session expires
}
