package faults

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net"
	"net/textproto"
	"regexp"
	"strings"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"quorumta/bench/load"
	"quorumta/internal/timeutil"
)

// The number of clients that miss replies, and the minimum number of messages that they send in total.
const (
	resubmitClients = 16
	minResubmitted  = 1000
	// afterKill is how long a killed node stays down.
	afterKill = 2 * time.Second
)

// dedupAnchor matches the place in the generated listener where deduplication can be enabled.
var dedupAnchor = regexp.MustCompile(`extensions: \{DSN: "?(\w+)"?\}`)

// enableDeduplication edits a configuration so that resubmitted messages are deduplicated.
func enableDeduplication(config []byte) []byte {
	return dedupAnchor.ReplaceAll(config, []byte("$0, once: $1"))
}

// resubmitAcrossKills kills two leaders in turn while clients miss the reply to DATA and resubmit to other nodes. It
// fails if a message gets two queue IDs. Duplicate deliveries are detected by round.judge.
func resubmitAcrossKills(ctx context.Context, r *round) error {
	var next atomic.Int64
	var injected atomic.Bool
	run := fmt.Sprintf("again%08x", r.random.Uint32())
	clients, sending := errgroup.WithContext(ctx)
	for range resubmitClients {
		random := rand.New(rand.NewPCG(r.random.Uint64(), 0))
		clients.Go(func() error {
			for n := next.Add(1); n <= minResubmitted || !injected.Load(); n = next.Add(1) {
				if err := r.submitRepeatedly(sending, random, fmt.Sprint(run, "-", n)); err != nil {
					return err
				}
			}
			return nil
		})
	}
	clients.Go(func() error {
		defer injected.Store(true)
		for range 2 {
			if err := r.killAndRestartLeader(sending); err != nil {
				return err
			}
		}
		return nil
	})
	err := clients.Wait()
	r.note = fmt.Sprintf("%d messages resubmitted", next.Load()-resubmitClients)
	return err
}

// killAndRestartLeader kills a leader and restarts it after afterKill.
func (r *round) killAndRestartLeader(ctx context.Context) error {
	v, err := r.pickLeader(ctx)
	if err != nil {
		return err
	}
	if err := r.injectFault(ctx, func() error { v.Kill(); return nil }, v); err != nil {
		return err
	}
	if err := r.wait(ctx, afterKill); err != nil {
		return err
	}
	if err := v.Start(); err != nil {
		return err
	}
	return v.WaitReady(ctx)
}

// submitRepeatedly submits a message and ignores the reply, then resubmits it to the nodes in turn until it
// has been acknowledged twice. Both must return the same queue ID.
func (r *round) submitRepeatedly(ctx context.Context, random *rand.Rand, id string) error {
	text := fmt.Sprintf("X-Bench-ID: %s\r\nMessage-ID: <%s@bench.example>\r\nSubject: again\r\n\r\n%s\r\n",
		id, id, strings.Repeat("hello\r\n", random.IntN(2000)))
	nodes := r.trial.Cluster.SMTPAddresses()
	at := random.IntN(len(nodes))
	_, _ = r.submit(ctx, nodes[at], id, text, time.Duration(random.IntN(20))*time.Millisecond)
	first := ""
	for {
		at = (at + 1) % len(nodes)
		reply, err := r.submit(ctx, nodes[at], id, text, shortTimeout)
		switch {
		case err != nil:
			if !timeutil.Sleep(ctx, 20*time.Millisecond) {
				return fmt.Errorf("%s was never accepted: %w", id, err)
			}
		case first == "":
			first = reply
			r.record(load.Record{ID: id, Class: load.Acknowledged, QueueID: reply, Target: nodes[at], To: []string{resubmitRecipient}, At: time.Now()})
		case reply != first:
			return fmt.Errorf("%s was queued as %s, and again as %s at %s", id, first, reply, nodes[at])
		default:
			return nil
		}
	}
}

// resubmitRecipient is the recipient of resubmitted messages.
const resubmitRecipient = "again@sink.example"

// submit sends a message, waits up to wait for the final reply, and returns the queue ID in it.
func (r *round) submit(ctx context.Context, node, id, text string, wait time.Duration) (queueID string, err error) {
	mail := "MAIL FROM:<again@bench.example>"
	rcpt := "RCPT TO:<" + resubmitRecipient + ">"
	if r.o.Mixed {
		mailParameters, rcptParameters := load.DSNParameters(id)
		mail += " " + mailParameters
		rcpt += " " + rcptParameters
	}
	dialer := net.Dialer{Timeout: shortTimeout}
	nc, err := dialer.DialContext(ctx, "tcp", node)
	if err != nil {
		return "", err
	}
	defer nc.Close()
	if err := nc.SetDeadline(time.Now().Add(5 * shortTimeout)); err != nil {
		return "", err
	}
	c := textproto.NewConn(nc)
	if _, _, err := c.ReadResponse(220); err != nil {
		return "", err
	}
	for _, check := range []struct {
		command string
		code    int
	}{
		{"EHLO again.bench.example", 250}, {mail, 250}, {rcpt, 250}, {"DATA", 354},
	} {
		if err := c.PrintfLine("%s", check.command); err != nil {
			return "", err
		}
		if _, _, err := c.ReadResponse(check.code); err != nil {
			return "", err
		}
	}
	if err := c.PrintfLine("%s.", text); err != nil {
		return "", err
	}
	if err := nc.SetReadDeadline(time.Now().Add(wait)); err != nil {
		return "", err
	}
	_, reply, err := c.ReadResponse(250)
	return reply[strings.LastIndexByte(reply, ' ')+1:], err
}
