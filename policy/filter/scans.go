package filter

import (
	"context"
	"errors"
	"io"
	"os"
	"sync"
	"time"

	"quorumta/mail"
	"quorumta/policy"
)

// maxBufferedBytes is how much content is buffered before filters are contacted. Most messages fit entirely, so a
// slow client does not occupy a filter.
const maxBufferedBytes = 64 << 10

// Scans runs the filters of a chain on one message. It belongs to one goroutine.
type Scans struct {
	ctx     context.Context
	mail    *Mail
	filters []*activeFilter
	// buffered buffers the content until the scans begin.
	buffered []byte
	started  bool
	size     int64
}

// activeFilter is the state of one filter during a message.
type activeFilter struct {
	*Configured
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
	// ByFilter holds the results by filter name. Filters that did not run or were skipped after a failure have no
	// entry.
	ByFilter map[string]Finding
	// Combined combines the milters' results: the last sender and body, all edits in order, and the verdict. Its
	// Decision names the filter as the rule.
	Combined Finding
	// Skipped holds the error of each filter that failed and was skipped.
	Skipped map[string]error
}

// Write passes more content to the filters. It never fails: Finish reports filter errors.
func (s *Scans) Write(p []byte) (int, error) {
	s.size += int64(len(p))
	switch {
	case len(s.filters) == 0:
		return len(p), nil
	case !s.started && len(s.buffered)+len(p) <= maxBufferedBytes:
		s.buffered = append(s.buffered, p...)
		return len(p), nil
	case !s.started:
		s.started = true
		for _, x := range s.streamingFilters() {
			start := time.Now()
			x.begin(s.ctx, s.mail)
			x.write(s.size, s.buffered)
			x.traceTransfer(s.ctx, start)
		}
		s.buffered = nil
	}
	for _, x := range s.streamingFilters() {
		start := time.Now()
		x.write(s.size, p)
		x.traceTransfer(s.ctx, start)
	}
	return len(p), nil
}

// streamingFilters returns the filters that see the content as it arrives: all scanners, and the first filter
// that may modify it.
func (s *Scans) streamingFilters() []*activeFilter {
	subset := make([]*activeFilter, 0, len(s.filters))
	changed := false
	for _, x := range s.filters {
		if !x.Modifies || !changed {
			subset = append(subset, x)
		}
		changed = changed || x.Modifies
	}
	return subset
}

// Finish waits for the results after all content has been written. content must return a new reader from the
// beginning on each call. It is used for filters that run after another, and to retry a failed scan. An error
// is a temporary failure.
func (s *Scans) Finish(ctx context.Context, content func() (io.Reader, error)) (*Findings, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var mu sync.Mutex
	reopen := func() (io.Reader, error) {
		mu.Lock()
		defer mu.Unlock()
		return content()
	}
	found := make([]Finding, len(s.filters))
	var scanners sync.WaitGroup
	for i, x := range s.filters {
		if !x.Modifies {
			scanners.Go(func() {
				start := time.Now()
				found[i] = x.finish(ctx, s, reopen)
				x.countResult(ctx, start, &found[i])
			})
		}
	}
	out := &Findings{ByFilter: map[string]Finding{}, Skipped: map[string]error{}}
	decided := s.runModifiers(ctx, reopen, found, out)
	if decided {
		cancel() // the scanners' results are not needed
	}
	scanners.Wait()
	for i, x := range s.filters {
		switch {
		case x.err == nil && x.scan != nil:
			out.ByFilter[x.Name] = found[i]
		case decided && errors.Is(x.err, context.Canceled): // canceled above, so not a failure
		case x.err != nil && x.FailOpen:
			out.Skipped[x.Name] = x.err
		case x.err != nil && !decided:
			return nil, wrapFilterError(ctx, x.Name, x.err)
		}
	}
	return out, nil
}

// runModifiers runs the filters that may modify the message in sequence, and reports whether one rejected,
// deferred or discarded it.
func (s *Scans) runModifiers(ctx context.Context, content func() (io.Reader, error), found []Finding, out *Findings) bool {
	first := true
	for i, x := range s.filters {
		if !x.Modifies {
			continue
		}
		start := time.Now()
		if first {
			found[i] = x.finish(ctx, s, content)
		} else {
			found[i] = x.scanWhole(ctx, s, out.Combined.applyToMail(s.mail), out.Combined.applyToContent(content))
		}
		first = false
		x.countResult(ctx, start, &found[i])
		if x.err != nil && !x.FailOpen {
			return false
		}
		x.limitDiscard(&found[i])
		out.Combined.merge(x.Name, found[i])
		switch out.Combined.Decision.Verdict {
		case policy.Reject, policy.Defer, policy.Discard:
			return true
		}
	}
	return false
}

