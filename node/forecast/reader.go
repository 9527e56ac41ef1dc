package forecast

import (
	"context"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"time"

	"quorumta/internal/admin/rejectlog"
	"quorumta/internal/policy"
	"quorumta/queue"
	"quorumta/queue/event"
	"quorumta/queue/search/words"
	"quorumta/smtp"
)

const (
	// batchSize is how many messages are handed on at once.
	batchSize = 64
	// ahead is how many batches may wait for a side: enough for the time in which the next ones are read.
	ahead = 16
	// easy is how long clients may wait for the queue before a forecast gives way to them. It rests at most
	// mostRest times as long as it has worked.
	easy     = 200 * time.Millisecond
	mostRest = 9
)

// reader reads accepted and refused mail, in the order of time. It sets the pace of a forecast.
type reader struct {
	Options
	out   chan<- []*recorded
	batch []*recorded
	// now is the time of the mail at hand, which never goes back.
	now time.Time
	// began is when it began, worked when it has last rested.
	began, worked time.Time
}

// read hands on all mail, and returns a sentence for each part of the record that it could not reach.
func (r *reader) read(ctx context.Context) (missing []string, err error) {
	r.began, r.worked = time.Now(), time.Now()
	refused := r.Refusals.Read(words.Query{Terms: []words.Term{{Kind: words.Accepted, From: r.Since, Until: r.Until}}})
	refusal := func(one *rejectlog.Refusal) error { return r.refusal(ctx, one) }
	stale, err := r.Queue.Histories(ctx, queue.Span{From: queue.FirstID(r.Since), Before: queue.FirstID(r.Until)}, func(h *queue.History) error {
		if err := refused.Until(ctx, h.Records[0].At.Add(time.Millisecond), refusal); err != nil {
			return err
		}
		return r.message(ctx, h)
	})
	if err == nil && !r.late() {
		err = refused.Until(ctx, time.Time{}, refusal)
	}
	if err != nil && err != queue.ErrEnough {
		return nil, err
	}
	if len(stale) > 0 {
		missing = append(missing, "The most recent mail may be missing: cannot reach a leader for shards "+strings.Trim(fmt.Sprint(stale), "[]")+".")
	}
	for _, node := range slices.Sorted(maps.Keys(refused.Missing)) {
		missing = append(missing, "Missing: "+refused.Missing[node].Error()+".")
	}
	return missing, handOn(ctx, r.out, r.batch)
}

// message hands on one that was accepted.
func (r *reader) message(ctx context.Context, h *queue.History) error {
	a := h.Accepted()
	if a.Resent.Of != "" {
		return nil // no rule has decided about it
	}
	m := &recorded{history: h, Recorded: smtp.Recorded{
		At: h.Records[0].At, Node: a.Submitter.Node, Client: a.Client, Stage: "data", From: a.Envelope.From.String(),
		To: make([]string, len(a.Envelope.Recipients)), Inputs: policy.Inputs(a.Inputs), Subject: a.Subject, Stored: a.Size,
	}}
	for i := range m.To {
		m.To[i] = a.Envelope.Recipients[i].Address.String()
	}
	switch {
	case a.Inputs != "" && r.Queue.HasContent(h):
		m.Content = func(size int64) (io.Reader, error) { return r.Queue.Sent(ctx, h, size) }
	case a.Inputs != "":
	case a.Client.Listener == "":
		m.report = a
	default:
		m.unplayable = true
	}
	return r.add(ctx, m)
}

// refusal hands on one, unless no configuration would have changed it.
func (r *reader) refusal(ctx context.Context, one *rejectlog.Refusal) error {
	if one.Inputs == "" {
		return nil
	}
	m := &recorded{count: one.Count, Recorded: smtp.Recorded{
		At: one.At, Node: one.Node, Stage: one.Stage, From: one.From, To: one.To, Inputs: policy.Inputs(one.Inputs),
		Client: event.Client{IP: one.Client, Name: one.Name, Helo: one.Helo, Login: one.Login, Listener: one.Listener},
	}}
	m.Refused.Rule, m.Refused.Reply = one.Rule, one.Reply
	return r.add(ctx, m)
}

// add hands on a batch that is full, and then gives way to new mail.
func (r *reader) add(ctx context.Context, m *recorded) error {
	if m.At.Before(r.now) {
		m.At = r.now
	}
	if r.now, r.batch = m.At, append(r.batch, m); len(r.batch) < batchSize {
		return nil
	}
	if err := handOn(ctx, r.out, r.batch); err != nil {
		return err
	}
	if r.batch = make([]*recorded, 0, batchSize); r.late() {
		return queue.ErrEnough
	}
	if strain := r.Queue.Strain(); strain > easy {
		select {
		case <-time.After(min(time.Since(r.worked)*min(strain/easy, mostRest), time.Second)):
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	r.worked = time.Now()
	return nil
}

func (r *reader) late() bool { return r.Most > 0 && time.Since(r.began) > r.Most }
