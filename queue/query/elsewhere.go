package query

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"quorumta/mail"
	"quorumta/queue/call"
	"quorumta/queue/state"
)

const (
	callRead = "queue.read"
	callNext = "queue.next"
	// mostReadings is how many readings this node does for others at a time.
	mostReadings = 64
	// idleTime is when a reading ends if nobody asks for more of it. It must not stay for
	// long, for the view that it reads keeps memory and files.
	idleTime = 15 * time.Second
	// waitTime is how long the answer to callNext waits for records.
	waitTime = 2 * time.Second
	// mostRecords bounds an answer, and mostRecorded its bytes.
	mostRecords  = 512
	mostRecorded = 1 << 20
)

// reading asks a node to read a shard for another one that has no replica.
type reading struct {
	Shard  uint16         `json:"shard"`
	ID     mail.MessageID `json:"id,omitempty"`
	Follow bool           `json:"follow,omitempty"`
	// New leaves out what is in the history when the reading begins. Nodes before level 7 tell it.
	New bool `json:"new,omitempty"`
}

// ticket is the number of a reading, at the node that does it.
type ticket struct {
	Number uint64 `json:"number"`
}

// piece is some records of a reading. Each record is in the encoding of events.
type piece struct {
	Records [][]byte `json:"records"`
	// Told says that the history is complete, and that later records are new.
	Told bool `json:"told,omitempty"`
	// Failed says why nothing follows; "" while something may.
	Failed string `json:"failed,omitempty"`
}

// readings are what this node reads for others.
type readings struct {
	mu   sync.Mutex
	last uint64
	open map[uint64]chan piece
}

// begin notes a new reading. It reports false if there are too many.
func (r *readings) begin() (uint64, chan piece, bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.open) >= mostReadings {
		return 0, nil, false
	}
	if r.open == nil {
		r.open = map[uint64]chan piece{}
	}
	r.last++
	pieces := make(chan piece)
	r.open[r.last] = pieces
	return r.last, pieces, true
}

func (r *readings) get(number uint64) chan piece {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.open[number]
}

func (r *readings) end(number uint64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	close(r.open[number])
	delete(r.open, number)
}

// serveRead begins to read this node's replica.
func (a *Asker) serveRead(_ context.Context, r reading) (ticket, error) {
	if !a.here(r.Shard) {
		return ticket{}, fmt.Errorf("this node has no replica of shard %d", r.Shard)
	}
	number, pieces, ok := a.readings.begin()
	if !ok {
		return ticket{}, errors.New("too many history readers are open on this node")
	}
	s := a.openHere(r)
	running := a.o.Spawn(func(ctx context.Context) {
		defer a.readings.end(number)
		defer s.close()
		(&server{ctx: ctx, pieces: pieces}).run(s, r.Follow)
	})
	if !running {
		s.close()
		a.readings.end(number)
		return ticket{}, errors.New("this node is shutting down")
	}
	return ticket{number}, nil
}

// server does a reading for another node, in a goroutine of its own.
type server struct {
	ctx    context.Context
	pieces chan<- piece
	next   piece
	bytes  int
}

func (e *server) run(s source, follow bool) {
	more, err := s.history(e.ctx, func(rec state.Record) bool {
		e.add(rec)
		return len(e.next.Records) < mostRecords && e.bytes < mostRecorded || e.give()
	})
	if !more {
		return // nobody asks
	}
	if errors.Is(err, ErrIncomplete) && !e.give() {
		return
	}
	e.next.Told = err == nil
	for err == nil && e.give() && follow {
		var batch []state.Record
		batch, err = e.wait(s)
		for some := range slices.Chunk(batch, mostRecords) {
			for _, rec := range some {
				e.add(rec)
			}
			if len(some) == mostRecords && !e.give() {
				return
			}
		}
	}
	if err != nil {
		e.next.Failed = err.Error()
		e.give()
	}
}

// wait waits for what is new; after some time there may be nothing.
func (e *server) wait(s source) ([]state.Record, error) {
	ctx, cancel := context.WithTimeout(e.ctx, waitTime)
	defer cancel()
	batch, err := s.next(ctx)
	if errors.Is(err, context.DeadlineExceeded) {
		err = nil
	}
	return batch, err
}

func (e *server) add(rec state.Record) {
	row := encodeRecord(rec)
	e.next.Records = append(e.next.Records, row)
	e.bytes += len(row)
}

// give waits until the other node asks, and gives it the piece. It reports false if nobody asks.
func (e *server) give() bool {
	idle := time.NewTimer(idleTime)
	defer idle.Stop()
	select {
	case e.pieces <- e.next:
		e.next, e.bytes = piece{}, 0
		return true
	case <-idle.C:
	case <-e.ctx.Done():
	}
	return false
}

// serveNext gives out the next piece of a reading.
func (a *Asker) serveNext(ctx context.Context, t ticket) (piece, error) {
	pieces := a.readings.get(t.Number)
	if pieces == nil {
		return piece{}, errOver
	}
	select {
	case l, ok := <-pieces:
		if !ok {
			return piece{}, errOver
		}
		return l, nil
	case <-ctx.Done():
		return piece{}, ctx.Err()
	}
}

// errOver: a reading has ended, because nobody asked, or with its node.
var errOver = errors.New("the history reader has been closed")

// remote is a shard that another node reads for this one.
type remote struct {
	asker  *Asker
	node   string
	ticket ticket
	told   bool
}

// openElsewhere has another node read a shard: the leader if it can be reached, otherwise any
// that has a replica.
func (a *Asker) openElsewhere(ctx context.Context, r reading) (source, error) {
	nodes := a.o.Members.Others()
	if leader := a.o.Leaders.Leader(r.Shard); slices.Contains(nodes, leader) {
		nodes = append([]string{leader}, nodes...)
	}
	err := errors.New("no other node is known that could answer the query")
	for _, node := range nodes {
		var t ticket
		if t, err = askNode[reading, ticket](ctx, a, node, callRead, r); err == nil {
			return &remote{asker: a, node: node, ticket: t}, nil
		}
	}
	return nil, fmt.Errorf("this node has no replica, and no other node can serve the history: %w", err)
}

func (r *remote) history(ctx context.Context, f func(state.Record) bool) (bool, error) {
	for !r.told {
		records, err := r.next(ctx)
		if err != nil {
			return false, err
		}
		for _, rec := range records {
			if !f(rec) {
				return false, nil
			}
		}
	}
	return true, nil
}

func (r *remote) next(ctx context.Context) ([]state.Record, error) {
	ctx, cancel := context.WithTimeout(ctx, idleTime)
	defer cancel()
	l, err := call.Do[ticket, piece](ctx, r.asker.o.Members.Call, r.node, callNext, r.ticket)
	if err != nil {
		return nil, fmt.Errorf("node %s stopped serving the history; try again: %w", r.node, err)
	}
	if l.Failed != "" {
		return nil, fmt.Errorf("%s: %s", r.node, l.Failed)
	}
	records := make([]state.Record, len(l.Records))
	for i, b := range l.Records {
		if records[i], err = decodeRecord(b); err != nil {
			return nil, err
		}
	}
	r.told = r.told || l.Told
	return records, nil
}

// close does nothing. The other node ends a reading that nobody asks about.
func (r *remote) close() {}
