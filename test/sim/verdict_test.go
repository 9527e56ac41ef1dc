package sim_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"quorumta/cluster"
	"quorumta/cluster/control"
	"quorumta/mail"
	"quorumta/queue/event"
	"quorumta/queue/query"
	"quorumta/queue/state"
)

// record is the cluster's own history of the run.
type record struct {
	// queueIDs maps a test message's ID to the queue IDs under which it was accepted.
	queueIDs map[string][]mail.MessageID
	// reports maps a message to its DSNs.
	reports map[mail.MessageID][]mail.MessageID
	// doubts counts how often each recipient of a message was in doubt.
	doubts map[inDoubt]int
	// removed holds messages whose client got a 451 and that were removed once they turned out to be
	// committed.
	removed map[mail.MessageID]bool
}

func newRecord() *record {
	return &record{
		queueIDs: map[string][]mail.MessageID{}, reports: map[mail.MessageID][]mail.MessageID{},
		doubts: map[inDoubt]int{}, removed: map[mail.MessageID]bool{},
	}
}

type inDoubt struct {
	id mail.MessageID
	to string
}

// readHistoryWithRetry retries readHistory while a shard has no leader or its replica is moving. Leadership
// moves back some time after a restart, and replicas move to new nodes.
func (c *Cluster) readHistoryWithRetry(name string) (rec *record, err error) {
	for end := time.Now().Add(10 * time.Second); ; time.Sleep(100 * time.Millisecond) {
		rec, err = c.readHistory(name)
		moving := errors.Is(err, cluster.ErrNoSuchShard) ||
			err != nil && strings.Contains(err.Error(), query.ErrIncomplete.Error()) // the error may come from another node
		if !moving || time.Now().After(end) {
			return rec, err
		}
	}
}

// readHistory reads the history of all messages through the named node.
func (c *Cluster) readHistory(name string) (*record, error) {
	rec := newRecord()
	envelopes := map[mail.MessageID]mail.Envelope{}
	messages := map[mail.MessageID]string{}
	err := c.process(name).queue.EachRecord(context.Background(), "", false, func(r state.Record) bool {
		switch e := r.Event.(type) {
		case *event.Accepted:
			if e.ID != r.ID {
				break // a DSN in the history of its cause; it also has its own history
			}
			envelopes[e.ID] = e.Envelope
			if e.Cause != "" {
				rec.reports[e.Cause] = append(rec.reports[e.Cause], e.ID)
				break
			}
			id := strings.TrimSuffix(strings.TrimPrefix(e.HeaderID, "<"), "@sim>")
			rec.queueIDs[id] = append(rec.queueIDs[id], e.ID)
			messages[e.ID] = id
		case *event.Removed:
			rec.removed[r.ID] = true
			if strings.HasPrefix(e.Reason, "no other zone") { // withdrawn before the client got a reply
				id := messages[r.ID]
				rec.queueIDs[id] = slices.DeleteFunc(rec.queueIDs[id], func(id mail.MessageID) bool { return id == r.ID })
			}
		case *event.InDoubt:
			for _, n := range e.Recipients {
				if to := envelopes[r.ID].Recipients; int(n) < len(to) { // the others come from the mail graph
					rec.doubts[inDoubt{r.ID, to[n].Address.String()}]++
				}
			}
		}
		return true
	})
	return rec, err
}

// awaitEmptyQueue waits until the queue is empty. After the timeout it returns what is left.
func (c *Cluster) awaitEmptyQueue(timeout time.Duration) error {
	var last error
	for end := time.Now().Add(timeout); time.Now().Before(end); time.Sleep(500 * time.Millisecond) {
		if names := c.Reap(); len(names) > 0 {
			return fmt.Errorf("%v exited although all faults had ended", names)
		}
		if last = c.checkQueueEmpty(); last == nil {
			return nil
		}
	}
	return last
}

