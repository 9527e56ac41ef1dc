package query

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"quorumta/mail"
	"quorumta/queue/search"
	"quorumta/queue/search/index"
	"quorumta/queue/search/words"
	"quorumta/queue/state"
)

const (
	callSearch = "queue.search"
	// mostSearches is how many searches this node does at a time. Mail goes first.
	mostSearches = 2
	// searchTime is after what time a search answers with what it has, and shardTime after what
	// time a shard does, so that its answer comes in time.
	searchTime = 5 * time.Second
	shardTime  = 4 * time.Second
)

// Search is what was found, newest first.
type Search struct {
	Messages []search.Found
	// Cursor goes on below the last message; "" if there is nothing more.
	Cursor string
	// Missing says which shards did not answer, or may not know the newest, and why.
	Missing []string
	// Since is how far back the history goes; zero where there is none yet.
	Since time.Time
}

// searching asks a shard for messages.
type searching struct {
	Shard uint16 `json:"shard"`
	search.Request
}

// serveSearch answers from this node's replica, as soon as it is its turn.
func (a *Asker) serveSearch(ctx context.Context, ask searching) (search.Page, error) {
	ctx, cancel := context.WithTimeout(ctx, shardTime)
	defer cancel()
	select {
	case a.searches <- struct{}{}:
		defer func() { <-a.searches }()
	case <-ctx.Done():
		return search.Page{}, errors.New("too many searches are running; try again later")
	}
	here := search.Shard{
		Timeline: a.timeline(ask.Shard),
		View:     func(f func(state.Reader)) error { return a.o.Replicas.View(ask.Shard, f) },
		Count: func() (open uint64, err error) {
			err = a.o.Replicas.Glance(ask.Shard, func(r state.Reader) { open = state.Count(r).Messages })
			return open, err
		},
	}
	if x := a.o.Index; x != nil {
		here.Index = func(q words.Query, open int, from time.Time, before mail.MessageID) (search.Walk, error) {
			return x.Find(ask.Shard, index.Clauses(q), open, from, before)
		}
	}
	return here.Find(ctx, ask.Request, a.o.Now())
}

// Search looks for messages, open and ended, below the cursor. It answers after some seconds with
// what it has by then; the cursor goes on from there.
func (a *Asker) Search(ctx context.Context, q words.Query, cursor string, limit int) (Search, error) {
	found := Search{Messages: []search.Found{}, Cursor: cursor}
	shards, err := a.shards()
	if err != nil {
		return found, err
	}
	if id := q.ByID(); id != "" {
		shards = slices.DeleteFunc(slices.Clone(shards), func(s uint16) bool { return s != id.Shard() })
	}
	limit = min(max(limit, 1), mostListed)
	lastRound := time.Now().Add(searchTime - shardTime)
	for {
		ask := search.Request{Query: q, Before: mail.MessageID(found.Cursor), Limit: limit - len(found.Messages)}
		a.searchRound(ctx, shards, ask, &found)
		if found.Cursor == "" || len(found.Messages) >= limit || len(found.Missing) > 0 || time.Now().After(lastRound) {
			return found, nil
		}
	}
}

// searchRound adds what all shards find, down to the id that all have looked at.
func (a *Asker) searchRound(ctx context.Context, shards []uint16, ask search.Request, to *Search) {
	pages, missing := each(ctx, a, shards, callSearch, a.serveSearch, func(id uint16) searching { return searching{id, ask} })
	to.Missing = append(to.Missing, missing...)
	var horizon mail.MessageID
	for _, p := range pages {
		if p.More {
			horizon = max(horizon, p.Until)
		}
		if !p.Since.IsZero() && (to.Since.IsZero() || p.Since.Before(to.Since)) {
			to.Since = p.Since
		}
	}
	var found []search.Found
	for _, p := range pages {
		for _, m := range p.Messages {
			if m.ID >= horizon {
				found = append(found, m)
			}
		}
	}
	slices.SortFunc(found, func(a, b search.Found) int { return strings.Compare(string(b.ID), string(a.ID)) })
	if len(found) > ask.Limit {
		found = found[:ask.Limit]
		horizon = found[ask.Limit-1].ID
	}
	to.Messages = append(to.Messages, found...)
	to.Cursor = string(horizon)
}

// each asks the leaders of the shards at once, and does without those that do not answer. missing
// says which did not, or may not know the newest, and why.
func each[Q, R any](ctx context.Context, a *Asker, shards []uint16, method string, local func(context.Context, Q) (R, error), ask func(uint16) Q) (answers []R, missing []string) {
	answers = make([]R, len(shards))
	notes := make([]string, len(shards))
	var wg sync.WaitGroup
	for i, id := range shards {
		wg.Go(func() {
			r, stale, err := atLeader(ctx, a, id, method, local, ask(id))
			switch answers[i] = r; {
			case err != nil:
				notes[i] = fmt.Sprintf("shard %d is not responding: %v", id, err)
			case stale:
				notes[i] = fmt.Sprintf("shard %d has no reachable leader, so its newest messages may be missing", id)
			}
		})
	}
	wg.Wait()
	return answers, slices.DeleteFunc(notes, func(note string) bool { return note == "" })
}
