package intake

import (
	"context"
	"errors"
	"fmt"
	"time"

	"go.opentelemetry.io/otel/attribute"

	"quorumta/mail"
	"quorumta/queue/batch"
	"quorumta/queue/clock"
	"quorumta/queue/event"
	"quorumta/queue/state"
)

// abandonTime is how long a submitter tries to have its own message abandoned
// before it calls it unsettled.
const abandonTime = 3 * time.Second

// Submission is what smtp knows of a message beside its content.
type Submission struct {
	Envelope mail.Envelope
	Client   event.Client
	HeaderID string
	Subject  string
	Trace    event.Trace
	Rules    []string
	// Cause is the message that a report is about; "" for all others.
	Cause mail.MessageID
	// Release is when it is first tried; zero: at once.
	Release time.Time
	// Header changes the header of what was written, at offsets in that; nil where
	// the queue's MayEditHeader fails.
	Header []mail.HeaderEdit
	// Above are whole fields that go before all that is stored, which is before our own
	// Received; "" where Header has to be nil.
	Above string
	// Treatments are what rules have said of recipients, by their indexes in
	// Envelope. Those that say nothing cost nothing.
	Treatments []event.Treatment
	// Application is who has handed it in by the API. Its messages are taken only where the
	// queue's MayEditHeader does not fail.
	Application event.Application
	// Journal is its report to archives; nil for none.
	Journal *Journal
	// Resent says of which message an operator has made this one; only where all members know that.
	Resent event.Resent
	// Inputs go on record where all members know them.
	Inputs string
}

// accepted makes the event that is proposed. It has no due time unless the message is to be
// released later: then it is due when the leader stamps the entry.
func (u *Upload) accepted(s Submission) *event.Accepted {
	p := u.at
	a := &event.Accepted{
		ID:        p.id,
		Submitter: p.submitter,
		Client:    s.Client,
		Envelope:  s.Envelope,
		HeaderID:  s.HeaderID,
		Subject:   s.Subject,
		Size:      p.size,
		Digest:    p.digest.Sum(),
		Parts:     p.parts,
		Trace:     s.Trace,
		Rules:     s.Rules,
		Cause:     s.Cause,
		Header:    behind(p.head, s),
	}
	a.Treatments, a.Application, a.Resent = s.Treatments, s.Application, s.Resent
	if u.n.o.Level() >= event.KeptContent {
		a.Keep, a.Inputs = u.n.o.KeepContent, s.Inputs
	}
	if u.fingerprint != nil && u.n.knowFingerprints() {
		a.Key = u.fingerprint.Key()
	}
	if !s.Release.IsZero() {
		a.Due = s.Release.UTC().Truncate(time.Millisecond)
	}
	if p.parts == 0 {
		a.Content = p.part
	}
	return a
}

// admit has the shard accept the message, and with it its reports. If the outcome is not known, it proposes the same
// Accepted again on the same shard, which knows it by submitter and digest (PROTOCOL 19). It
// fails with errElsewhere if the message is certainly not accepted there, so that another
// shard may take it. It fails with ErrUnsettled if nobody knows.
func (n *Intake) admit(ctx context.Context, a *event.Accepted, reports ...*event.Accepted) error {
	g, size := event.Group{ID: a.ID, Events: []event.Event{a}}, len(a.Content)
	for _, r := range reports {
		g.Events, size = append(g.Events, r), size+len(r.Content)
	}
	ctx, span := n.o.Tracer.Start(ctx, "raft.commit")
	defer span.End()
	span.SetAttributes(attribute.String("quorumta.message.id", string(a.ID)), attribute.String("message.id", string(a.ID)),
		attribute.Int("quorumta.shard", int(a.ID.Shard())), attribute.Int("shard", int(a.ID.Shard())))
	waiting, cancel := context.WithTimeout(ctx, n.o.SubmitWait)
	defer cancel()
	leave, err := n.whole.await(waiting, a.ID.Shard(), size, n.o.SubmitWait/2)
	if err != nil {
		return err
	}
	defer leave()
	defer n.o.Clients.Await(a.ID)()
	unknown := false
	for wait := 20 * time.Millisecond; ; wait = min(2*wait, 500*time.Millisecond) {
		v := n.o.Shards.Propose(waiting, a.ID.Shard(), g)
		repeats := errors.Is(v.Err, batch.ErrRepeats)
		switch {
		case v.Definite():
			return n.admitted(ctx, g, v.Result, unknown)
		case !unknown && !repeats && (v.Err == nil || v.NotProposed()):
			return fmt.Errorf("%w: %w", errElsewhere, v.Error())
		}
		unknown = unknown || !repeats
		if clock.Pause(waiting, wait) {
			continue
		}
		err := errElsewhere
		if unknown {
			err = n.abandon(ctx, g)
		}
		if repeats && errors.Is(err, errElsewhere) { // another shard would make a second message of it
			err = fmt.Errorf("%w: %w", ErrUnavailable, v.Err)
		}
		return err
	}
}

// admitted says what a definite result on an Accepted means. unknown says that an earlier try
// had an unknown outcome, and may still be committed late. Then the message must be abandoned
// on this shard before it goes to another one.
func (n *Intake) admitted(ctx context.Context, g event.Group, r state.Result, unknown bool) error {
	switch r {
	case state.Applied, state.Duplicate:
		return nil
	case state.Repeated:
		return errRepeated
	case state.Abandoned:
		return errAbandoned
	case state.Conflict, state.Missing:
		if unknown && r == state.Missing {
			return n.abandon(ctx, g)
		}
		return fmt.Errorf("%w: result %d", errElsewhere, r)
	}
	n.o.Log.Error("the queue rejected a submitted message; this is a bug",
		"id", g.ID, "result", uint8(r))
	return fmt.Errorf("%w: result %d", ErrUnavailable, r)
}

// errAbandoned is an errElsewhere: it is on record that this shard does not take the message,
// even if an earlier proposal is committed late.
var errAbandoned = fmt.Errorf("%w: the submission was aborted", errElsewhere)

// abandon ends the doubt about a message whose Accepted may or may not be committed. It proposes
// Abandoned: whichever of the two is committed first wins. It returns nil if the message was
// accepted, errAbandoned if it was not, and ErrUnsettled if it cannot tell in time.
func (n *Intake) abandon(ctx context.Context, g event.Group) error {
	a := g.Events[0].(*event.Accepted)
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), min(abandonTime, n.o.SubmitWait))
	defer cancel()
	abandoned := &event.Abandoned{Submitter: a.Submitter}
	for wait := 20 * time.Millisecond; ; wait = min(2*wait, 500*time.Millisecond) {
		v := n.o.Shards.Propose(ctx, a.ID.Shard(), event.Group{ID: a.ID, Events: []event.Event{abandoned}})
		if v.Definite() && v.Result.OK() {
			n.o.Log.Warn("abandoned", "id", a.ID, "from", a.Envelope.From.String(), "client", a.Client.IP)
			return errAbandoned
		}
		if v.Definite() { // refused: Accepted came first
			v = n.o.Shards.Propose(ctx, a.ID.Shard(), g)
			switch {
			case v.Definite() && v.Result.OK():
				return nil
			case v.Definite() && v.Result == state.Abandoned: // it was withdrawn for want of a second zone
				return errAbandoned
			}
		}
		if !clock.Pause(ctx, wait) {
			n.meters.unsettled.Add(ctx, 1)
			n.o.Log.Error("unsettled", "id", a.ID, "from", a.Envelope.From.String(), "client", a.Client.IP, "error", v.Err)
			n.o.Clients.Keep(a)
			return ErrUnsettled
		}
	}
}