// checkQueueEmpty returns an error that describes any messages or uploads still queued.
func (c *Cluster) checkQueueEmpty() error {
	p := c.process(c.names[0])
	totals, err := p.queue.Count(context.Background())
	if err != nil {
		return err
	}
	uploads := uint64(0)
	for _, s := range p.node.Status() {
		p := c.process(s.Leader)
		if p == nil {
			return fmt.Errorf("shard %d has no leader: %+v", s.ID, s)
		}
		view, done, err := p.node.View(s.ID)
		if err != nil {
			return err
		}
		uploads += state.ReadCounts(view).Uploads
		done()
	}
	if totals.Total > 0 || uploads > 0 {
		return fmt.Errorf("%+v and %d uploads are left", totals, uploads)
	}
	return nil
}

// checkReplicasEqual compares the digests of all replicas of each shard. It retries, because a replica that
// receives a snapshot skips the index at which they are compared.
func (c *Cluster) checkReplicasEqual() (faults []string) {
	for end := time.Now().Add(10 * time.Second); ; time.Sleep(500 * time.Millisecond) { // leadership may still be moving
		if faults = c.compare(); len(faults) == 0 || time.Now().After(end) {
			return faults
		}
	}
}

func (c *Cluster) compare() (faults []string) {
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Minute)
	defer cancel()
	node := c.process(c.names[0]).node
	digests, err := node.Digest(ctx, true)
	if err != nil {
		return []string{err.Error()}
	}
	placed := node.Map()
	for _, d := range digests {
		s, _ := placed.Shard(d.ID)
		witness := func(id string) bool { return d.ID != 0 && placed.Witness(control.NameOf(id)) }
		if s.Replicas = slices.DeleteFunc(slices.Clone(s.Replicas), witness); d.Differs() || len(d.Replicas) != len(s.Replicas) {
			faults = append(faults, fmt.Sprintf("the replicas of shard %d on %v differ: %+v", d.ID, s.Replicas, d.Replicas))
		}
		for _, r := range d.Replicas {
			if r.Error != "" || r.SHA256 == "" {
				faults = append(faults, fmt.Sprintf("shard %d on %s has no digest: %s", d.ID, r.Node, r.Error))
			}
		}
	}
	return faults
}

// checkCounters compares the counters and indexes of all replicas with a full scan.
func (c *Cluster) checkCounters() (faults []string) { return c.checkCountersOn(c.names) }

// checkCountersOn is like checkCounters, for the named nodes.
func (c *Cluster) checkCountersOn(names []string) (faults []string) {
	for _, name := range names {
		p := c.process(name)
		if p == nil {
			continue
		}
		for _, s := range p.node.Status() {
			if s.Stopped != "" {
				faults = append(faults, fmt.Sprintf("shard %d has stopped on %s: %s", s.ID, name, s.Stopped))
			}
			view, done, err := p.node.View(s.ID)
			if errors.Is(err, cluster.ErrNoSuchShard) {
				continue // it has no replica
			}
			if err != nil {
				faults = append(faults, err.Error())
				continue
			}
			for _, f := range checkState(view) {
				faults = append(faults, fmt.Sprintf("shard %d on %s: %s", s.ID, name, f))
			}
			done()
		}
	}
	return faults
}

