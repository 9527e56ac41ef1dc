package api

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"quorumta/mail"
	"quorumta/queue"
	"quorumta/queue/event"
	"quorumta/queue/state"
)

const (
	// atOnce is of how many messages events are told at a time.
	atOnce = 8
	// mostPending bounds the events that are not told yet, without those that were refused. Then
	// nothing more is read.
	mostPending = 1000
	// What was not taken is told again after firstRest, then after longer, up to longestRest.
	firstRest   = time.Second
	longestRest = 5 * time.Minute
	// idleTime is how often a follower looks for news, and learnTime how often one does for
	// whom nobody waits.
	idleTime  = 500 * time.Millisecond
	learnTime = 5 * time.Second
	// noteTime is how often it notes how far it is, and stillTime how often while nothing
	// happens to the application's mail: the place moves on with that of others.
	noteTime  = 2 * time.Second
	stillTime = time.Hour
)

// follower goes through the events of an application, and does something about each: in their
// order for each message, again until it succeeds or the event is forgotten. One node has it at a
// time. Another one that takes over begins with what was not done yet, and may do some again.
type follower struct {
	s                 *Server
	application, name string
	since             time.Time
	// do does it, and returns what was answered.
	do func(context.Context, *queue.Told) (answer string, err error)
	// told is Queue.ApplicationEvents.
	told func(ctx context.Context, application string, after map[uint16]queue.Place, since time.Time, limit int) ([]queue.Told, error)
	// show is Queue.Show.
	show func(ctx context.Context, id mail.MessageID) (*state.Message, []state.Record, error)
	// unread is why events could not be read the last time, or nil.
	unread error

	at places
	// lanes are those with events to do, of lanesSeen that there were.
	lanes     map[mail.MessageID]*lane
	lanesSeen uint64
	progress
	noted progress
}

// run goes on until ctx ends.
func (f *follower) run(ctx context.Context) {
	f.progress = f.s.progress(f.application, f.name)
	if !f.Since.Equal(f.since) {
		f.progress = progress{Since: f.since}
	}
	f.noted = f.progress
	f.at, _ = parsePlaces(f.Cursor)
	if f.at == nil {
		f.at = places{}
	}
	f.lanes = map[mail.MessageID]*lane{}
	// The first news are noted at once: this node may not post for long.
	noted, every, idle := time.Now().Add(-noteTime), stillTime, idleTime
	if f.name == "" {
		idle = learnTime
	}
	for ctx.Err() == nil {
		news := f.read(ctx)
		if news || len(f.lanes) > 0 {
			every = noteTime
		}
		f.work(ctx)
		f.Cursor = f.low().String()
		if f.progress != f.noted && time.Since(noted) >= every && ctx.Err() == nil {
			noted = time.Now()
			if err := f.s.keep(ctx, posted+f.application+"/"+f.name, f.progress); err == nil {
				f.noted, every = f.progress, stillTime
			}
		}
		if !news {
			pause(ctx, idle)
		}
	}
}

// low is where another node has to begin: behind all that is done.
func (f *follower) low() places {
	low, first := f.at, f.lanesSeen
	for _, l := range f.lanes {
		if l.number < first {
			low, first = l.from, l.number
		}
	}
	return low
}

// read adds what is new to the lanes; it reports whether there was anything.
func (f *follower) read(ctx context.Context) bool {
	pending := 0
	for _, l := range f.lanes {
		if !l.refused {
			pending += len(l.events)
		}
	}
	if pending >= mostPending {
		return false
	}
	from := maps.Clone(f.at)
	since := f.since
	if since.After(f.s.now().Add(time.Minute)) { // set by a clock that was ahead; the cursor marks the start
		since = time.Time{}
	}
	told, err := f.told(ctx, f.application, f.at, since, 100)
	if errors.Is(err, queue.ErrForgotten) {
		f.s.o.Log.WarnContext(ctx, "skipping webhook events that expired from the history before they could be delivered", "application", f.application, "webhook", f.name, "error", err)
		return true
	}
	if f.note(ctx, err); err != nil {
		return false
	}
	for _, t := range told {
		if t.Event().At.Before(since) {
			continue
		}
		id := t.Event().ID
		if f.lanes[id] == nil {
			f.lanes[id] = &lane{id: id, from: from, number: f.lanesSeen}
			f.lanesSeen++
		}
		f.lanes[id].events = append(f.lanes[id].events, t)
	}
	return len(told) > 0
}

