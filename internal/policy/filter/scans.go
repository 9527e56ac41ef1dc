package filter

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"sync"
	"time"

	"quorumta/internal/policy"
	"quorumta/mail"
)

// maxBuffered is how much content is buffered before filters are contacted. Most messages fit entirely, so a
// slow client does not occupy a filter.
const maxBuffered = 64 << 10

// Scans runs the filters of a chain on one message. It belongs to one goroutine.
type Scans struct {
	ctx  context.Context
	mail *Mail
	all  []*activeFilter
	// held buffers the content until the scans begin.
	held  []byte
	begun bool
	size  int64
}

// activeFilter is the state of one filter during a message.
type activeFilter struct {
	*Named
	// scan is nil before the scan begins and after it is closed.
	scan Scan
	err  error
	// tooLarge reports that the message exceeds the filter's size limit.
	tooLarge bool
	// excluded lists the recipients to which the filter does not apply.
	excluded []mail.Address
	// recipients lists those that the filter was given.
	recipients []mail.Recipient
}

// Findings holds the results of a chain for one message.
type Findings struct {
	// By holds the results by filter name. Filters that did not run or were skipped after a failure have no
	// entry.
	By map[string]Finding
	// All combines the milters' results: the last sender and body, all edits in order, and the verdict. Its
	// Decision names the filter as the rule.
	All Finding
	// Passed holds the error of each filter that failed and was skipped.
	Passed map[string]error
}

// Write passes more content to the filters. It never fails: Finish reports filter errors.
func (l *Scans) Write(p []byte) (int, error) {
	l.size += int64(len(p))
	switch {
	case len(l.all) == 0:
		return len(p), nil
	case !l.begun && len(l.held)+len(p) <= maxBuffered:
		l.held = append(l.held, p...)
		return len(p), nil
	case !l.begun:
		l.begun = true
		for _, x := range l.streamingFilters() {
			began := time.Now()
			x.begin(l.ctx, l.mail)
			x.write(l.size, l.held)
			x.traceTransfer(l.ctx, began)
		}
		l.held = nil
	}
	for _, x := range l.streamingFilters() {
		began := time.Now()
		x.write(l.size, p)
		x.traceTransfer(l.ctx, began)
	}
	return len(p), nil
}

// streamingFilters returns the filters that see the content as it arrives: all scanners, and the first filter
// that may modify it.
func (l *Scans) streamingFilters() []*activeFilter {
	some, changed := make([]*activeFilter, 0, len(l.all)), false
	for _, x := range l.all {
		if !x.Changes || !changed {
			some = append(some, x)
		}
		changed = changed || x.Changes
	}
	return some
}

// Finish waits for the results after all content has been written. content must return a new reader from the
// beginning on each call. It is used for filters that run after another, and to retry a failed scan. An error
// is a temporary failure.
func (l *Scans) Finish(ctx context.Context, content func() (io.Reader, error)) (*Findings, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var mu sync.Mutex
	again := func() (io.Reader, error) {
		mu.Lock()
		defer mu.Unlock()
		return content()
	}
	found := make([]Finding, len(l.all))
	var scanners sync.WaitGroup
	for i, x := range l.all {
		if !x.Changes {
			scanners.Go(func() {
				began := time.Now()
				found[i] = x.finish(ctx, l, again)
				x.countResult(ctx, began, &found[i])
			})
		}
	}
	out := &Findings{By: map[string]Finding{}, Passed: map[string]error{}}
	decided := l.runModifiers(ctx, again, found, out)
	if decided {
		cancel() // the scanners' results are not needed
	}
	scanners.Wait()
	for i, x := range l.all {
		switch {
		case x.err == nil && x.scan != nil:
			out.By[x.Name] = found[i]
		case decided && errors.Is(x.err, context.Canceled):
		case x.err != nil && x.Skip:
			out.Passed[x.Name] = x.err
		case x.err != nil && !decided:
			return nil, fmt.Errorf("filter %s: %w", x.Name, x.err)
		}
	}
	return out, nil
}

