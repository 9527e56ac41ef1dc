package smtp

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"quorumta/mail"
	"quorumta/mail/header"
	"quorumta/policy"
	"quorumta/queue/event"
	"quorumta/smtp/rules"
)

// Stage makes the policy decision at one point of a session: for the connection, a recipient or the whole
// message. Policy assigns the stages.
type Stage interface {
	// Decide is called concurrently by many sessions. The client waits for it, so it must return when ctx
	// ends: after Policy.StageTimeout, soon after the client disconnects, or when the server stops. An error is a
	// temporary failure: it is logged and the client gets 451.
	Decide(ctx context.Context, m *StageInput) (Decision, error)
}

// StageInput is the input of a stage. It is read-only and valid only during the call.
type StageInput struct {
	// Input holds the policy variables. Input.Rcpt is the recipient being checked, and is null in other
	// stages.
	Input *policy.Input
	// Envelope has the recipients accepted so far.
	Envelope *mail.Envelope
	// upload holds the content. It is nil before the content has been received.
	upload Upload
	// ctx ends when the decision about the content is no longer needed.
	ctx context.Context
	// header is the header of the content, with the edits so far. It is nil before the content stage.
	header *inboundHeader
	// actions holds the per-recipient actions of earlier rules.
	actions []event.PolicyAction
	// conn is the connection state. It is set only for the connect stage.
	conn *connState
	// explain, if not nil, receives the result of each rule.
	explain func(rules.Step)
}

// Decision is the result of a stage. With the zero Decision, a client is greeted, a recipient is rejected and
// a message is accepted.
type Decision struct {
	// Decision is the verdict and the name of its rule, which is stored with the message.
	policy.Decision
	// IfAccepted and IfRejected replace the default of accepting or rejecting when there is no verdict.
	IfAccepted, IfRejected policy.Decision
	// Effects holds the effects of rules, which are stored with the message. Vars holds the variables for later
	// rules.
	Effects []rules.EvaluatedEffects
	Vars    mail.Vars
	// Delay is how long the client waits for the reply.
	Delay time.Duration
	// LogEntries are logged.
	LogEntries []rules.LogEntry
	// RateReceipt lists the rate limits against which a recipient has been counted.
	RateReceipt rules.RateReceipt
	// ContentResult, if not nil, replaces the recipients. It applies only to the content stage.
	ContentResult *rules.ContentResult
	// Header, if not nil, replaces StageInput.Header in every outbound copy before signing. New fields are complete
	// ("Name: value") and are encoded as ASCII if necessary. It applies only to the content stage.
	Header header.Header
}

// OnDisconnect registers f to be called when the connection closes. It has no effect outside the connect stage.
func (m *StageInput) OnDisconnect(f func()) {
	if m.conn != nil {
		m.conn.onClose = append(m.conn.onClose, f)
	}
}

// errNoContent is returned by StageInput.Content before the content stage.
var errNoContent = errors.New("the message content is not available at this stage of the SMTP session")

// Content returns a new reader for the client's message, with the header edits made before this stage. It
// streams from the queue's spool, so a stage need not hold the message in memory.
func (m *StageInput) Content() (io.Reader, error) {
	content, err := m.originalContent()
	if err != nil {
		return nil, err
	}
	return header.ApplyEdits(content, m.header.edits), nil
}

// originalContent is like Content, without the header edits.
func (m *StageInput) originalContent() (io.Reader, error) {
	if m.upload == nil {
		return nil, errNoContent
	}
	content, err := m.upload.Content()
	if err != nil {
		return nil, err
	}
	return &contextReader{m.ctx, content}, nil
}

// contextReader is a reader that fails once its context has ended.
type contextReader struct {
	ctx context.Context
	io.Reader
}

// Read implements io.Reader.
func (r *contextReader) Read(b []byte) (int, error) {
	if r.ctx != nil && r.ctx.Err() != nil {
		return 0, context.Cause(r.ctx)
	}
	return r.Reader.Read(b)
}

// Header returns a copy of the header of Content. A header over 1 MiB is an error, which Decide should return
// so that the message is rejected.
func (m *StageInput) Header() (header.Header, error) {
	h := m.header
	if h == nil {
		return nil, errNoContent
	}
	if h.edited == nil {
		edited, err := m.headerWith(h.edits)
		if err != nil {
			return nil, err
		}
		h.edited = edited
	}
	return slices.Clone(h.edited), nil
}

// originalHeader is like Header, without the edits. The caller must not modify the result.
func (m *StageInput) originalHeader() (header.Header, error) { return m.headerWith(nil) }

// headerWith returns the header with the given edits. It reads the upload only if the header is not in memory.
func (m *StageInput) headerWith(edits []mail.HeaderEdit) (header.Header, error) {
	if m.upload == nil {
		return nil, errNoContent
	}
	if err := context.Cause(m.ctx); err != nil {
		return nil, fmt.Errorf("cannot read the header: %w", err)
	}
	h := m.header
	if len(edits) == 0 && (h.inMemory() || h.original != nil) {
		return h.original, nil
	}
	var content io.Reader = strings.NewReader(h.text)
	if !h.inMemory() {
		var err error
		content, err = m.originalContent()
		if err != nil {
			return nil, err
		}
	}
	// The result of edits is parsed, since a field that is inserted above a stray continuation line absorbs it.
	list, err := readHeader(header.ApplyEdits(content, edits))
	if err != nil {
		return nil, fmt.Errorf("cannot read the header: %w", err)
	}
	if len(edits) == 0 {
		h.original = list
	}
	return list, nil
}

// Rules is a Stage made of configured rules. The first verdict decides. Rules block only on lookups, which
// have their own timeouts.
type Rules []rules.Rule

// Decide implements Stage.
func (r Rules) Decide(_ context.Context, m *StageInput) (Decision, error) {
	o, err := rules.Decide(r, m.Input, m.explain)
	return Decision{
		Decision: o.Decision, IfAccepted: o.IfAccepted, IfRejected: o.IfRejected, Effects: o.Effects, Vars: o.Vars, Delay: o.Delay, LogEntries: o.LogEntries,
	}, err
}

// ContentRules is a Stage made of configured content rules, which are evaluated separately for each recipient.
type ContentRules []rules.Rule

// Decide implements Stage.
func (r ContentRules) Decide(ctx context.Context, m *StageInput) (Decision, error) {
	result, err := rules.EvaluateContent(ctx, r, m.Input, rules.Message{Recipients: m.Envelope.Recipients, PolicyActions: m.actions}, m.explain)
	return Decision{Decision: result.Decision, Delay: result.Delay, LogEntries: result.LogEntries, ContentResult: &result}, err
}

const (
	// defaultStageTimeout is the default of Policy.StageTimeout. A client waits ten minutes for the reply to its
	// message and five for the reply to RCPT (RFC 5321, section 4.5.3.2).
	defaultStageTimeout = time.Minute
	// maxHeaderBytes is the size of the largest header that stages can read.
	maxHeaderBytes = 1 << 20
	// maxAddedBytes and maxEdits limit the header edits, which are stored in the message's event.
	maxAddedBytes = 64 << 10
	maxEdits      = 1000
)
