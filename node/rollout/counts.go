package rollout

import (
	"context"
	"fmt"
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/dustin/go-humanize/english"

	"quorumta/admin/api"
	"quorumta/admin/rejectlog"
	"quorumta/internal/goroutine"
	"quorumta/mail"
	"quorumta/queue/event"
	"quorumta/queue/state"
	"quorumta/security/login"
)

// Failure rate monitoring while a configuration is unconfirmed.

const (
	// maxSuspects limits the failures of each kind that wait to be attributed.
	maxSuspects = 1024
	// failureRateMargin is how far a failure rate may exceed the predicted one.
	failureRateMargin = 0.1
	// minFailures is the number of failures needed for a rollback. They must also exceed the allowed rate by
	// minDeviations standard deviations.
	minFailures   = 10
	minDeviations = 3
	// Counts cover the last minute, in buckets.
	bucketCount = 6
	bucketWidth = 10 * time.Second
)

// maxFailureRate returns the rate at which a push is rolled back. Whatever the prediction, it never allows
// losing more than half of the mail that previously got through.
func maxFailureRate(before, predicted float64) float64 {
	return math.Round(1000*min(predicted+failureRateMargin, (1+before)/2)) / 1000
}

// outcomeCounts counts accepted and rejected recipients, and the results of first delivery attempts.
type outcomeCounts struct {
	Accepted    int `json:"taken"`
	Rejected    int `json:"refused"`
	Delivered   int `json:"delivered"`
	Undelivered int `json:"undelivered"`
	// FailedLogins is how many of Rejected are failed logins.
	FailedLogins int `json:"logins,omitempty"`
	// Attributed is set in every response, because release 28b0bacb ignores the others.
	Attributed bool `json:"attributed,omitempty"`
}

// add adds more to o.
func (o *outcomeCounts) add(more outcomeCounts) {
	o.Accepted += more.Accepted
	o.Rejected += more.Rejected
	o.FailedLogins += more.FailedLogins
	o.Delivered += more.Delivered
	o.Undelivered += more.Undelivered
}

// exceededLimit describes the failure rate that significantly exceeds its limit, or returns "".
func (o outcomeCounts) exceededLimit(limits api.FailureRatios) string {
	// The failures must exceed the expected number by minDeviations standard deviations of a binomial distribution.
	exceeds := func(failures, successes int, maxRate float64) bool {
		total := float64(failures + successes)
		return failures >= minFailures && float64(failures) > total*maxRate+minDeviations*math.Sqrt(total*maxRate*(1-maxRate))
	}
	switch {
	case exceeds(o.Rejected, o.Accepted, limits.Rejected):
		return o.describeRejections() + fmt.Sprintf(", above the limit of %.0f%%", 100*limits.Rejected)
	case exceeds(o.Undelivered, o.Delivered, limits.Undelivered):
		return fmt.Sprintf("%d of %d first delivery attempts were deferred or failed, above the limit of %.0f%%",
			o.Undelivered, o.Undelivered+o.Delivered, 100*limits.Undelivered)
	}
	return ""
}

// describeRejections says how many logins failed and how many recipients were rejected.
func (o outcomeCounts) describeRejections() string {
	rejected := o.Rejected - o.FailedLogins
	text := fmt.Sprintf("%d of %d recipients were rejected", rejected, rejected+o.Accepted)
	if o.FailedLogins == 0 {
		return text
	}
	logins := english.Plural(o.FailedLogins, "login", "") + " failed"
	if rejected > 0 {
		logins += " and " + text
	}
	return fmt.Sprintf("%s, a failure rate of %.0f%%", logins, 100*float64(o.Rejected)/float64(o.Rejected+o.Accepted))
}

// trialCounter holds this node's recent outcomes while it runs a configuration on trial.
type trialCounter struct {
	// current is nil while nothing is counted.
	current atomic.Pointer[trialMonitor]
}

// stop ends the counting, and waits for its goroutines.
func (c *trialCounter) stop() {
	if m := c.current.Swap(nil); m != nil {
		m.cancel()
		m.workers.Wait()
	}
}

