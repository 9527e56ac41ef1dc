package sendapi

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"quorumta/admin"
	"quorumta/internal/timeutil"
	"quorumta/mail"
	"quorumta/queue/kv"
	"quorumta/queue/query"
	"quorumta/queue/state"
)

const (
	// maxParallelQueues is the number of messages whose events are handled concurrently.
	maxParallelQueues = 8
	// maxPending is the number of unhandled events, excluding rejected ones, at which reading pauses.
	maxPending = 1000
	// pageSize is the number of events that a follower reads at once. Each read includes the whole histories of their
	// messages. After one with more than pageSize records, it therefore reads maxPending events and, unless more are
	// waiting, first pauses for readPauseFactor times the duration of the last read, up to maxReadPause.
	pageSize        = 100
	readPauseFactor = 19
	maxReadPause    = 10 * time.Second
	// A failed event is retried with exponential backoff from minBackoff to maxBackoff.
	minBackoff = time.Second
	maxBackoff = 5 * time.Minute
	// webhookPollInterval and suppressPollInterval are how often an idle follower polls for webhooks and for
	// automatic suppression, which is less urgent.
	webhookPollInterval  = 500 * time.Millisecond
	suppressPollInterval = 5 * time.Second
	// checkpointInterval is how often a follower saves its progress. idleCheckpointInterval applies while the
	// application has no events, when only other mail advances the position.
	checkpointInterval     = 2 * time.Second
	idleCheckpointInterval = time.Hour
)

// follower reads an application's events and runs a handler for each, in order per message, retrying until it
// succeeds or the event expires. It runs on one node at a time. After a failover, the new node resumes from
// the last checkpoint and may repeat some events.
type follower struct {
	server            *Server
	application, name string
	since             time.Time
	// handle processes an event and returns the endpoint's response, if any.
	handle func(context.Context, appEvent) (response string, err error)
	// readEvents is Queue.ApplicationEvents.
	readEvents func(
		ctx context.Context, application string, after map[uint16]state.ApplicationCursor, since time.Time, limit int,
	) ([]query.ApplicationEvent, error)
	// show is Queue.Show.
	show func(ctx context.Context, id mail.MessageID) (*state.Message, []state.Record, error)
	// readErr is the error of the last read, or nil.
	readErr error
	// longHistory is set if the last events that were read include one of a long history. readPause is the pause that
	// the last read calls for.
	longHistory bool
	readPause   time.Duration

	readPosition positions
	// queues holds the pending events by message. queuesCreated counts all queues ever created.
	queues        map[mail.MessageID]*messageQueue
	queuesCreated uint64
	checkpoint
	saved checkpoint
}

// run resumes from the saved checkpoint, and reads and handles events until ctx is canceled.
func (f *follower) run(ctx context.Context) {
	f.checkpoint = loadCheckpoint(f.server.o.Queue, f.application, f.name)
	// Discard a checkpoint that was saved for another start time.
	if !f.Since.Equal(f.since) {
		f.checkpoint = checkpoint{Since: f.since}
	}
	f.saved = f.checkpoint
	f.readPosition, _ = parseCursor(f.Cursor)
	if f.readPosition == nil {
		f.readPosition = positions{}
	}
	f.queues = map[mail.MessageID]*messageQueue{}
	// Checkpoint the first events immediately, because this node may not run the follower for long.
	lastCheckpoint := time.Now().Add(-checkpointInterval)
	interval := idleCheckpointInterval
	pollInterval := webhookPollInterval
	// The follower without a webhook name adds suppressions.
	if f.name == "" {
		pollInterval = suppressPollInterval
	}
	for ctx.Err() == nil {
		hasEvents := f.read(ctx)
		if hasEvents || len(f.queues) > 0 {
			interval = checkpointInterval
		}
		f.processDue(ctx)
		f.Cursor = f.resumePosition().String()
		if f.checkpoint != f.saved && time.Since(lastCheckpoint) >= interval && ctx.Err() == nil {
			lastCheckpoint = time.Now()
			if err := f.server.storeJSON(ctx, checkpointPrefix+f.application+"/"+f.name, f.checkpoint); err == nil {
				f.saved = f.checkpoint
				interval = idleCheckpointInterval
			}
		}
		if !hasEvents {
			timeutil.Sleep(ctx, pollInterval)
		} else if f.readPause > 0 {
			timeutil.Sleep(ctx, f.readPause)
		}
	}
}

