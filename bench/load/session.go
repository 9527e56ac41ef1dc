package load

import (
	"context"
	"strings"
	"time"

	"quorumta/internal/timeutil"
)

// session is one client with at most one connection. It belongs to one goroutine.
type session struct {
	load      *Load
	preferred int // index of the target it prefers
	current   int // index of the target it uses or will connect to
	conn      *conn
}

// allDownPause is how long a session waits after no target has responded.
const allDownPause = 100 * time.Millisecond

// run sends messages until the run is over.
func (s *session) run(ctx context.Context) {
	defer s.disconnect(true)
	for {
		n, ok := s.load.nextMessage(ctx)
		if !ok {
			return
		}
		s.send(ctx, n)
	}
}

// send offers message n to the targets in turn until its outcome is known, and records it.
func (s *session) send(ctx context.Context, n int64) {
	m := s.load.content.message(s.load.run, n)
	rec := Record{ID: m.id, To: m.to, StartedAt: time.Now(), FirstTarget: s.load.targets[s.current].address}
	for {
		rec.Attempts++
		t := s.load.targets[s.current]
		r := s.attempt(ctx, t, m)
		if s.applyResult(&rec, t, r) {
			break
		}
		s.nextTarget(t, r)
		if rec.Attempts%len(s.load.targets) != 0 {
			continue
		}
		// Every target has been tried. Stop if any has replied, and otherwise retry.
		if rec.Code != 0 {
			rec.Class = Transient
			if rec.Code/100 == 5 { // a greeting
				rec.Class = Permanent
			}
			break
		}
		if !timeutil.Sleep(ctx, allDownPause) {
			rec.Class = Unsent
			break
		}
	}
	rec.At = time.Now()
	if !rec.SentAt.IsZero() && rec.Class != Unknown {
		rec.LatencyMicros = rec.At.Sub(rec.SentAt).Microseconds()
	}
	s.load.tally.record(rec, s.load.o.OnRecord)
}

// attempt runs one transaction, connecting first if necessary.
func (s *session) attempt(ctx context.Context, t *target, m message) result {
	if s.conn == nil {
		c, r := dial(ctx, &s.load.o, t.address)
		if c == nil {
			return r
		}
		s.conn = c
	}
	r := s.conn.transact(&s.load.o, m)
	if r.err != nil || r.code == 421 {
		s.disconnect(false)
	} else if s.conn.transactions >= s.load.o.PerConnection {
		s.disconnect(true)
		s.returnToPreferred()
	}
	return r
}

// applyResult updates rec with an attempt's result and reports whether the outcome is final. It also counts failed
// attempts, and moves to the next target after a lost or temporary reply to the final dot.
func (s *session) applyResult(rec *Record, t *target, r result) bool {
	rec.Refused = r.rejected
	rec.SentAt = r.sent
	if r.err == nil {
		rec.Target = t.address
		rec.Stage = r.stage
		rec.Code = r.code
		rec.Reply = r.text
	}
	switch {
	// The whole message was sent but no reply came, so it may have been accepted.
	case r.err != nil && !r.sent.IsZero():
		rec.Target = t.address
		rec.Class = Unknown
		rec.Stage = r.stage
		rec.Code = 0
		rec.Reply = r.err.Error()
		s.load.tally.recordRejection(t.address, r)
		s.nextTarget(t, r)
		return true
	case r.err != nil || r.code/100 == 4:
		s.load.tally.recordRejection(t.address, r)
		if r.err == nil && !r.sent.IsZero() {
			rec.Class = Transient
			s.nextTarget(t, r)
			return true
		}
		return false
	case r.stage == stageConnect: // a 5xx greeting: try another node
		s.load.tally.recordRejection(t.address, r)
		return false
	case r.code/100 == 2 && r.stage == stageDot:
		rec.Class = Acknowledged
		rec.QueueID = queueID(r.text)
		rec.Reply = ""
		return true
	}
	rec.Class = Permanent
	return true
}

// nextTarget disconnects and moves on to the next target. It marks t as failed after an I/O error or a refused
// connection.
func (s *session) nextTarget(t *target, r result) {
	if r.err != nil || r.stage == stageConnect {
		t.failedAtNanos.Store(time.Now().UnixNano())
	}
	s.disconnect(r.err == nil)
	s.current = (s.current + 1) % len(s.load.targets)
}

// returnToPreferred directs the next connection to the session's preferred target, unless that failed
// recently.
func (s *session) returnToPreferred() {
	preferred := s.load.targets[s.preferred]
	if time.Since(time.Unix(0, preferred.failedAtNanos.Load())) > failedTargetBackoff {
		s.current = s.preferred
	}
}

// disconnect closes the connection, if any, after QUIT if sendQuit is true.
func (s *session) disconnect(sendQuit bool) {
	if s.conn == nil {
		return
	}
	s.conn.close(sendQuit)
	s.conn = nil
}

// queueID extracts the queue ID from a final reply in the form of Postfix and QuorumTA ("queued as ID") or
// Exim ("id=ID").
func queueID(text string) string {
	for _, prefix := range []string{"queued as ", "id="} {
		if _, after, ok := strings.Cut(text, prefix); ok {
			id, _, _ := strings.Cut(after, " ")
			return id
		}
	}
	return ""
}
