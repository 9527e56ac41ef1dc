package smtp

import (
	"context"
	"errors"
	"strconv"
	"sync"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"

	"quorumta/policy"
)

// meters holds the server's metrics. It is safe for concurrent use.
type meters struct {
	open        metric.Int64UpDownCounter
	connections metric.Int64Counter
	rejected    metric.Int64Counter
	limited     metric.Int64Counter
	verdicts    metric.Int64Counter
	feedback    metric.Int64Counter
	size        metric.Int64Histogram
	duration    metric.Float64Histogram
	waiting     metric.Int64UpDownCounter
	waited      metric.Float64Histogram
	replies     replyCounts
	// success and rejection are the attributes of accepted and other transactions.
	success, rejection []metric.RecordOption
}

// newMeters registers the server's metrics with m.
func newMeters(m metric.Meter) (*meters, error) {
	var errs [11]error
	x := &meters{
		replies:   replyCounts{counts: map[replyKey]int64{}},
		success:   acceptedLabel(true),
		rejection: acceptedLabel(false),
	}
	x.open, errs[0] = m.Int64UpDownCounter("quorumta_smtp_open_connections",
		metric.WithDescription("Open client connections"))
	x.connections, errs[1] = m.Int64Counter("quorumta_smtp_connections",
		metric.WithDescription("Inbound connections: served, or the reason for rejection (connections, per_client, memory, files, draining, proxy); by listener, result"))
	_, errs[2] = m.Int64ObservableCounter("quorumta_smtp_replies",
		metric.WithDescription("SMTP replies sent; DOT is the reply to the end of DATA; by command, class"),
		metric.WithInt64Callback(x.replies.export))
	x.rejected, errs[3] = m.Int64Counter("quorumta_smtp_refused",
		metric.WithDescription("Rejected senders, recipients and messages: policy, policy_error, rate, return_path, content, syntax, login, unavailable, cut_off; by reason"))
	x.size, errs[4] = m.Int64Histogram("quorumta_smtp_message_size_bytes", metric.WithUnit("By"),
		metric.WithExplicitBucketBoundaries(1e3, 4e3, 1.6e4, 6.4e4, 2.5e5, 1e6, 4e6, 1.6e7, 6.4e7),
		metric.WithDescription("Histogram: size of accepted messages"))
	x.duration, errs[5] = m.Float64Histogram("quorumta_smtp_transaction_duration_seconds", metric.WithUnit("s"),
		metric.WithExplicitBucketBoundaries(.001, .002, .005, .01, .02, .05, .1, .2, .5, 1, 2, 5, 10, 30, 60, 300),
		metric.WithDescription("Histogram: transaction duration from MAIL to the final reply; by accepted"))
	x.verdicts, errs[6] = m.Int64Counter("quorumta_smtp_verdicts",
		metric.WithDescription("Policy verdicts other than accept (reject, defer, discard, hold) at connect and rcpt; by stage, verdict"))
	x.limited, errs[7] = m.Int64Counter("quorumta_smtp_logins_limited",
		metric.WithDescription("Messages and recipients that exceeded a rate limit of their login; by rate"))
	x.feedback, errs[8] = m.Int64Counter("quorumta_smtp_feedback",
		metric.WithDescription("Bounces and complaints received: recorded, repeated, unmatched; by kind, result"))
	x.waiting, errs[9] = m.Int64UpDownCounter("quorumta_smtp_waiting_clients",
		metric.WithDescription("Clients that are waiting for an outage of the queue to end"))
	x.waited, errs[10] = m.Float64Histogram("quorumta_smtp_outage_wait_seconds", metric.WithUnit("s"),
		metric.WithExplicitBucketBoundaries(1, 2, 5, 10, 20, 30, 45, 60),
		metric.WithDescription("Histogram: time that clients waited for the queue: resumed, expired, disconnected, stopping, connections; by result"))
	err := errors.Join(errs[:]...)
	if err == nil {
		x.initCounters()
	}
	return x, err
}

