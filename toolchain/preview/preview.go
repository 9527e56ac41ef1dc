package preview

import (
	"context"
	"errors"
	"io"
	"reflect"
	"slices"
	"time"

	"quorumta/admin/api"
	"quorumta/admin/rejectlog"
	"quorumta/config"
	"quorumta/config/value"
	"quorumta/internal/goroutine"
	"quorumta/policy/filter"
	"quorumta/queue/event"
	"quorumta/queue/query"
	"quorumta/smtp"
)

// History is the part of *queue.Queue that a replay reads.
type History interface {
	EachHistory(ctx context.Context, s query.Span, f func(*query.History) error) (stale []uint16, err error)
	HasContent(h *query.History) bool
	ContentAsSubmitted(ctx context.Context, h *query.History, size int64) (io.Reader, error)
	CommitLatency() time.Duration
}

// Options configures Replay. The fields after OnProgress, and Earlier, are optional.
type Options struct {
	Queue      History
	Rejections *rejectlog.Log
	// Current is the current configuration, and Proposed the proposed one.
	Current, Proposed *Configuration
	Changes           Changes
	// Earlier lists the configurations that preceded Current, oldest first.
	Earlier      []EarlierConfig
	Since, Until time.Time
	// OnProgress receives progress every second and, with Details, the changed and unknown decisions.
	OnProgress func(*api.PreviewPart) error
	Details    bool
	// MaxDuration limits the duration of the replay; 0 means no limit.
	MaxDuration time.Duration
	// Deadline, unless it is zero, ends the replay. Unlike MaxDuration, it abandons the mail that has already been read.
	Deadline time.Time
	// MaxRejections, unless it is 0, restricts the rejections to this many of the newest.
	MaxRejections int
}

// Result is the outcome of Replay.
type Result struct {
	*api.Preview
	// NewlyRejected is the share of the accepted recipients that the proposed configuration would reject.
	NewlyRejected float64
	// TimedOut is set if Options.Deadline has ended the replay.
	TimedOut bool

	// lacksNodes is set if a node did not respond, and outboundErr is the first error in preparing a delivery.
	lacksNodes  bool
	outboundErr string
}

// Gaps describes what the replay has left out, in one clause each.
func (r *Result) Gaps() (gaps []string) {
	if r.TimedOut {
		gaps = append(gaps, "time ran out, so the effect on the most recent mail is unknown")
	} else if r.lacksNodes {
		gaps = append(gaps, "some mail may be missing, because a node did not respond")
	}
	if r.outboundErr != "" {
		gaps = append(gaps, "some mail could not be prepared for delivery: "+r.outboundErr)
	}
	return gaps
}

// recordedMail is a message or rejection passing through both replays.
type recordedMail struct {
	smtp.RecordedMail
	// history is nil for a rejection. generated is set for a message that we generated.
	history   *query.History
	generated *event.Accepted
	// greylisted records whether each greylist key that the current configuration queried was new.
	greylisted map[string]bool
	// count is the number of rejections represented. unreplayable means that the rule inputs were not recorded.
	count        int
	unreplayable bool
	// routes and deliveries are the results of recordedRoutes.
	routes     []routingAttempt
	deliveries []routedRecipient
	// deliveredTo indexes the addresses in deliveries, once that is needed.
	deliveredTo map[string]bool
	login       recordedLogin
	// diverged means that the current configuration contradicts the record, and unreproduced that those in effect
	// at the time do too.
	diverged, unreproduced bool
	// outcomes holds the outcomes under the current and the proposed configuration.
	outcomes [2][]recipientOutcome
}

// previewRun is one preview. Three goroutines pass batches along: one reads the history, one replays the current
// configuration, and one replays the proposed one and tallies.
type previewRun struct {
	Options
	replayers [2]*configReplayer
	// earlier belongs to the goroutine that replays the current configuration.
	earlier earlierReplayers
	// tally and lastProgress belong to the last goroutine.
	tally        tally
	lastProgress time.Time
}