// note tells the log when events cannot be read, and when they can again.
func (f *follower) note(ctx context.Context, err error) {
	about := []any{"application", f.application, "webhook", f.name}
	switch {
	case ctx.Err() != nil:
		return
	case err != nil && f.unread == nil:
		f.s.o.Log.WarnContext(ctx, "cannot read events; webhook delivery is paused until they can be read", append(about, "error", err)...)
	case err == nil && f.unread != nil:
		f.s.o.Log.InfoContext(ctx, "events can be read again; webhook delivery has resumed", about...)
	}
	f.unread = err
}

// lookEvery is how often it is looked who posts.
const lookEvery = time.Second

// Run posts events while this node is the one that does, until ctx ends.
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
		changed := s.o.Queue.NotesChanged()
		wanted := s.followers()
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
		timer := time.NewTimer(lookEvery)
		select {
		case <-ctx.Done():
			return nil
		case <-changed:
		case <-timer.C:
		}
		timer.Stop()
	}
}

// wanted is a follower, and what it was made of.
type wanted struct {
	*follower
	value string
}

// followers are those that are to run at this node.
func (s *Server) followers() map[string]*wanted {
	all := map[string]*wanted{}
	if !s.o.Poster() || !s.o.Queue.NotesKnown() {
		return all
	}
	applications := s.o.Applications()
	for _, n := range hooksOf(applications, s.o.Queue.Notes(webhooks)) {
		if f, ok := s.poster(n); ok {
			all[n.Key] = &wanted{f, n.Value}
		}
	}
	if s.o.Suppress > 0 {
		for _, application := range applications {
			all[application] = &wanted{&follower{s: s, application: application, do: s.learn, told: s.o.Queue.ApplicationEvents, show: s.o.Queue.Show}, ""}
		}
	}
	return all
}

// hooksOf are the webhooks of applications that have a key: whoever was shut out learns nothing more.
func hooksOf(applications []string, hooks []queue.Note) (theirs []queue.Note) {
	for _, n := range hooks {
		application, _, _ := strings.Cut(strings.TrimPrefix(n.Key, webhooks), "/")
		if slices.Contains(applications, application) {
			theirs = append(theirs, n)
		}
	}
	return theirs
}

// learn has a recipient get nothing more whom its host does not know, or who has complained. It
// implements follower.do.
func (s *Server) learn(ctx context.Context, t *queue.Told) (string, error) {
	if !s.suppresses(t.Event().Event) {
		return "", nil
	}
	for _, e := range events(t) {
		a, err := mail.ParseAddress(e.Recipient)
		if err != nil || a.IsNull() {
			continue
		}
		if _, known := s.o.Queue.Noted(suppressionKey(t.Application(), a)); known {
			continue
		}
		why := e.Reply
		if e.FeedbackType != "" {
			why = "complaint: " + e.FeedbackType
		}
		n := queue.Note{Why: strings.ToValidUTF8(why[:min(len(why), longestWhy)], ""), Until: t.Event().At.Add(s.o.Suppress)}
		if !n.Until.After(s.now()) {
			continue
		}
		_, err = s.suppress(ctx, t.Application(), a, n, e.EventID)
		if errors.Is(err, queue.ErrNoteNoRoom) { // nothing is lost but the next refusal
			s.o.Log.WarnContext(ctx, "cannot suppress a recipient because the suppression list is full", "application", t.Application(), "id", t.Event().ID)
			continue
		}
		if err != nil {
			return "", err
		}
	}
	return "", nil
}

// suppresses reports whether the recipients of an event are to get no more mail.
func (s *Server) suppresses(e event.Event) bool {
	switch e := e.(type) {
	case *event.Failed:
		return unknownThere(s.o.Known(), e)
	case *event.BounceReceived:
		// A bounce does not say to which command it was refused: 5.1.0, 5.1.7 and 5.1.8 may be about
		// the sender. And one member that a list has lost says nothing of the list.
		return e.Final == "" && slices.Contains([]string{"5.1.1", "5.1.2", "5.1.3", "5.1.6", "5.1.10", "5.2.1"}, e.Reply.Enhanced)
	case *event.ComplaintReceived:
		return true
	}
	return false
}
