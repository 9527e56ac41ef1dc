package smtp

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"quorumta/internal/policy"
	"quorumta/mail"
	fields "quorumta/mail/header"
	"quorumta/queue/event"
	"quorumta/smtp/rules"
)

// Stage decides what becomes of mail at a moment of its transaction: Policy says which
// stage is asked about a recipient, and which about the whole message.
type Stage interface {
	// Decide is called by many sessions at once, and by each from one goroutine. The
	// client waits for it, so ctx ends after Policy.StageTime, soon after the client has
	// hung up, or when the server stops; Decide has to return then. An error means that nobody can tell now: the
	// client is told 451 and comes again, and the log says why.
	Decide(ctx context.Context, m *Mail) (Decision, error)
}

// Mail is what is known when a stage is asked. It ends with the call, and a stage
// changes nothing in it.
type Mail struct {
	// Facts are what conditions can see. Their Rcpt is the recipient that the stage
	// is asked about, or null where that is the message.
	Facts *policy.Facts
	// Envelope has the recipients that were taken so far.
	Envelope *mail.Envelope
	// upload has the content; nil before that is here.
	upload Upload
	// ctx ends when nobody waits for an answer about the content any more.
	ctx context.Context
	// changed is what was changed in the client's header so far, and header that header,
	// once somebody has read it.
	changed []mail.HeaderEdit
	header  fields.Header
	// treatments are what rules have said of the recipients.
	treatments []event.Treatment
	// visit is the connection, where the stage is asked about that.
	visit *visit
	// told is told of each rule; nil: nobody is.
	told func(rules.Step)
}

// Decision is what a stage has decided, and what is to be done to the message. The zero
// Decision has decided nothing: a recipient is refused then, a client is greeted, a message
// is taken.
type Decision struct {
	// Decision is the verdict, with the name of the rule that it is by, which goes on
	// record with the message.
	policy.Decision
	// IfTaken and IfRefused stand in the place of what comes of the mail where nothing is
	// decided.
	IfTaken, IfRefused policy.Decision
	// Said is what rules have said of the mail, to be put on record with it, and Vars are
	// the variables that later rules see.
	Said []rules.Said
	Vars mail.Vars
	// Delay is how long the client waits for the reply.
	Delay time.Duration
	// Notes are for the log.
	Notes []rules.Note
	// Judged says who gets the message; nil: all whom the client has named. About a
	// recipient it says nothing.
	Judged *rules.Judgement
	// Header is what Mail.Header is to become; nil leaves it as it is. It is done to
	// every copy that goes out, before that is signed. New fields are whole, "Name:
	// value", and become ASCII where they must. About a recipient it says nothing.
	Header fields.Header
}

// AtEnd has f called once the connection has ended, where the stage is asked about that.
func (m *Mail) AtEnd(f func()) {
	if m.visit != nil {
		m.visit.ends = append(m.visit.ends, f)
	}
}

// errNoContent: the stage is asked about a recipient.
var errNoContent = errors.New("the message content is not available at this stage")

// Content reads what the client has sent, from its beginning, each time it is called, with the
// header as it was completed and changed before the stage is asked.
// It is read where the queue keeps it meanwhile: a stage that wants less memory than
// the message has reads it piece by piece.
func (m *Mail) Content() (io.Reader, error) {
	if m.upload == nil {
		return nil, errNoContent
	}
	content, err := m.upload.Content()
	if err != nil {
		return nil, err
	}
	return fields.Edited(&attended{m.ctx, content}, m.changed), nil
}

// attended is a content that fails once its context has ended.
type attended struct {
	ctx context.Context
	io.Reader
}

// Read implements io.Reader.
func (a *attended) Read(b []byte) (int, error) {
	if a.ctx != nil && a.ctx.Err() != nil {
		return 0, context.Cause(a.ctx)
	}
	return a.Reader.Read(b)
}

// Header is the header of Content; the caller may change it. One of more than a mebibyte is an
// error, for which Decide should fail: the message is refused.
func (m *Mail) Header() (fields.Header, error) {
	if m.header == nil {
		content, err := m.Content()
		if err != nil {
			return nil, err
		}
		if m.header, err = fields.Read(bufio.NewReader(content), mostHeader); err != nil {
			return nil, fmt.Errorf("read the header: %w", err)
		}
	}
	return slices.Clone(m.header), nil
}

// change has the header become another one.
func (m *Mail) change(edits []mail.HeaderEdit) { m.changed, m.header = edits, nil }

// Rules is the stage of rules that operators write: the first that has a verdict decides.
// They wait for nothing but what they ask for, which has times of its own.
type Rules []rules.Rule

// Decide implements Stage.
func (r Rules) Decide(_ context.Context, m *Mail) (Decision, error) {
	o, err := rules.Decide(r, m.Facts, m.told)
	return Decision{Decision: o.Decision, IfTaken: o.IfTaken, IfRefused: o.IfRefused, Said: o.Said, Vars: o.Vars, Delay: o.Delay, Notes: o.Notes}, err
}

// ContentRules is the stage of rules that operators write about messages whose content is
// here: each recipient is decided alone.
type ContentRules []rules.Rule

// Decide implements Stage.
func (r ContentRules) Decide(ctx context.Context, m *Mail) (Decision, error) {
	j, err := rules.Judge(ctx, r, m.Facts, rules.Letter{Recipients: m.Envelope.Recipients, Treatments: m.treatments}, m.told)
	return Decision{Decision: j.Decision, Delay: j.Delay, Notes: j.Notes, Judged: &j}, err
}

const (
	// stageTime is Policy.StageTime where it is zero: a client waits ten minutes for
	// the reply to its message, and five for that to RCPT (RFC 5321, section 4.5.3.2).
	stageTime = time.Minute
	// mostHeader is the longest header that stages can read, in octets.
	mostHeader = 1 << 20
	// mostAdded is how much they can add to one, and mostEdits how many changes they
	// can make: these are in the message's event.
	mostAdded = 64 << 10
	mostEdits = 1000
)