// checkState compares the counters and indexes of a state with its messages.
func checkState(r state.Reader) (faults []string) {
	var c state.Counts
	due := map[state.DueRow]bool{}
	flights := map[string]bool{}
	state.EachQueued(r, "", func(id mail.MessageID) bool {
		m, _ := state.Load(r, id)
		c.Messages++
		c.ContentBytes += uint64(m.Accepted.Size)
		if _, ok := state.Content(r, id, max(m.Accepted.Parts, 1)-1); !ok {
			faults = append(faults, fmt.Sprintf("%s has no content", id))
		}
		var earliest time.Time
		inFlight := uint64(0)
		for _, x := range m.Recipients {
			switch x.Phase {
			case state.Pending:
				if earliest.IsZero() || x.Due.Before(earliest) {
					earliest = x.Due
				}
			case state.InFlight:
				inFlight = 1
				flights[fmt.Sprint(id, " ", x.Attempt)] = true
			}
		}
		c.InFlight += inFlight
		if m.Held {
			c.Held++
		} else if !earliest.IsZero() {
			due[state.DueRow{Due: earliest, ID: id}] = true
		}
		return true
	})
	state.EachUpload(r, func(state.Upload) bool { c.Uploads++; return true })
	if got := state.ReadCounts(r); got != c {
		faults = append(faults, fmt.Sprintf("the counters are %+v, a scan counts %+v", got, c))
	}
	rows := state.DueRows(r, state.DueRow{}, time.UnixMilli(1<<48-1), 1<<30)
	for _, row := range rows {
		if !due[row] {
			faults = append(faults, fmt.Sprintf("%v is in the due index", row))
		}
	}
	if len(rows) != len(due) {
		faults = append(faults, fmt.Sprintf("the due index has %d rows, not %d", len(rows), len(due)))
	}
	state.EachClaim(r, func(x state.Claim) bool {
		key := fmt.Sprint(x.ID, " ", x.Number)
		if !flights[key] {
			faults = append(faults, fmt.Sprintf("claim %+v", x))
		}
		delete(flights, key)
		return true
	})
	if len(flights) > 0 {
		faults = append(faults, fmt.Sprintf("%v are not in the index of claims", flights))
	}
	return faults
}

// judge compares the replies that clients got with what the sinks received and with the cluster's history. It
// returns the violations.
func judge(messages []*testMessage, k *sink, rec *record, log *runLog) (faults []string) {
	k.mu.Lock()
	defer k.mu.Unlock()
	blame := func(l *testMessage, format string, args ...any) {
		faults = append(faults,
			fmt.Sprintf("message %s (%s by smtp=%t on %s at %s, %q, queued as %v): ",
				l.id, l.result, l.smtp, l.node, log.clock(l.at), l.reply, rec.queueIDs[l.id])+
				fmt.Sprintf(format, args...))
	}
	for _, l := range messages {
		if l.result != permanent && log.mayBeRolledBack(l) {
			continue
		}
		births := rec.queueIDs[l.id]
		if l.again { // a message that got a 451 and was removed has been resubmitted
			births = slices.DeleteFunc(slices.Clone(births), func(id mail.MessageID) bool { return rec.removed[id] })
		}
		var id mail.MessageID
		if len(births) > 0 {
			id = births[0]
		}
		arrived := k.reports[l.from()]
		for _, to := range l.to {
			arrived += k.copies[copyOf{l.id, to}]
		}
		switch {
		case l.result == permanent:
			blame(l, "it was rejected permanently")
		case l.result == acknowledged && !slices.Contains(births, l.queued):
			blame(l, "the history does not know %s", l.queued)
		case l.result != unsettled && rec.removed[id]:
			blame(l, "it was removed")
		case l.result == refused && arrived+len(births) > 0:
			blame(l, "it was refused but was queued: %d copies arrived", arrived)
		case l.result == unsettled && arrived+len(births) > 0 && !rec.removed[id] && !log.isUnsettled(id):
			blame(l, "it got a 451 and was queued, but was not logged as unsettled: %d copies arrived", arrived)
		}
		if len(births) > 1 && !(l.again && (l.keyless || log.isLeaderless())) {
			blame(l, "it was accepted %d times", len(births))
		}
		if len(births) == 0 && arrived > 0 {
			blame(l, "it arrived and the history does not know it")
		}
		if len(births) == 1 {
			faults = append(faults, judgeCopies(l, k, rec, id, log.precedesRollback(l))...)
		}
	}
	return append(faults, k.mangled...)
}