// Replay replays the mail and returns the differences.
func Replay(ctx context.Context, o Options) (*Result, error) {
	r := &previewRun{Options: o, lastProgress: time.Now(), earlier: earlierReplayers{o.Earlier, o.Changes, map[int]*configReplayer{}}}
	defer r.earlier.close()
	r.tally.keepsDetails = o.Details
	r.tally.earlier = o.Earlier
	r.tally.Unevaluated = o.Changes.NotEvaluated()
	var err error
	r.replayers, err = newConfigReplayers(o.Current, o.Proposed, o.Changes)
	if err != nil {
		return nil, err
	}
	r.replayers[1].assumesNewPasswords = true
	if !o.Deadline.IsZero() {
		var cancel context.CancelFunc
		ctx, cancel = context.WithDeadlineCause(ctx, o.Deadline, errDeadline)
		defer cancel()
	}
	var missing []string
	read := make(chan []*recordedMail, batchBuffer)
	replayed := make(chan []*recordedMail, batchBuffer)
	err = runConcurrently(ctx,
		func(ctx context.Context) (err error) {
			defer close(read)
			missing, err = (&historyReader{Options: o, out: read}).read(ctx)
			return err
		},
		func(ctx context.Context) error {
			defer close(replayed)
			return r.replayCurrent(ctx, read, replayed)
		},
		func(ctx context.Context) error { return r.replayProposed(ctx, replayed) },
	)
	timedOut := errors.Is(err, errDeadline)
	if err != nil && !timedOut {
		return nil, err
	}
	f := r.tally.result()
	f.RejectedApplications = r.tally.applications.mostlyRejected(o.Current.File, o.Proposed.File)
	f.Since = api.Time{Time: o.Since}
	f.Until = api.Time{Time: o.Until}
	f.Notes = slices.Concat(f.Notes, missing, computedHostsCaveats(o.Current.File))
	result := &Result{Preview: f, NewlyRejected: fraction(r.tally.newlyRejected, r.tally.accepted), TimedOut: timedOut}
	result.lacksNodes = len(missing) > 0
	if len(r.tally.outboundErrs) > 0 {
		result.outboundErr = r.tally.outboundErrs[0]
	}
	return result, nil
}

// errDeadline is the cause with which Options.Deadline ends a replay.
var errDeadline = errors.New("the replay has reached its deadline")

// runConcurrently runs the steps concurrently. The first failure or panic cancels the others.
func runConcurrently(ctx context.Context, steps ...func(context.Context) error) error {
	ctx, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	var all goroutine.Group
	for _, step := range steps {
		all.Go(func() {
			err := context.Canceled // stays set if the step panics
			defer func() {
				if err != nil {
					stop(err)
				}
			}()
			err = step(ctx)
		})
	}
	all.Wait()
	return context.Cause(ctx)
}

// markChangedFilters clears each filter in the chain of other that differs from the current filter of the same name,
// so that its recorded results are not used.
func markChangedFilters(current, other *config.File, chain filter.Chain) {
	for i, row := range other.Filters {
		same := func(old value.Filter) bool {
			old.If = row.If
			old.OnError = row.OnError
			old.MaxSize = row.MaxSize
			old.Timeout = row.Timeout
			return reflect.DeepEqual(old, row)
		}
		if !slices.ContainsFunc(current.Filters, same) {
			chain[i].Filter = nil
		}
	}
}

// replayCurrent replays batches through the current configuration. It runs first, because it provides the
// greylisting and login state for the other replay.
func (r *previewRun) replayCurrent(ctx context.Context, in <-chan []*recordedMail, out chan<- []*recordedMail) (err error) {
	for batch := range in {
		for _, m := range batch {
			m.outcomes[0], m.diverged, err = r.replayers[0].replay(ctx, m)
			if err != nil {
				return err
			}
			m.unreproduced = m.diverged && !r.earlier.reproduce(ctx, m)
		}
		if err := sendBatch(ctx, out, batch); err != nil {
			return err
		}
	}
	return nil
}

// maxPendingDetails is the number of buffered decisions that triggers a progress report.
const maxPendingDetails = 1000

// replayProposed replays batches through the proposed configuration, tallies the results and reports progress.
func (r *previewRun) replayProposed(ctx context.Context, in <-chan []*recordedMail) (err error) {
	var reached time.Time
	for batch := range in {
		due := time.Since(r.lastProgress) >= time.Second
		for _, m := range batch {
			m.outcomes[1], _, err = r.replayers[1].replay(ctx, m)
			if err != nil {
				return err
			}
			r.tally.add(m)
			reached = m.At
			if due || len(r.tally.details) >= maxPendingDetails {
				due = false
				err = r.sendProgress(reached)
				if err != nil {
					return err
				}
			}
		}
	}
	if len(r.tally.details) > 0 && ctx.Err() == nil {
		return r.sendProgress(reached)
	}
	return nil
}

// sendProgress reports the time reached and the buffered decisions.
func (r *previewRun) sendProgress(reached time.Time) error {
	part := &api.PreviewPart{ReplayedUntil: &api.Time{Time: reached}, Decisions: r.tally.details}
	r.lastProgress = time.Now()
	r.tally.details = nil
	return r.OnProgress(part)
}

// sendBatch sends batch to out unless ctx ends first.
func sendBatch(ctx context.Context, out chan<- []*recordedMail, batch []*recordedMail) error {
	select {
	case out <- batch:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}