// recent returns the outcomes of the last minute under the given configuration. A host that refuses the session or
// is unreachable is tried with only a few messages, so those that wait for it count as deferred.
func (c *trialCounter) recent(_ context.Context, number uint64) (outcomeCounts, error) {
	sum := outcomeCounts{Attributed: true}
	m := c.current.Load()
	if m == nil || m.number != number {
		return sum, nil
	}
	m.mu.Lock()
	for _, x := range m.buckets {
		if time.Now().UnixNano()/int64(bucketWidth)-x.step < bucketCount {
			sum.add(x.outcomeCounts)
		}
	}
	hosts := slices.Clone(m.failedHosts)
	newHosts := slices.Clone(m.newHosts)
	m.mu.Unlock()
	if m.blocked != nil && len(hosts) > 0 {
		sum.Undelivered += m.blocked(hosts, m.since)
	}
	if m.unreachable != nil && len(newHosts) > 0 {
		sum.Undelivered += m.unreachable(newHosts, m.since)
	}
	return sum, nil
}

// Attribution determines whether the configuration on trial has caused a failure. It must be safe for concurrent
// use.
type Attribution interface {
	CausedRejection(ctx context.Context, r *rejectlog.Rejection) bool
	CausedLoginFailure(ctx context.Context, backends []string, a login.Attempt) bool
	CausedDeliveryFailure(ctx context.Context, id mail.MessageID, router, transport string) bool
	ChangedNextHop(ctx context.Context, id mail.MessageID, router string) bool
	Close()
}

// suspectFailure is a failure that the configuration on trial may have caused.
type suspectFailure struct {
	outcomeCounts
	caused func(context.Context, Attribution) bool
}

// trialMonitor counts the outcomes of one trial. A failure counts only after a worker has attributed it to the
// configuration on trial.
type trialMonitor struct {
	number uint64
	since  time.Time
	// blocked is Options.CountBlocked, and unreachable is Options.CountUnreachable.
	blocked, unreachable func(hosts []string, since time.Time) int
	// Each kind of failure has its own queue and worker, so that slow checks do not delay the others. A failure
	// that finds its queue full is not counted.
	rejections, logins, deliveries chan suspectFailure
	cancel                         context.CancelFunc
	workers                        sync.WaitGroup

	mu sync.Mutex // guards the rest
	// failedHosts holds up to maxSuspects hosts at which the configuration has caused a failure. newHosts holds
	// those of them to which the last confirmed configuration would not have sent the mail.
	failedHosts, newHosts []string
	buckets               [bucketCount]struct {
		step int64
		outcomeCounts
	}
}

// add adds more to the current time bucket.
func (m *trialMonitor) add(more outcomeCounts) {
	now := time.Now().UnixNano() / int64(bucketWidth)
	m.mu.Lock()
	defer m.mu.Unlock()
	x := &m.buckets[now%bucketCount]
	if x.step != now {
		x.step = now
		x.outcomeCounts = outcomeCounts{}
	}
	x.add(more)
}

// addHost adds host to list, which is failedHosts or newHosts.
func (m *trialMonitor) addHost(list *[]string, host string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if host != "" && len(*list) < maxSuspects && !slices.Contains(*list, host) {
		*list = append(*list, host)
	}
}

// enqueueSuspect queues a failure for attribution, without blocking.
func enqueueSuspect(queue chan<- suspectFailure, s suspectFailure) {
	select {
	case queue <- s:
	default:
	}
}

// updateTrialMonitor starts or continues counting for the trial in h if wanted is set, and stops it otherwise.
func (r *Manager) updateTrialMonitor(ctx context.Context, h *history, wanted bool) {
	if m := r.trialCounter.current.Load(); wanted && m != nil && m.number == h.newest.Number {
		return
	}
	r.trialCounter.stop()
	if !wanted {
		return
	}
	m := &trialMonitor{
		number: h.newest.Number, since: time.Unix(h.trial.SinceUnix, 0), blocked: r.o.CountBlocked, unreachable: r.o.CountUnreachable,
		rejections: make(chan suspectFailure, maxSuspects), logins: make(chan suspectFailure, maxSuspects), deliveries: make(chan suspectFailure, maxSuspects),
	}
	ctx, m.cancel = context.WithCancel(ctx)
	lastGood := r.trialConfirmed
	m.workers.Go(func() { r.attributeFailures(ctx, m, lastGood) })
	r.trialCounter.current.Store(m)
}

