package preview

import (
	"context"
	"fmt"
	"io"
	"strings"
	"time"

	"quorumta/admin/rejectlog"
	"quorumta/policy"
	"quorumta/queue/event"
	"quorumta/queue/query"
)

const (
	// batchSize is the number of messages per batch.
	batchSize = 64
	// batchBuffer is the channel capacity between stages, enough to cover the next read.
	batchBuffer = 16
	// yieldThreshold is the commit latency above which a preview yields to inbound mail. It pauses for at most
	// maxPauseFactor times as long as it has worked.
	yieldThreshold = 200 * time.Millisecond
	maxPauseFactor = 9
)

// historyReader reads accepted and rejected mail in chronological order, and paces the preview.
type historyReader struct {
	Options
	out   chan<- []*recordedMail
	batch []*recordedMail
	// now is the time of the current mail. It never decreases.
	now time.Time
	// startedAt is the start of the preview, and resumedAt the end of the last pause.
	startedAt, resumedAt time.Time
}

// read sends all mail to r.out. It returns a note for each part of the history that was unavailable.
func (r *historyReader) read(ctx context.Context) (missing []string, err error) {
	r.startedAt = time.Now()
	r.resumedAt = time.Now()
	refused := r.openRejections(ctx)
	onRejection := func(rejection *rejectlog.Rejection) error { return r.addRejection(ctx, rejection) }
	stale, err := r.Queue.EachHistory(ctx, query.Span{From: query.FirstID(r.Since), Before: query.FirstID(r.Until)}, func(h *query.History) error {
		if err := refused.ReadUntil(ctx, h.Records[0].At.Add(time.Millisecond), onRejection); err != nil {
			return err
		}
		return r.addMessage(ctx, h)
	})
	if err == nil && !r.isTimedOut() {
		err = refused.ReadUntil(ctx, time.Time{}, onRejection)
	}
	if err != nil && err != query.ErrStopScan {
		return nil, err
	}
	if len(stale) > 0 {
		missing = append(missing, "The most recent mail may be missing: cannot reach a leader for shards "+strings.Trim(fmt.Sprint(stale), "[]")+".")
	}
	for _, reason := range refused.failures() {
		missing = append(missing, "Some rejections are missing: "+reason+".")
	}
	return missing, sendBatch(ctx, r.out, r.batch)
}

// addMessage queues an accepted message for replay.
func (r *historyReader) addMessage(ctx context.Context, h *query.History) error {
	if m := fromHistory(ctx, r.Queue, h); m != nil {
		return r.add(ctx, m)
	}
	return nil
}

// fromHistory prepares an accepted message for replay. It returns nil if no rule ran on the message. The content
// is read from q until ctx ends.
func fromHistory(ctx context.Context, q History, h *query.History) *recordedMail {
	a := h.Accepted()
	if a.Resent.OriginalID != "" {
		return nil
	}
	m := &recordedMail{history: h,
		At: h.Records[0].At, Node: a.Submitter.Node, Client: a.Client, Stage: "data", From: a.Envelope.From.String(),
		To: make([]string, len(a.Envelope.Recipients)), Inputs: policy.RecordedInput(a.Inputs), Subject: a.Subject, StoredBytes: a.Size}
	for i := range m.To {
		m.To[i] = a.Envelope.Recipients[i].Address.String()
	}
	switch {
	case a.Inputs != "":
		if q.HasContent(h) {
			m.Content = func(size int64) (io.Reader, error) { return q.ContentAsSubmitted(ctx, h, size) }
		}
	case a.Client.Listener == "":
		m.generated = a
	default:
		m.unreplayable = true
	}
	m.routes, m.deliveries = m.recordedRoutes()
	return m
}

// addRejection queues a rejection for replay, unless no configuration could have changed it.
func (r *historyReader) addRejection(ctx context.Context, rejection *rejectlog.Rejection) error {
	if rejection.Inputs == "" {
		return nil
	}
	return r.add(ctx, fromRejection(rejection))
}

// fromRejection prepares a rejection for replay.
func fromRejection(rejection *rejectlog.Rejection) *recordedMail {
	m := &recordedMail{count: rejection.Count,
		At: rejection.At, Node: rejection.Node, Stage: rejection.Stage, From: rejection.From, To: rejection.To, Inputs: policy.RecordedInput(rejection.Inputs),
		Client: event.Client{IP: rejection.Client, Name: rejection.ClientName, Helo: rejection.Helo, Login: rejection.Login, Listener: rejection.Listener}}
	m.Rejection.Rule = rejection.Rule
	m.Rejection.Reply = rejection.Reply
	return m
}

// add appends m to the batch. When the batch is full, it sends it and yields to inbound mail if necessary.
func (r *historyReader) add(ctx context.Context, m *recordedMail) error {
	if m.At.Before(r.now) {
		m.At = r.now
	}
	r.now = m.At
	r.batch = append(r.batch, m)
	if len(r.batch) < batchSize {
		return nil
	}
	if err := sendBatch(ctx, r.out, r.batch); err != nil {
		return err
	}
	r.batch = make([]*recordedMail, 0, batchSize)
	if r.isTimedOut() {
		return query.ErrStopScan
	}
	if latency := r.Queue.CommitLatency(); latency > yieldThreshold {
		select {
		case <-time.After(min(time.Since(r.resumedAt)*min(latency/yieldThreshold, maxPauseFactor), time.Second)):
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	r.resumedAt = time.Now()
	return nil
}

// isTimedOut reports whether the preview has exceeded its time limit.
func (r *historyReader) isTimedOut() bool {
	return r.MaxDuration > 0 && time.Since(r.startedAt) > r.MaxDuration
}