// judgeCopies checks that each recipient of an accepted message got at least one copy, and no more than its
// doubts explain. A rollback can undo the record of a delivery, so it excuses duplicates.
func judgeCopies(l *testMessage, k *sink, rec *record, id mail.MessageID, rolledBack bool) (faults []string) {
	for _, to := range l.to {
		copies, maximum := k.copies[copyOf{l.id, to}], 1+rec.doubts[inDoubt{id, to}]
		if strings.HasPrefix(to, "nobody") {
			copies, maximum = k.reports[l.from()], 0
			for _, report := range rec.reports[id] {
				maximum += 1 + rec.doubts[inDoubt{report, l.from()}]
			}
		}
		switch {
		case copies == 0 && !rec.removed[id]:
			faults = append(faults, fmt.Sprintf("LOST: message %s (%s, %s) never reached %s", l.id, id, l.result, to))
		case copies > maximum && !rolledBack:
			faults = append(faults,
				fmt.Sprintf("COPIES: message %s (%s, %s) arrived %d times at %s, but the history explains at most %d", l.id, id, l.result, copies, to, maximum))
		}
	}
	return faults
}

// judge must detect each kind of violation, or a clean run proves nothing.
func TestJudgeDetectsEachViolation(t *testing.T) {
	const id, report, to = mail.MessageID("03e6nkxybg012x5e2259"), mail.MessageID("03e6nkxybg012x5e225a"), "r0@sink1.example"
	l := testMessage{id: "1", to: []string{to}, result: acknowledged, queued: id}
	for _, c := range []struct {
		desc   string
		spoil  func(l *testMessage, k *sink, rec *record)
		faults int
	}{
		{"nothing", func(*testMessage, *sink, *record) {}, 0},
		{"lost", func(_ *testMessage, k *sink, _ *record) { clear(k.copies) }, 1},
		{"lost for one recipient", func(l *testMessage, _ *sink, _ *record) { l.to = append(l.to, "r1@sink1.example") }, 1},
		{"two copies", func(_ *testMessage, k *sink, _ *record) { k.copies[copyOf{"1", to}]++ }, 1},
		{"two copies, in doubt", func(_ *testMessage, k *sink, rec *record) { k.copies[copyOf{"1", to}]++; rec.doubts[inDoubt{id, to}]++ }, 0},
		{"refused, came", func(l *testMessage, _ *sink, _ *record) { l.result = refused }, 1},
		{"451, came", func(l *testMessage, _ *sink, _ *record) { l.result = unsettled }, 1},
		{"5yz", func(l *testMessage, _ *sink, _ *record) { l.result = permanent }, 1},
		{"accepted twice", func(_ *testMessage, _ *sink, rec *record) { rec.queueIDs["1"] = append(rec.queueIDs["1"], report) }, 1},
		{"not in the history", func(_ *testMessage, _ *sink, rec *record) { clear(rec.queueIDs) }, 2},
		{"removed", func(_ *testMessage, _ *sink, rec *record) { rec.removed[id] = true }, 1},
		{"removed after 451", func(l *testMessage, k *sink, rec *record) {
			l.result = unsettled
			clear(k.copies)
			rec.removed[id] = true
		}, 0},
		{"mangled", func(_ *testMessage, k *sink, _ *record) { k.mangled = []string{"x"} }, 1},
		{"no report", func(l *testMessage, _ *sink, rec *record) {
			l.to[0] = "nobody@sink1.example"
			rec.reports[id] = []mail.MessageID{report}
		}, 1},
		{"two reports", func(l *testMessage, k *sink, rec *record) {
			l.to[0] = "nobody@sink1.example"
			rec.reports[id] = []mail.MessageID{report}
			k.reports[l.from()] = 2
		}, 1},
	} {
		l, k, rec := l, newSink(nil, nil), newRecord()
		l.to = slices.Clone(l.to)
		k.copies[copyOf{"1", to}] = 1
		rec.queueIDs["1"] = []mail.MessageID{id}
		c.spoil(&l, k, rec)
		if faults := judge([]*testMessage{&l}, k, rec, newRunLog(t)); len(faults) != c.faults {
			t.Errorf("%s: %d faults, want %d: %q", c.desc, len(faults), c.faults, faults)
		}
	}
}