// runModifiers runs the filters that may modify the message in sequence, and reports whether one rejected,
// deferred or discarded it.
func (l *Scans) runModifiers(ctx context.Context, content func() (io.Reader, error), found []Finding, out *Findings) bool {
	first := true
	for i, x := range l.all {
		if !x.Changes {
			continue
		}
		began := time.Now()
		if first {
			found[i] = x.finish(ctx, l, content)
		} else {
			found[i] = x.scanWhole(ctx, l, out.All.applyToMail(l.mail), out.All.applyToContent(content))
		}
		first = false
		x.countResult(ctx, began, &found[i])
		if x.err != nil && !x.Skip {
			return false
		}
		x.limitDiscard(&found[i])
		out.All.merge(x.Name, found[i])
		switch out.All.Decision.Do {
		case policy.Reject, policy.Defer, policy.Discard:
			return true
		}
	}
	return false
}

// Close aborts unfinished scans and releases replacement bodies.
func (l *Scans) Close() error {
	for _, x := range l.all {
		x.close()
	}
	return nil
}

// begin starts a new scan of m, closing any previous one.
func (x *activeFilter) begin(ctx context.Context, m *Mail) {
	x.close()
	m = m.withoutRecipients(x.excluded)
	x.recipients = m.Envelope.Recipients
	x.scan, x.err = x.Begin(ctx, m)
}

// limitDiscard turns a discard into the removal of the filter's own recipients, if the message also has
// others.
func (x *activeFilter) limitDiscard(f *Finding) {
	if f.Decision.Do != policy.Discard || len(x.excluded) == 0 {
		return
	}
	f.Decision = policy.Decision{}
	for _, r := range x.recipients {
		f.RemoveRecipient(r.Address)
	}
}

// write passes p to the scan. size is the content size including p. If that exceeds the filter's limit, the
// scan is closed.
func (x *activeFilter) write(size int64, p []byte) {
	if x.err != nil || x.tooLarge {
		return
	}
	if x.tooLarge = x.Most > 0 && size > x.Most; x.tooLarge {
		x.close()
		return
	}
	_, x.err = x.scan.Write(p)
}

// finish completes the scan, first starting it if the content was only buffered. After a retryable failure it
// scans the message once more, possibly on another server.
func (x *activeFilter) finish(ctx context.Context, l *Scans, content func() (io.Reader, error)) (f Finding) {
	if x.tooLarge = x.tooLarge || x.Most > 0 && l.size > x.Most; x.tooLarge {
		return f
	}
	if !l.begun {
		x.begin(l.ctx, l.mailWithSize())
		x.write(l.size, l.held)
	}
	if x.err == nil {
		f, x.err = x.scan.Finish(ctx)
	}
	if x.err == nil || isFinal(x.err) || ctx.Err() != nil {
		return f
	}
	return x.scanWhole(ctx, l, l.mailWithSize(), content)
}

// mailWithSize returns the Mail with Size set, for a scan that begins after the content is complete.
func (l *Scans) mailWithSize() *Mail {
	m := *l.mail
	m.Size = l.size
	return &m
}

// scanWhole runs a complete new scan, reading the message from content.
func (x *activeFilter) scanWhole(ctx context.Context, l *Scans, m *Mail, content func() (io.Reader, error)) (f Finding) {
	r, err := content()
	if err != nil {
		x.err = err
		return f
	}
	x.tooLarge = false
	x.begin(l.ctx, m)
	if _, err = io.Copy(&scanWriter{x, 0}, r); err != nil && x.err == nil && !x.tooLarge {
		x.err = err
	}
	if x.err == nil && !x.tooLarge {
		f, x.err = x.scan.Finish(ctx)
	}
	return f
}

// close closes the current scan, if there is one.
func (x *activeFilter) close() {
	if x.scan != nil {
		_ = x.scan.Close() // its result is not needed
		x.scan = nil
	}
}

// errScanEnded stops the copy when the scan has failed or the message is too large.
var errScanEnded = errors.New("the filter has finished and needs no more of the message content")

// scanWriter writes to an activeFilter until it fails or its size limit is exceeded.
type scanWriter struct {
	to   *activeFilter
	size int64
}

// Write implements io.Writer.
func (c *scanWriter) Write(p []byte) (int, error) {
	c.size += int64(len(p))
	if c.to.write(c.size, p); c.to.err != nil || c.to.tooLarge {
		return 0, errScanEnded
	}
	return len(p), nil
}

// isFinal reports whether a retry would be pointless: the filter timed out, has no available server, or
// refuses such messages.
func isFinal(err error) bool {
	for _, why := range []error{ErrAway, ErrRefused, os.ErrDeadlineExceeded, context.DeadlineExceeded} {
		if errors.Is(err, why) {
			return true
		}
	}
	return false
}
