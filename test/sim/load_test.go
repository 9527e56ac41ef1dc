package sim_test

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net/textproto"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"quorumta/internal/encryption"
	"quorumta/mail"
	"quorumta/queue"
	"quorumta/queue/event"
	"quorumta/queue/intake"
)

// submitResult is the outcome of a submission as the client saw it.
type submitResult string

const (
	acknowledged submitResult = "acknowledged" // 250
	refused      submitResult = "refused"      // nothing was proposed
	unsettled    submitResult = "unsettled"    // 451 after the dot
	unknown      submitResult = "unknown"      // the connection broke
	permanent    submitResult = "permanent"    // 5xx, which must never happen
)

// testMessage is a message that a test client submits.
type testMessage struct {
	id    string
	node  string
	at    time.Time
	smtp  bool // otherwise submitted directly to the queue
	to    []string
	size  int
	pause time.Duration // how long the client pauses halfway through the content
	// release is the scheduled release time, or zero for immediate delivery.
	release time.Time
	// again makes the client resubmit the message to other nodes, whatever the reply.
	again bool
	// keyless is set if a node that received it did not yet know that the format supports deduplication keys, or
	// if there are several activeKeys: the encryption keys that the nodes used while it was submitted.
	keyless    bool
	activeKeys []encryption.KeyID

	result  submitResult
	reply   string
	elapsed time.Duration  // time since at, excluding the pause
	queued  mail.MessageID // set if acknowledged
}

// from returns the sender address, which receives any bounce.
func (l *testMessage) from() string { return "s" + l.id + "@sink1.example" }

// content returns the message with LF line endings.
func (l *testMessage) content() string {
	var b strings.Builder
	for i := 0; b.Len() < l.size; i++ {
		fmt.Fprintf(&b, "line %d of %s\n..dots\n.\n%s\n", i, l.id, strings.Repeat("x", i%70))
	}
	body := b.String()
	return fmt.Sprintf("Message-ID: <%s@sim>\nSubject: %s\nX-Sim: %s %x\n\n%s", l.id, l.id, l.id, sha256.Sum256([]byte(body)), body)
}

// write writes the content, pausing halfway.
func (l *testMessage) write(w io.Writer, content string) error {
	if _, err := io.WriteString(w, content[:len(content)/2]); err != nil {
		return err
	}
	time.Sleep(l.pause)
	_, err := io.WriteString(w, content[len(content)/2:])
	return err
}

// load submits messages at a fixed rate, regardless of their outcome.
type load struct {
	cluster *Cluster
	random  *rand.Rand
	every   time.Duration
	paused  atomic.Bool // pauses submissions
	light   atomic.Bool // skips three of four submissions
	again   bool        // some messages are resubmitted
	// once overrides again for new messages. resubmitting counts the earlier ones that are still being sent.
	once         atomic.Bool
	resubmitting atomic.Int64
	sending      sync.WaitGroup
	messages     []*testMessage // read after sending
	// others holds the messages that run has not generated.
	others []*testMessage
}

// run submits messages until ctx ends, then waits for the replies.
func (s *load) run(ctx context.Context) {
	tick := time.NewTicker(s.every)
	defer tick.Stop()
	for n := 0; ; n++ {
		select {
		case <-tick.C:
			if s.paused.Load() || s.light.Load() && n%4 != 0 {
				continue
			}
			l := s.draw()
			s.messages = append(s.messages, l)
			s.sending.Go(func() {
				s.send(l)
				l.elapsed = time.Since(l.at) - l.pause
			})
		case <-ctx.Done():
			s.sending.Wait()
			return
		}
	}
}

func (s *load) draw() *testMessage {
	r := s.random
	l := &testMessage{
		id:   fmt.Sprint(len(s.messages) + 1),
		at:   time.Now(),
		node: s.cluster.memberAt(r.IntN(60)),
		smtp: r.IntN(3) > 0,
		size: 100 + r.IntN(3000),
	}
	if r.IntN(50) == 0 {
		l.size = 300_000 + r.IntN(300_000) // streamed in parts
	}
	if r.IntN(4) == 0 {
		l.pause = time.Duration(r.Int64N(int64(3 * time.Second)))
	}
	for i := range 1 + r.IntN(3) {
		l.to = append(l.to, fmt.Sprintf("r%d@sink%d.example", i, 1+r.IntN(2)))
	}
	if r.IntN(20) == 0 {
		l.to = append(l.to, "nobody@sink2.example")
	}
	l.again = s.again && !s.once.Load() && !l.smtp
	return l
}

func (s *load) send(l *testMessage) {
	if l.smtp {
		l.result, l.reply = s.submitSMTP(l)
		if l.result == acknowledged {
			_, id, _ := strings.Cut(l.reply, "queued as ")
			l.queued = mail.MessageID(strings.TrimSpace(id))
		}
		return
	}
	if !l.again {
		s.submitDirect(l)
		return
	}
	s.resubmitting.Add(1)
	defer s.resubmitting.Add(-1)
	s.submitDirect(l)
	s.resubmit(l)
}

