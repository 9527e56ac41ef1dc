package scale

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"sync"
	"time"

	"quorumta/bench/harness"
	"quorumta/bench/load"
	"quorumta/bench/sink"
)

// backgroundLoad sends single messages to their own next hop while the node handles a large workload.
type backgroundLoad struct {
	hop    *sink.Sink
	before int64 // the hop's message count at the start
	stop   context.CancelFunc
	done   chan load.Report

	mu   sync.Mutex
	sent map[string]bool // IDs of the acknowledged messages
}

const (
	// backgroundDomain is the destination of background messages.
	backgroundDomain = "beside.example"
	// backgroundRate is the number of background messages per second.
	backgroundRate = 4
	// backgroundTimeout is how long to wait for the last of them.
	backgroundTimeout = time.Minute
)

// startBackgroundLoad sends background messages until finish is called. Each uses a new connection, as mail
// from the Internet does.
func startBackgroundLoad(ctx context.Context, t *harness.Trial, hop *sink.Sink) (*backgroundLoad, error) {
	s := &backgroundLoad{hop: hop, before: hop.Stats().Messages, done: make(chan load.Report, 1), sent: map[string]bool{}}
	l, err := load.New(load.Options{
		Targets: t.Cluster.SMTPAddresses(), Sessions: 20, Rate: backgroundRate, PerConnection: 1, Size: 2000, Domains: []string{backgroundDomain},
		OnRecord: func(r load.Record) {
			s.mu.Lock()
			defer s.mu.Unlock()
			if r.Class == load.Acknowledged {
				s.sent[r.ID] = true
			}
		},
	})
	if err != nil {
		return nil, err
	}
	ctx, s.stop = context.WithCancel(ctx)
	go func() { s.done <- l.Run(ctx) }()
	return s, nil
}

// finish stops the load, waits until all messages have arrived, and summarizes them.
func (bg *backgroundLoad) finish(ctx context.Context) (backgroundSummary, error) {
	bg.stop()
	r := <-bg.done
	b := backgroundSummary{Sent: r.Acknowledged, Refused: r.Transient + r.Permanent + r.Unknown}
	ctx, cancel := context.WithTimeout(ctx, backgroundTimeout)
	defer cancel()
	err := harness.WaitFor(ctx, "the background messages", 50*time.Millisecond, func() (bool, error) {
		return bg.hop.Stats().Messages-bg.before >= b.Sent, nil
	})
	if err != nil {
		return b, err
	}
	return b, bg.hop.Each(func(seen sink.Arrival) error {
		if !bg.sent[seen.ID] { // unacknowledged, or from another load
			return nil
		}
		due, err := scheduledTime(r.Started, seen.ID)
		b.Slowest = max(b.Slowest, seen.First.Sub(due))
		return err
	})
}

// scheduledTime returns when the load was due to send a message, regardless of when the node accepted it. It
// derives this from the sequence number in id.
func scheduledTime(started time.Time, id string) (time.Time, error) {
	n, err := strconv.Atoi(id[strings.LastIndexByte(id, '-')+1:])
	if err != nil {
		return time.Time{}, fmt.Errorf("a background message has the invalid ID %q: %w", id, err)
	}
	return started.Add(time.Duration(n) * time.Second / backgroundRate), nil
}