// Close aborts unfinished scans and releases replacement bodies.
func (s *Scans) Close() error {
	for _, x := range s.filters {
		x.close()
	}
	return nil
}

// begin starts a new scan of m, closing any previous one.
func (a *activeFilter) begin(ctx context.Context, m *Mail) {
	a.close()
	m = m.withoutRecipients(a.excluded)
	a.recipients = m.Envelope.Recipients
	a.scan, a.err = a.Begin(ctx, m)
}

// limitDiscard turns a discard into the removal of the filter's own recipients, if the message also has
// others.
func (a *activeFilter) limitDiscard(f *Finding) {
	if f.Decision.Verdict != policy.Discard || len(a.excluded) == 0 {
		return
	}
	f.Decision = policy.Decision{}
	for _, r := range a.recipients {
		f.RemoveRecipient(r.Address)
	}
}

// write passes p to the scan. size is the content size including p. If that exceeds the filter's limit, the
// scan is closed.
func (a *activeFilter) write(size int64, p []byte) {
	if a.err != nil || a.tooLarge {
		return
	}
	a.tooLarge = a.MaxSize > 0 && size > a.MaxSize
	if a.tooLarge {
		a.close()
		return
	}
	_, a.err = a.scan.Write(p)
}

// finish completes the scan, first starting it if the content was only buffered. After a retryable failure it scans
// the message once more, possibly on another server. An error is stored in a.err, and a message above the size limit
// sets a.tooLarge.
func (a *activeFilter) finish(ctx context.Context, l *Scans, content func() (io.Reader, error)) (f Finding) {
	a.tooLarge = a.tooLarge || (a.MaxSize > 0 && l.size > a.MaxSize)
	if a.tooLarge {
		return f
	}
	if !l.started {
		a.begin(l.ctx, l.mailWithSize())
		a.write(l.size, l.buffered)
	}
	if a.err == nil {
		f, a.err = a.scan.Finish(ctx)
	}
	if a.err == nil || isFinal(a.err) || ctx.Err() != nil {
		return f
	}
	return a.scanWhole(ctx, l, l.mailWithSize(), content)
}

// mailWithSize returns the Mail with Size set, for a scan that begins after the content is complete.
func (s *Scans) mailWithSize() *Mail {
	m := *s.mail
	m.Size = s.size
	return &m
}

// scanWhole runs a complete new scan, reading the message from content. It sets a.err and a.tooLarge.
func (a *activeFilter) scanWhole(ctx context.Context, l *Scans, m *Mail, content func() (io.Reader, error)) (f Finding) {
	r, err := content()
	if err != nil {
		a.err = err
		return f
	}
	a.tooLarge = false
	a.begin(l.ctx, m)
	_, err = io.Copy(&scanWriter{a, 0}, r)
	if err != nil && a.err == nil && !a.tooLarge {
		a.err = err
	}
	if a.err == nil && !a.tooLarge {
		f, a.err = a.scan.Finish(ctx)
	}
	return f
}

// close closes the current scan, if there is one.
func (a *activeFilter) close() {
	if a.scan != nil {
		_ = a.scan.Close() // its result is not needed
		a.scan = nil
	}
}

// errScanEnded stops the copy when the scan has failed or the message is too large.
var errScanEnded = errors.New("the filter has finished and needs no more of the message content")

// scanWriter writes to an activeFilter until it fails or its size limit is exceeded.
type scanWriter struct {
	filter *activeFilter
	size   int64
}

// Write implements io.Writer.
func (w *scanWriter) Write(p []byte) (int, error) {
	w.size += int64(len(p))
	w.filter.write(w.size, p)
	if w.filter.err != nil || w.filter.tooLarge {
		return 0, errScanEnded
	}
	return len(p), nil
}

// isFinal reports whether a retry would be pointless: the filter timed out, has no available server, or
// refuses such messages.
func isFinal(err error) bool {
	for _, reason := range []error{ErrUnavailable, ErrCannotScan, os.ErrDeadlineExceeded, context.DeadlineExceeded} {
		if errors.Is(err, reason) {
			return true
		}
	}
	return false
}