// resumePosition returns the position from which another node would have to resume, before which all events
// have been handled.
func (f *follower) resumePosition() positions {
	low := f.readPosition
	first := f.queuesCreated
	for _, l := range f.queues {
		if l.number < first {
			low = l.resumeFrom
			first = l.number
		}
	}
	return low
}

// read adds new events to their queues, and reports whether it made progress.
func (f *follower) read(ctx context.Context) bool {
	pending := 0
	for _, l := range f.queues {
		if !l.rejected {
			pending += len(l.events)
		}
	}
	if pending >= maxPending {
		return false
	}
	from := maps.Clone(f.readPosition)
	since := f.since
	if since.After(f.server.now().Add(time.Minute)) { // set by a clock that was ahead; the cursor marks the start
		since = time.Time{}
	}
	events, err := f.readPage(ctx, since)
	if errors.Is(err, query.ErrCursorExpired) {
		f.server.o.Log.WarnContext(ctx, "skipping webhook events: they expired from the history before they could be delivered", "application", f.application,
			"webhook", f.name, "error", err)
		return true
	}
	f.logReadState(ctx, err)
	if err != nil {
		return false
	}
	for _, t := range events {
		if t.Event().At.Before(since) {
			continue
		}
		id := t.Event().ID
		if f.queues[id] == nil {
			id = mail.MessageID(strings.Clone(string(id))) // a decoded string retains its neighbors
			f.queues[id] = &messageQueue{id: id, resumeFrom: from, number: f.queuesCreated}
			f.queuesCreated++
		}
		f.queues[id].events = append(f.queues[id].events, t)
	}
	return len(events) > 0
}

// readPage returns the next events, and adapts the following read to the length of their histories.
func (f *follower) readPage(ctx context.Context, since time.Time) ([]query.ApplicationEvent, error) {
	limit := pageSize
	if f.longHistory {
		limit = maxPending
	}
	start := time.Now()
	events, err := f.readEvents(ctx, f.application, f.readPosition, since, limit)
	f.readPause = 0
	if len(events) > 0 {
		f.longHistory = slices.ContainsFunc(events, func(t query.ApplicationEvent) bool { return len(t.History) > pageSize })
	}
	if f.longHistory && len(events) < limit {
		f.readPause = min(readPauseFactor*time.Since(start), maxReadPause)
	}
	return events, err
}

// logReadState logs when reading events starts to fail, and when it recovers.
func (f *follower) logReadState(ctx context.Context, err error) {
	attrs := []any{"application", f.application, "webhook", f.name}
	switch {
	case ctx.Err() != nil:
		return
	case err != nil && f.readErr == nil:
		f.server.o.Log.WarnContext(ctx, "cannot read events; webhook delivery is paused until they can be read", append(attrs, "error", err)...)
	case err == nil && f.readErr != nil:
		f.server.o.Log.InfoContext(ctx, "events can be read again; webhook delivery has resumed", attrs...)
	}
	f.readErr = err
}

// reconcileInterval is how often Run checks which followers this node should run.
const reconcileInterval = time.Second

