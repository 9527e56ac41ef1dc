package query

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sort"
	"time"

	"quorumta/mail"
	"quorumta/queue/event"
	"quorumta/queue/state"
)

// Who keeps a copy of the history gets each record once, from whichever replica answers. Times never go
// back in a log: a replica has all records before its newest time, and some of that time. So a place in the
// history is a time, and a list of what was sent of that very millisecond.

const (
	callNews = "queue.news"
	// mostSent is of how many messages a Mark lists what was sent.
	mostSent = 1000
	// quiet is how old the newest time of a shard must be for its records to be sent: while mail flows,
	// marks do without a list.
	quiet = 500 * time.Millisecond
)

// Mark is how far a shard's records were sent. Times are milliseconds since 1970.
type Mark struct {
	// From: all earlier records were sent. Sent says of messages with records of that time how many of their
	// records were.
	From int64                  `json:"from"`
	Sent map[mail.MessageID]int `json:"sent,omitempty"`
	// Until is not 0 while the history is gone through for the records before that time: those of
	// messages below Next were sent.
	Until int64          `json:"until,omitempty"`
	Next  mail.MessageID `json:"next,omitempty"`
}

// News is a history of which the records from First on and below End are new.
type News struct {
	History History `json:"history"`
	First   int     `json:"first"`
	End     int     `json:"end"`
}

// newsAsk asks a replica for records behind a mark, and before a time unless that is 0.
type newsAsk struct {
	Shard uint16 `json:"shard"`
	Mark  Mark   `json:"mark"`
	End   int64  `json:"end,omitempty"`
}

// newsAnswer has some, and the mark behind them. More: there may be more at once.
type newsAnswer struct {
	News []News `json:"news"`
	Mark Mark   `json:"mark"`
	More bool   `json:"more,omitempty"`
}

// add takes the records of a history that are behind a mark and before a time.
func (n *newsAnswer) add(h History, behind *Mark, until int64) {
	before := func(ms int64) int {
		return sort.Search(len(h.Records), func(i int) bool { return h.Records[i].At.UnixMilli() >= ms })
	}
	if first, end := max(before(behind.From), behind.Sent[h.Records[0].ID]), before(until); first < end {
		n.News = append(n.News, News{h, first, end})
	}
}

// serveNews answers from this node's replica. One that is behind the mark has nothing new.
func (a *Asker) serveNews(_ context.Context, ask newsAsk) (newsAnswer, error) {
	out, m := newsAnswer{Mark: ask.Mark}, &ask.Mark
	t := a.touches.of(ask.Shard, a.o.Replicas.Follow)
	defer t.mu.Unlock()
	if t.follower == nil {
		return out, fmt.Errorf("this node has no replica of shard %d", ask.Shard)
	}
	timeline := a.timeline(ask.Shard)
	if ask.End != 0 {
		ask.End = timeline.Stamp(time.UnixMilli(ask.End)).UnixMilli()
	}
	err := a.o.Replicas.View(ask.Shard, func(r state.Reader) {
		r = state.Raw(r) // marks are timestamps
		last := state.LastTime(r)
		until := last.UnixMilli()
		if ask.End != 0 {
			until = min(until, ask.End)
		}
		if last.IsZero() || until < max(m.From, m.Until) || until == m.From && until == ask.End {
			return
		}
		switch {
		case m.Until != 0:
			out.scan(r, m, m.Until)
		case !t.update(r):
			out.More = true
		case m.From < t.since:
			out.scan(r, m, until)
		case m.From < until:
			until = t.bound(m.From, until)
			out.read(r, m, t.between(m.From, until), until)
			out.Mark, out.More = Mark{From: until}, true
		case a.o.Now().Sub(timeline.Wall(last)) >= quiet:
			out.newest(r, m, t.between(m.From, until+1))
		default:
			out.More = ask.End != 0 // who wants all before a time waits for that
		}
	})
	for i := range out.News {
		h := &out.News[i].History
		h.Records = timeline.Records(h.Records)
	}
	return out, err
}

// scan goes through the next messages of the history for records before a time.
func (n *newsAnswer) scan(r state.Reader, m *Mark, until int64) {
	found, next := scan(r, Span{From: m.Next, Before: FirstID(time.UnixMilli(until).Add(idSkew)), Since: time.UnixMilli(m.From)})
	for _, h := range found {
		n.add(h, m, until)
	}
	n.Mark, n.More = Mark{From: m.From, Sent: m.Sent, Until: until, Next: next}, true
	if next == "" {
		n.Mark = Mark{From: until}
	}
}

// read takes the records of some messages before a time.
func (n *newsAnswer) read(r state.Reader, m *Mark, ids []mail.MessageID, until int64) {
	for i := 0; i < len(ids); i++ {
		records, _ := state.History(r, ids[i])
		if !isMessage(records) {
			continue
		}
		h := History{Records: records}
		n.add(h, m, until)
		// A journal report that goes with its message has an event that nobody has proposed.
		removed := records[len(records)-1].Event.Kind() == event.KindRemoved
		if report := h.Accepted().JournalReport; removed && report != "" && !slices.Contains(ids, report) {
			ids = append(ids, report)
		}
	}
}

// newest takes the records of the shard's newest time, of which more may come. Too many wait for a later
// record.
func (n *newsAnswer) newest(r state.Reader, m *Mark, ids []mail.MessageID) {
	if len(ids) > mostSent {
		return
	}
	n.read(r, m, ids, m.From+1)
	n.Mark.Sent = map[mail.MessageID]int{}
	maps.Copy(n.Mark.Sent, m.Sent)
	for i := range n.News {
		n.Mark.Sent[n.News[i].History.Records[0].ID] = n.News[i].End
	}
}

// NewsPage is what the shards have behind their marks.
type NewsPage struct {
	List []News
	// More: there may be more at once. Silent says which shards did not answer, and why.
	More   bool
	Silent []string
}

// News reads records behind marks, which it moves on, and before an end unless that is zero. A shard
// without a mark begins at since. Those of a message come in their order, and each once. With an end, a
// shard counts as silent where this node's replica is behind its leader.
func (a *Asker) News(ctx context.Context, marks map[uint16]Mark, since, end time.Time) (NewsPage, error) {
	shards, err := a.shards()
	if err != nil {
		return NewsPage{}, err
	}
	var all NewsPage
	for _, shard := range shards {
		ask := newsAsk{Shard: shard, Mark: Mark{From: since.UnixMilli()}}
		if m, known := marks[shard]; known {
			ask.Mark = m
		}
		if !end.IsZero() {
			ask.End = end.UnixMilli()
			if _, begun := marks[shard]; !begun && a.here(shard) && !a.catchUp(ctx, shard) {
				all.Silent = append(all.Silent, fmt.Sprintf("shard %d: %v", shard, ErrIncomplete))
				continue
			}
		}
		answer, err := atReplica(ctx, a, shard, callNews, a.serveNews, ask)
		if err != nil {
			all.Silent = append(all.Silent, err.Error())
			continue
		}
		marks[shard], all.List, all.More = answer.Mark, append(all.List, answer.News...), all.More || answer.More
	}
	return all, ctx.Err()
}
