package query

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"sync"
	"time"

	"quorumta/mail"
	"quorumta/queue/event"
	"quorumta/queue/state"
	"quorumta/queue/state/keys"
)

const callTold = "queue.told"

// ErrForgotten: events behind the places were forgotten with their history.
var ErrForgotten = errors.New("the events after this cursor have expired from the history")

// telling asks a shard for the events of an application's mail behind a place.
type telling struct {
	Shard       uint16      `json:"shard"`
	Application string      `json:"application"`
	After       state.Place `json:"after"`
	// From is the first day of which events are wanted.
	From  uint32 `json:"from,omitempty"`
	Limit int    `json:"limit"`
}

func (t telling) of() uint16 { return t.Shard }

// toldHere is the answer. Histories are those of the messages that the events are about, each
// record in the encoding of events.
type toldHere struct {
	Events    []place                     `json:"events"`
	Histories map[mail.MessageID][][]byte `json:"histories"`
	Next      state.Place                 `json:"next"`
	// Since is the first day of which something is known. Forgotten: what came behind the place
	// is not.
	Since     uint32 `json:"since"`
	Forgotten bool   `json:"forgotten,omitempty"`
}

// place is where an event stands, and which record it is of a message's.
type place struct {
	state.Place
	ID     mail.MessageID `json:"id"`
	Record uint32         `json:"record"`
}

// Told is an event of a message of an application.
type Told struct {
	Shard uint16
	state.Place
	// History is the message's, and Record which one of it is told.
	History []state.Record
	Record  int
}

// Event is the record that is told.
func (t *Told) Event() state.Record { return t.History[t.Record] }

// Application is who has sent the message.
func (t *Told) Application() string {
	a, _ := t.History[0].Event.(*event.Accepted)
	return a.Application.Name
}

// serveTold answers from this node's replica. One that is behind its leader knows less, and
// nothing else.
func (a *Asker) serveTold(ctx context.Context, ask telling) (toldHere, error) {
	t := toldHere{Next: ask.After, Histories: map[mail.MessageID][][]byte{}}
	news := true // somebody asks all the time, and mostly there is nothing
	if err := a.o.Replicas.Glance(ask.Shard, func(r state.Reader) { news = state.Untold(r, ask.After) }); err != nil || !news {
		return t, err
	}
	limit, size := min(max(ask.Limit, 1), mostListed), 0
	err := a.o.Replicas.View(ask.Shard, func(r state.Reader) {
		t.Since, t.Forgotten = state.ToldSince(r), state.Forgotten(r, ask.After)
		t.Next = state.ApplicationEvents(r, ask.Application, ask.After, ask.From, func(at state.Place, id mail.MessageID, n uint32) bool {
			if _, known := t.Histories[id]; !known {
				records, _ := state.History(r, id)
				rows := make([][]byte, len(records))
				for i, rec := range records {
					rows[i] = encodeRecord(rec)
					size += len(rows[i])
				}
				t.Histories[id] = rows
			}
			t.Events = append(t.Events, place{at, id, n})
			return len(t.Events) < limit && size < mostRecorded && ctx.Err() == nil
		})
	})
	return t, errors.Join(err, ctx.Err())
}

// ToldEnd is the place behind all events of an application's mail. It fails where a shard does not
// answer: to follow that from its beginning would be something else.
func (a *Asker) ToldEnd(ctx context.Context, application string) (map[uint16]state.Place, error) {
	shards, err := a.shards()
	if err != nil {
		return nil, err
	}
	answers, errs := make([]toldHere, len(shards)), make([]error, len(shards))
	var asking sync.WaitGroup
	for i, id := range shards {
		asking.Go(func() {
			answers[i], _, errs[i] = atLeader(ctx, a, id, callTold, a.serveTold, telling{id, application, state.Place{}, math.MaxUint32, 1})
		})
	}
	asking.Wait()
	end := map[uint16]state.Place{}
	for i, id := range shards {
		end[id] = answers[i].Next
	}
	return end, errors.Join(errs...)
}

// ApplicationEvents lists the next events of an application's mail behind places, which it moves on: those of
// a message in their order, and none twice. Days before that of since are passed over; zero: none
// are. Shards that do not answer are left for later; where none answers it fails. It fails with
// ErrForgotten for places behind which the history is gone, and takes them away: what is left
// there comes next.
func (a *Asker) ApplicationEvents(ctx context.Context, application string, after map[uint16]state.Place, since time.Time, limit int) ([]Told, error) {
	shards, err := a.shards()
	if err != nil {
		return nil, err
	}
	var from uint32
	if !since.IsZero() {
		from = keys.DayOf(since)
	}
	answers, errs := make([]toldHere, len(shards)), make([]error, len(shards))
	var asking sync.WaitGroup
	for i, id := range shards {
		asking.Go(func() {
			answers[i], _, errs[i] = atLeader(ctx, a, id, callTold, a.serveTold, telling{id, application, after[id], from, limit})
		})
	}
	asking.Wait()
	if err := forget(after, shards, answers); err != nil {
		return nil, err
	}
	var all []Told
	failed := 0
	for i, id := range shards {
		if errs[i] != nil {
			failed++
			continue
		}
		some, err := answers[i].events(id, application)
		if err != nil {
			return nil, err
		}
		all = append(all, some...)
	}
	if failed == len(shards) {
		return nil, errors.Join(errs...)
	}
	slices.SortStableFunc(all, func(a, b Told) int { return a.Event().At.Compare(b.Event().At) })
	taken := all[:min(len(all), limit)]
	for i, id := range shards {
		if errs[i] == nil && !slices.ContainsFunc(all[len(taken):], func(t Told) bool { return t.Shard == id }) {
			after[id] = answers[i].Next
		}
	}
	for _, t := range taken {
		if after[t.Shard].Before(t.Place) {
			after[t.Shard] = t.Place
		}
	}
	return taken, nil
}

// forget takes away the places behind which the history is gone, and fails if there are any.
func forget(after map[uint16]state.Place, shards []uint16, answers []toldHere) (err error) {
	for i, id := range shards {
		if _, known := after[id]; known && answers[i].Forgotten {
			delete(after, id)
			err = fmt.Errorf("%w; the oldest retained record is from %s", ErrForgotten, state.Place{Day: answers[i].Since}.Start().Format(time.DateOnly))
		}
	}
	return err
}

// events are the shard's for the application, with their histories.
func (t *toldHere) events(shard uint16, application string) ([]Told, error) {
	histories := map[mail.MessageID][]state.Record{}
	for id, rows := range t.Histories {
		for _, row := range rows {
			rec, err := decodeRecord(row)
			if err != nil {
				return nil, fmt.Errorf("history of %s: %w", id, err)
			}
			histories[id] = append(histories[id], rec)
		}
	}
	var list []Told
	for _, e := range t.Events {
		if h := histories[e.ID]; int(e.Record) < len(h) && applied(h, application) { // else it has gone with its day
			list = append(list, Told{Shard: shard, Place: e.Place, History: h, Record: int(e.Record)})
		}
	}
	return list, nil
}

// applied reports whether a history is that of an application's message: their numbers may be alike.
func applied(history []state.Record, application string) bool {
	a, ok := history[0].Event.(*event.Accepted)
	return ok && a.Application.Name == application
}