// Run starts and stops the webhook and suppression followers, which run only while Options.Poster selects this
// node. It returns when ctx is canceled.
func (s *Server) Run(ctx context.Context) error {
	type running struct {
		cancel context.CancelFunc
		value  string
	}
	all := map[string]running{}
	var followers sync.WaitGroup
	defer followers.Wait()
	defer func() {
		for _, r := range all {
			r.cancel()
		}
	}()
	for {
		changed := s.o.Queue.EntriesChanged()
		s.attempts.prune(s.hasWebhook)
		wanted := s.wantedFollowers()
		for key, r := range all {
			if f := wanted[key]; f == nil || f.value != r.value {
				r.cancel()
				delete(all, key)
			}
		}
		for key, f := range wanted {
			if _, ok := all[key]; !ok {
				ctx, cancel := context.WithCancel(ctx)
				all[key] = running{cancel, f.value}
				followers.Go(func() { f.run(ctx) })
			}
		}
		timer := time.NewTimer(reconcileInterval)
		select {
		case <-ctx.Done():
			return nil
		case <-changed:
		case <-timer.C:
		}
		timer.Stop()
	}
}

// followerSpec is a follower and the stored configuration that it was built from.
type followerSpec struct {
	*follower
	value string
}

// wantedFollowers returns the followers that should be running on this node, by key.
func (s *Server) wantedFollowers() map[string]*followerSpec {
	all := map[string]*followerSpec{}
	if !s.o.DeliversWebhooks() || !s.o.Queue.EntriesLoaded() {
		return all
	}
	applications := s.o.Applications()
	for _, n := range activeWebhooks(applications, s.o.Queue.ListEntries(webhookPrefix)) {
		if f, ok := s.webhookFollower(n); ok {
			all[n.Key] = &followerSpec{f, n.Value}
		}
	}
	if s.o.SuppressionTime > 0 {
		for _, application := range applications {
			handle := func(ctx context.Context, t appEvent) (string, error) {
				return s.autoSuppress(ctx, application, t)
			}
			all[application] = &followerSpec{
				&follower{server: s, application: application, handle: handle, readEvents: s.o.Queue.ApplicationEvents, show: s.o.Queue.Show}, "",
			}
		}
	}
	return all
}

// activeWebhooks returns the webhooks of applications that still have a key, so that a revoked application
// receives no more events.
func activeWebhooks(applications []string, hooks []state.Entry) (active []state.Entry) {
	for _, n := range hooks {
		application, _, _ := strings.Cut(strings.TrimPrefix(n.Key, webhookPrefix), "/")
		if slices.Contains(applications, application) {
			active = append(active, n)
		}
	}
	return active
}

// autoSuppress adds the recipients of an event that shows an unknown mailbox or a complaint to the
// application's suppressions. Its results are those of follower.handle.
func (s *Server) autoSuppress(ctx context.Context, application string, t appEvent) (string, error) {
	if !causesSuppression(s.o.ProviderProfiles(), t.Event().Event) {
		return "", nil
	}
	for _, e := range t.apiEvents() {
		a, err := mail.ParseAddress(e.Recipient)
		if err != nil || a.IsNull() || isAboutSender(t.History[0].Event, t.Event().Event, a) {
			continue
		}
		// A complaint replaces the entry that a bounce has caused, which a resend would ignore.
		if old, ok := s.o.Queue.GetEntry(suppressionKey(application, a)); ok && (e.FeedbackType == "" || admin.IsOptOut(old)) {
			continue
		}
		reason := e.Reply
		if e.FeedbackType != "" {
			reason = admin.ComplaintReason + e.FeedbackType
		}
		entry := state.Entry{Reason: strings.ToValidUTF8(reason[:min(len(reason), maxReasonLen)], ""), Until: t.Event().At.Add(s.o.SuppressionTime)}
		if !entry.Until.After(s.now()) {
			continue
		}
		_, err = s.suppress(ctx, application, a, entry, e.EventID)
		if errors.Is(err, kv.ErrFull) { // the only cost is another rejection later
			s.o.Log.WarnContext(ctx, "cannot suppress a recipient because the suppression list is full", "application", application,
				"id", t.Event().ID, "error", err)
			continue
		}
		if err != nil {
			return "", err
		}
	}
	return "", nil
}