// resubmit submits a message until it is acknowledged, and then once more (PROTOCOL 36).
func (s *load) resubmit(l *testMessage) {
	const maximum = 60
	perhaps := false // an earlier attempt may have been accepted
	next := func() {
		perhaps = perhaps || l.result == unknown || l.result == unsettled
		time.Sleep(time.Second) // of virtual time
		l.node = s.cluster.memberAt(len(l.id) + l.size + int(time.Now().Unix()))
		s.submitDirect(l)
	}
	for range maximum {
		if l.result == acknowledged {
			break
		}
		next()
	}
	if l.result != acknowledged {
		if perhaps {
			l.result = unknown
		}
		return
	}
	first := l.queued
	next()
	if l.result == acknowledged && l.queued != first && !l.keyless && !s.cluster.log.isLeaderless() && !s.cluster.log.precedesRollback(l) {
		s.cluster.log.complain("message %s is %s, and then %s on %s", l.id, first, l.queued, l.node)
	}
	l.result, l.queued = acknowledged, first
}

// submitDirect submits a message directly to its node's queue and records the outcome.
func (s *load) submitDirect(l *testMessage) {
	p := s.cluster.process(l.node)
	if p == nil || !p.gate.enter() {
		l.result, l.reply = refused, "the node is down"
		return
	}
	defer p.gate.inside.Done()
	l.keyless = l.keyless || p.node.Map().FormatVersion < event.RequiredVersion(&event.Accepted{DedupKey: event.DedupKey{1}})
	s.cluster.noteKeys(l)
	id, err := submit(p.queue, l)
	s.cluster.noteKeys(l)
	if p.dead.Load() || p.fatal.Load() != nil {
		l.result, l.reply = unknown, "the node died"
		return
	}
	switch {
	case err == nil:
		l.result, l.queued = acknowledged, id
	case errors.Is(err, intake.ErrUnavailable), errors.Is(err, intake.ErrDiskFull):
		l.result, l.reply = refused, err.Error()
	case errors.Is(err, intake.ErrCommitUnknown):
		l.result, l.reply = unsettled, err.Error()
	default:
		l.result, l.reply = unknown, err.Error()
	}
}

// submit queues a message as an SMTP session does.
func submit(q *queue.Queue, l *testMessage) (mail.MessageID, error) {
	e := mail.Envelope{From: parse(l.from())}
	for _, to := range l.to {
		e.Recipients = append(e.Recipients, mail.Recipient{Address: parse(to)})
	}
	var fingerprint *intake.Fingerprint
	if l.again {
		fingerprint = intake.RetryFingerprint(l.id, nil) // unlike equal content, a token also identifies a message that has failed
	}
	u, err := q.Begin(context.Background(), fingerprint, nil, func(id mail.MessageID) []byte {
		return []byte("Received: with SIM id " + string(id) + "\r\n")
	})
	if err != nil {
		return "", err
	}
	if err := l.write(io.MultiWriter(u, fingerprint), strings.ReplaceAll(l.content(), "\n", "\r\n")); err != nil {
		u.Abort()
		return "", err
	}
	return u.Commit(intake.Submission{Envelope: e, HeaderID: "<" + l.id + "@sim>", Subject: l.id, ReleaseAt: l.release, Client: event.Client{IP: "192.0.2.9"}})
}

func parse(s string) mail.Address {
	a, err := mail.ParseAddress(s)
	if err != nil {
		panic(err)
	}
	return a
}

// replyTimeout is how long a client waits for each reply. It exceeds the queue's own timeout.
const replyTimeout = time.Minute

// submitSMTP submits a message over SMTP and returns the outcome and the reply.
func (s *load) submitSMTP(l *testMessage) (submitResult, string) {
	ctx, cancel := context.WithTimeout(context.Background(), replyTimeout)
	defer cancel()
	conn, err := s.cluster.net.Host("client").Dial(ctx, l.node+":25")
	if err != nil {
		return refused, err.Error()
	}
	defer func() { _ = conn.Close() }()
	c := textproto.NewConn(conn)
	query := func(expect int, command string) (string, error) {
		if err := conn.SetDeadline(time.Now().Add(replyTimeout)); err != nil {
			return "", err
		}
		if command != "" {
			if err := c.PrintfLine("%s", command); err != nil {
				return "", err
			}
		}
		_, text, err := c.ReadResponse(expect)
		return text, err
	}
	steps := []string{"", "EHLO client.example", "MAIL FROM:<" + l.from() + ">"}
	for _, to := range l.to {
		steps = append(steps, "RCPT TO:<"+to+">")
	}
	for _, step := range steps {
		if _, err := query(2, step); err != nil {
			return fateBeforeData(err)
		}
	}
	if _, err := query(354, "DATA"); err != nil {
		return fateBeforeData(err)
	}
	w := c.DotWriter()
	if err := l.write(w, l.content()); err != nil {
		return unknown, err.Error()
	}
	if err := w.Close(); err != nil {
		return unknown, err.Error()
	}
	text, err := query(250, "")
	var reply *textproto.Error
	switch {
	case err == nil:
		return acknowledged, text
	case errors.As(err, &reply) && reply.Code/100 == 4:
		return unsettled, err.Error()
	case errors.As(err, &reply):
		return permanent, err.Error()
	}
	return unknown, err.Error()
}

// fateBeforeData returns the outcome for an error that occurred before the content was sent.
func fateBeforeData(err error) (submitResult, string) {
	var reply *textproto.Error
	if errors.As(err, &reply) && reply.Code/100 == 5 {
		return permanent, err.Error()
	}
	return refused, err.Error()
}
