package query

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"quorumta/internal/timeutil"
	"quorumta/mail"
	"quorumta/queue/feed"
	"quorumta/queue/state"
)

const (
	// catchUpTimeout is how long this node waits for its replica to catch up with the leader.
	catchUpTimeout = 8 * time.Second
	// leaderWait is how long it waits for a shard to get a leader, which covers a leadership transfer or an election.
	// After waiting in vain, it does not wait again for catchUpTimeout, so that an outage does not delay every shard.
	leaderWait = 3 * time.Second
)

// ErrIncomplete means that the newest events may be missing, because the replica is behind the leader or no
// leader is reachable.
var ErrIncomplete = errors.New("the newest events may be missing because this node's replica is behind or the shard has no leader; try again, or use another node")

// recordSource supplies a shard's records from a local or remote replica. It is not safe for concurrent use.
type recordSource interface {
	// history calls f for each existing record, and reports whether the caller should continue.
	history(ctx context.Context, f func(state.Record) bool) (bool, error)
	// next waits for records applied after the history was read.
	next(ctx context.Context) ([]state.Record, error)
	close()
}

// EachRecord calls f for each record of the message id, or of all messages if id is empty. Within each shard,
// completed messages come first, by day and ID, and then queued messages by ID. If follow is set, it continues
// with newly applied records, in log order per shard, until ctx is canceled (returning nil) or f returns
// false.
//
// It reads this node's replica once that has caught up with the leader, or a remote replica if there is no
// local one. If the replica cannot catch up, EachRecord delivers what it has and, unless follow is set, returns
// ErrIncomplete. A follower that is too slow gets feed.ErrBehind.
func (client *Client) EachRecord(ctx context.Context, id mail.MessageID, follow bool, f func(state.Record) bool) error {
	return client.readRecords(ctx, readRequest{ID: id, Follow: follow}, f)
}

// Follow calls f for each record applied from now on, in log order per shard, until ctx is canceled (returning
// nil) or f returns false. A follower that is too slow gets feed.ErrBehind.
func (client *Client) Follow(ctx context.Context, f func(state.Record) bool) error {
	return client.readRecords(ctx, readRequest{Follow: true, SkipHistory: true}, f)
}

// readRecords implements Events and Follow. It reads all shards, or only the shard of the requested message.
func (client *Client) readRecords(ctx context.Context, request readRequest, f func(state.Record) bool) error {
	shards, err := client.shards()
	if request.ID != "" {
		shards = []uint16{request.ID.Shard()}
		err = nil
	}
	if err != nil {
		return err
	}
	var sources []recordSource
	for _, shard := range shards {
		request.Shard = shard
		s, err := client.openSource(ctx, request)
		if err != nil {
			return fmt.Errorf("cannot read the history of shard %d: %w", shard, err)
		}
		defer s.close()
		sources = append(sources, s)
	}
	var incomplete error
	for i, s := range sources {
		more, err := s.history(ctx, f)
		if errors.Is(err, ErrIncomplete) {
			incomplete = errors.Join(incomplete, fmt.Errorf("history of shard %d: %w", shards[i], err))
		} else if err != nil {
			return fmt.Errorf("cannot read the history of shard %d: %w", shards[i], err)
		}
		if !more {
			return nil
		}
	}
	if !request.Follow {
		return errors.Join(ctx.Err(), incomplete)
	}
	return followAll(ctx, sources, f)
}

// openSource returns a local or remote source for a shard. A following source misses no record applied after this
// call.
func (client *Client) openSource(ctx context.Context, r readRequest) (recordSource, error) {
	if client.hasReplica(r.Shard) {
		return client.openLocal(r), nil
	}
	return client.openRemote(ctx, r)
}

// openLocal returns a source that reads this node's replica.
func (client *Client) openLocal(r readRequest) *localSource {
	s := &localSource{client: client, shard: r.Shard, id: r.ID, sent: map[string]bool{}}
	if r.Follow {
		s.follower = client.o.Replicas.Follow(r.Shard)
	}
	s.skipHistory = r.SkipHistory
	if r.SkipHistory && s.follower != nil {
		_, _ = s.follower.Take(nil) // discard the records that the feed has buffered
	}
	return s
}

// catchUp waits until this node's replica has reached the leader's current position, and reports whether it
// did so in time.
func (client *Client) catchUp(ctx context.Context, shard uint16) bool {
	ctx, cancel := context.WithTimeout(ctx, catchUpTimeout)
	defer cancel()
	target, ok := client.leaderPosition(ctx, shard)
	if !ok {
		return false
	}
	for {
		var last time.Time
		if client.o.Replicas.View(shard, func(r state.Reader) { last = state.LastTimestamp(r) }) != nil {
			return false
		}
		if !last.Before(target) {
			return true
		}
		if !timeutil.Sleep(ctx, 10*time.Millisecond) {
			return false
		}
	}
}