// initCounters exports the counters at zero. An alert on a counter's increase would miss the event that
// creates it.
func (m *meters) initCounters() {
	m.addWaitingClients(0)
	for _, verb := range []string{"MAIL", "RCPT", "DATA"} {
		for _, class := range []int{2, 4, 5} {
			m.replies.add(replyKey{verb, class}, 0)
		}
	}
	for _, reason := range []string{"policy", "policy_error", "rate", "return_path", "content", "syntax", "login", "unavailable", "cut_off"} {
		m.rejected.Add(context.Background(), 0, metric.WithAttributes(attribute.String("reason", reason)))
	}
}

// countConnection counts a connection. result is "served" or the reason for rejecting it.
func (m *meters) countConnection(listener, result string) {
	m.connections.Add(context.Background(), 1, metric.WithAttributes(
		attribute.String("listener", listener), attribute.String("result", result)))
}

// addOpenConnections adds n to the number of open connections.
func (m *meters) addOpenConnections(n int64) { m.open.Add(context.Background(), n) }

// addWaitingClients adds n to the number of clients that wait for the queue.
func (m *meters) addWaitingClients(n int64) { m.waiting.Add(context.Background(), n) }

// recordWait records a client's wait for the queue.
func (m *meters) recordWait(ctx context.Context, elapsed time.Duration, result waitResult) {
	m.waited.Record(ctx, elapsed.Seconds(), metric.WithAttributes(attribute.String("result", string(result))))
}

// acceptedLabel returns the "accepted" attribute for transaction metrics.
func acceptedLabel(accepted bool) []metric.RecordOption {
	return []metric.RecordOption{metric.WithAttributeSet(attribute.NewSet(attribute.Bool("accepted", accepted)))}
}

// replyKey is the label set of the reply counter.
type replyKey struct {
	verb  string
	class int
}

// replyCounts counts replies outside the metrics SDK, in which they took 1% of a node's CPU time.
type replyCounts struct {
	mu     sync.Mutex
	counts map[replyKey]int64
}

func (r *replyCounts) add(k replyKey, n int64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.counts[k] += n
}

// export implements metric.Int64Callback.
func (r *replyCounts) export(_ context.Context, o metric.Int64Observer) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	for k, n := range r.counts {
		o.Observe(n, metric.WithAttributes(attribute.String("command", k.verb), attribute.String("class", strconv.Itoa(k.class)+"yz")))
	}
	return nil
}

// countReply implements wire.Options.Observe.
func (m *meters) countReply(verb string, code int) {
	m.replies.add(replyKey{verb, code / 100}, 1)
}

// countRejection counts a rejected sender, recipient or message.
func (m *meters) countRejection(ctx context.Context, reason string) {
	m.rejected.Add(ctx, 1, metric.WithAttributes(attribute.String("reason", reason)))
}

// countVerdict counts a verdict other than accept, which is too common to be informative.
func (m *meters) countVerdict(ctx context.Context, stage string, verdict policy.Verdict) {
	if verdict != policy.Accept && verdict != "" {
		m.verdicts.Add(ctx, 1, metric.WithAttributes(attribute.String("stage", stage), attribute.String("verdict", string(verdict))))
	}
}

// countLimitedLogin counts a message or recipient that exceeded a rate limit of its login.
func (m *meters) countLimitedLogin(ctx context.Context, rate string) {
	m.limited.Add(ctx, 1, metric.WithAttributes(attribute.String("rate", rate)))
}

// countFeedback counts a bounce or a complaint.
func (m *meters) countFeedback(ctx context.Context, kind, result string) {
	m.feedback.Add(ctx, 1, metric.WithAttributes(attribute.String("kind", kind), attribute.String("result", result)))
}

// recordTransaction records the duration of a transaction and the size of an accepted message.
func (m *meters) recordTransaction(ctx context.Context, elapsed time.Duration, accepted bool, size int64) {
	if !accepted {
		m.duration.Record(ctx, elapsed.Seconds(), m.rejection...)
		return
	}
	m.duration.Record(ctx, elapsed.Seconds(), m.success...)
	m.size.Record(ctx, size)
}
