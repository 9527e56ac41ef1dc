package preview

import (
	"context"
	"maps"
	"slices"
	"time"

	"quorumta/admin/rejectlog"
	"quorumta/queue/search/syntax"
)

// rejectionSource supplies recorded rejections in chronological order.
type rejectionSource interface {
	// ReadUntil is as for rejectlog.Reader.
	ReadUntil(ctx context.Context, end time.Time, f func(*rejectlog.Rejection) error) error
	// failures says why the rejections of some nodes are missing.
	failures() []string
}

// openRejections returns the rejections to replay.
func (o *Options) openRejections(ctx context.Context) rejectionSource {
	query := syntax.Query{Terms: []syntax.Term{{Kind: syntax.Accepted, From: o.Since, Until: o.Until}}}
	if o.MaxRejections == 0 {
		return allRejections{o.Rejections.NewReader(query)}
	}
	if deadline, ok := ctx.Deadline(); ok { // an unresponsive node must leave time for the messages
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, time.Until(deadline)/3)
		defer cancel()
	}
	return &newestRejections{o.Rejections.Find(ctx, query, time.Time{}, o.MaxRejections)}
}

// allRejections reads all rejections of a period, a page at a time.
type allRejections struct{ *rejectlog.Reader }

// failures implements rejections.
func (r allRejections) failures() (reasons []string) {
	for _, node := range slices.Sorted(maps.Keys(r.Missing)) {
		reasons = append(reasons, r.Missing[node].Error())
	}
	return reasons
}

// newestRejections consumes the result of one search from its end, which is the oldest.
type newestRejections struct{ rejectlog.SearchResult }

// ReadUntil implements rejections.
func (r *newestRejections) ReadUntil(_ context.Context, end time.Time, f func(*rejectlog.Rejection) error) error {
	for i := len(r.Rejections) - 1; i >= 0; i-- {
		oldest := &r.Rejections[i]
		if !end.IsZero() && !oldest.At.Before(end) {
			break
		}
		r.Rejections = r.Rejections[:i]
		if err := f(oldest); err != nil {
			return err
		}
	}
	return nil
}

// failures implements rejections.
func (r *newestRejections) failures() []string { return r.Missing }