// leaderPosition returns the newest timestamp that the shard's leader has applied, or false if no leader responds.
func (client *Client) leaderPosition(ctx context.Context, shard uint16) (time.Time, bool) {
	start := time.Now()
	for {
		c, stale, err := queryLeader(ctx, client, shard, callCount, client.serveCount, countRequest{shard})
		if err != nil || !stale {
			return c.Last, err == nil
		}
		if gaveUp := client.noLeaderAt.Load(); gaveUp != nil && time.Since(*gaveUp) < catchUpTimeout {
			return time.Time{}, false
		}
		if time.Since(start) >= leaderWait {
			client.noLeaderAt.Store(new(time.Now()))
			return time.Time{}, false
		}
		if !timeutil.Sleep(ctx, 50*time.Millisecond) {
			return time.Time{}, false
		}
	}
}

// timeline returns the shard's timeline, or the identity if this node has no replica of it.
func (client *Client) timeline(shard uint16) (t state.Timeline) {
	_ = client.o.Replicas.ViewCached(shard, func(r state.Reader) { t = state.TimelineOf(r) })
	return t
}

// localSource is a source that reads the history, and then new records, from this node's replica.
type localSource struct {
	client   *Client
	shard    uint16
	id       mail.MessageID               // "" for all
	follower *feed.Follower[state.Record] // nil: none
	// lastTimestamp is the newest timestamp in the history, and sent holds the records with that timestamp. Log
	// timestamps never decrease, so older records are in the history and newer ones are not.
	lastTimestamp time.Time
	sent          map[string]bool
	// skipHistory omits the existing history.
	skipHistory bool
}

// history waits for the replica to catch up and calls f for each existing record. It returns ErrIncomplete if
// the replica is still behind and the stream is not following.
func (s *localSource) history(ctx context.Context, f func(state.Record) bool) (bool, error) {
	if s.skipHistory {
		return true, nil
	}
	caughtUp := s.client.catchUp(ctx, s.shard)
	more := true
	err := s.client.o.Replicas.View(s.shard, func(r state.Reader) { more = s.read(ctx, r, f) })
	if err == nil && !caughtUp && s.follower == nil {
		err = ErrIncomplete // a follower receives the rest later
	}
	return more, err
}

// read calls f for each record stored in r, and reports whether the caller should continue.
func (s *localSource) read(ctx context.Context, r state.Reader, f func(state.Record) bool) bool {
	s.lastTimestamp = state.LastTimestamp(r)
	timeline := state.TimelineOf(r)
	emit := func(id mail.MessageID) bool {
		records, _ := state.History(state.WithRawTimestamps(r), id)
		for _, rec := range records {
			if rec.At.Equal(s.lastTimestamp) {
				s.sent[string(encodeRecord(rec))] = true
			}
			if ctx.Err() != nil || !f(timeline.ConvertRecord(rec)) {
				return false
			}
		}
		return true
	}
	if s.id != "" {
		return emit(s.id)
	}
	more := true
	each := func(id mail.MessageID) bool {
		more = emit(id)
		return more
	}
	state.EachCompletedID(r, each)
	if more {
		state.EachQueued(r, "", each)
	}
	return more
}

// isNew reports whether rec matches the stream's message filter and was not part of the history.
func (s *localSource) isNew(rec state.Record) bool {
	if (s.id != "" && rec.ID != s.id) || rec.At.Before(s.lastTimestamp) {
		return false
	}
	return !rec.At.Equal(s.lastTimestamp) || !s.sent[string(encodeRecord(rec))]
}

// next waits for newly applied records and returns those that pass isNew.
func (s *localSource) next(ctx context.Context) ([]state.Record, error) {
	if s.follower == nil {
		return nil, feed.ErrClosed
	}
	batch, err := s.follower.Next(ctx)
	if err != nil {
		return nil, err
	}
	batch = slices.DeleteFunc(batch, func(rec state.Record) bool { return !s.isNew(rec) })
	return s.client.timeline(s.shard).ConvertRecords(batch), nil
}

func (s *localSource) close() {
	if s.follower != nil {
		s.follower.Close()
	}
}

// followAll calls f for the new records of all sources until f returns false, a source fails or ctx is
// canceled.
func followAll(ctx context.Context, sources []recordSource, f func(state.Record) bool) error {
	ctx, cancel := context.WithCancel(ctx)
	var wg sync.WaitGroup
	defer wg.Wait()
	defer cancel()
	records := make(chan state.Record)
	errs := make(chan error, len(sources))
	for _, s := range sources {
		wg.Go(func() { errs <- forwardRecords(ctx, s, records) })
	}
	for {
		select {
		case rec := <-records:
			if !f(rec) {
				return nil
			}
		case err := <-errs:
			if ctx.Err() != nil {
				return nil
			}
			return err
		case <-ctx.Done():
			return nil
		}
	}
}

// forwardRecords forwards new records from s to the channel until s fails or ctx is canceled.
func forwardRecords(ctx context.Context, s recordSource, out chan<- state.Record) error {
	for {
		batch, err := s.next(ctx)
		if err != nil {
			return err
		}
		for _, rec := range batch {
			select {
			case out <- rec:
			case <-ctx.Done():
				return ctx.Err()
			}
		}
	}
}