// attributeFailures counts the queued failures that the configuration on trial has caused, until ctx ends.
func (r *Manager) attributeFailures(ctx context.Context, m *trialMonitor, lastGood []byte) {
	var a Attribution
	open := sync.OnceFunc(func() { // only when needed, since it loads the tables of both configurations
		var err error
		a, err = r.o.Attribute(lastGood)
		if err != nil {
			r.o.Log.Warn("cannot compare with the last confirmed configuration; the one on trial will be rolled back only at its deadline", "error", err)
		}
	})
	var all sync.WaitGroup
	for _, queue := range []chan suspectFailure{m.rejections, m.logins, m.deliveries} {
		all.Go(func() {
			for {
				select {
				case s := <-queue:
					_ = goroutine.CatchPanic(r.o.Log, "configuration trial", func() {
						open()
						if a != nil && s.caused(ctx, a) {
							m.add(s.outcomeCounts)
						}
					})
				case <-ctx.Done():
					return
				}
			}
		})
	}
	all.Wait()
	if a != nil {
		a.Close()
	}
}

// RecordRejection reports a rejection. It does not block.
func (r *Manager) RecordRejection(x rejectlog.Rejection) {
	if m := r.trialCounter.current.Load(); m != nil && x.Inputs != "" {
		rejection := x // allocated only during a trial
		rejection.At = r.o.Now()
		rejection.Node = r.o.Node.Name()
		rejection.Count = 1
		enqueueSuspect(m.rejections, suspectFailure{
			outcomeCounts{Rejected: 1}, func(ctx context.Context, a Attribution) bool { return a.CausedRejection(ctx, &rejection) },
		})
	}
}

// RecordLoginFailure reports credentials that the named backends did not accept. It does not block.
func (r *Manager) RecordLoginFailure(backends []string, attempt login.Attempt) {
	if m := r.trialCounter.current.Load(); m != nil {
		enqueueSuspect(m.logins, suspectFailure{outcomeCounts{Rejected: 1, FailedLogins: 1}, func(ctx context.Context, a Attribution) bool {
			return a.CausedLoginFailure(ctx, backends, attempt)
		}})
	}
}

// RecordAppliedEntry counts this node's accepted recipients and first attempts among the records of an applied entry,
// if a configuration is on trial. A failed attempt is queued, and counts only once a worker has attributed it to that
// configuration. It does not block.
func (r *Manager) RecordAppliedEntry(records []state.Record) {
	m := r.trialCounter.current.Load()
	if m == nil {
		return
	}
	var counts outcomeCounts
	name := r.o.Node.Name()
	for i := range records {
		id := records[i].ID
		e := records[i].Event
		if id.Time().Before(m.since) {
			continue // a backlog says nothing about the new configuration
		}
		if a, ok := e.(*event.Accepted); ok && a.Submitter.Node == name && a.Client.Listener != "" {
			counts.Accepted += len(a.Envelope.Recipients)
		} else if attempt := event.AttemptOf(e); attempt != nil && attempt.Node == name {
			delivered, undelivered := event.CountFirstAttempt(e)
			counts.Delivered += delivered
			if undelivered > 0 {
				router := attempt.Router
				transport := attempt.Transport
				host := attempt.Host
				enqueueSuspect(m.deliveries, suspectFailure{outcomeCounts{Undelivered: undelivered}, func(ctx context.Context, a Attribution) bool {
					if !a.CausedDeliveryFailure(ctx, id, router, transport) {
						return false
					}
					m.addHost(&m.failedHosts, host)
					if a.ChangedNextHop(ctx, id, router) {
						m.addHost(&m.newHosts, host)
					}
					return true
				}})
			}
		}
	}
	m.add(counts)
}

// clusterOutcomes sums the recent outcomes of all nodes that respond in time.
func (r *Manager) clusterOutcomes(ctx context.Context, number uint64) (sum outcomeCounts) {
	var nodes []string
	for _, n := range r.o.Node.Nodes() {
		if n.Alive {
			nodes = append(nodes, n.Name)
		}
	}
	for _, remote := range methodCounts.CallAll(ctx, r.o.Node.Call, nodes, watchInterval, number) {
		sum.add(remote.Response)
	}
	return sum
}
