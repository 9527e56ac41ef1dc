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

// mostHeld is how much content waits before filters are asked: most messages are here as a
// whole then, and a client that sends slowly keeps no filter busy.
const mostHeld = 64 << 10

// Looks are the filters of a chain at work on one message. One goroutine uses them.
type Looks struct {
	ctx  context.Context
	mail *Mail
	all  []*look
	// held is the content as long as nobody has seen it.
	held  []byte
	begun bool
	size  int64
}

// look is one filter at work.
type look struct {
	*Named
	// at is nil before it is asked, and once it is not any more.
	at  Look
	err error
	// long: the message is too large for it.
	long bool
	// others are recipients who do not want it.
	others []mail.Address
	// told are those that it was told of.
	told []mail.Recipient
}

// Findings are what the filters of a chain have found of a message.
type Findings struct {
	// By has them by the filters' names; of one that was not asked, or has failed and may
	// be passed over, there is none.
	By map[string]Finding
	// All is what they ask for together: what the last has said of sender and body, the edits
	// of all in their order, and the verdict. Its Decision names the filter as the rule.
	All Finding
	// Passed are those that have failed and were passed over, with the reason.
	Passed map[string]error
}

// Write shows the filters more of the content. It never fails: what a filter's failure means
// is told by Finish.
func (l *Looks) Write(p []byte) (int, error) {
	l.size += int64(len(p))
	switch {
	case len(l.all) == 0:
		return len(p), nil
	case !l.begun && len(l.held)+len(p) <= mostHeld:
		l.held = append(l.held, p...)
		return len(p), nil
	case !l.begun:
		l.begun = true
		for _, x := range l.streamed() {
			x.begin(l.ctx, l.mail)
			x.write(l.size, l.held)
		}
		l.held = nil
	}
	for _, x := range l.streamed() {
		x.write(l.size, p)
	}
	return len(p), nil
}

// streamed are those that see the content while it arrives: all but those that have to wait
// for what another one changes.
func (l *Looks) streamed() []*look {
	some, changed := make([]*look, 0, len(l.all)), false
	for _, x := range l.all {
		if !x.Changes || !changed {
			some = append(some, x)
		}
		changed = changed || x.Changes
	}
	return some
}

// Finish waits for what the filters find, once all the content was written. content reads it
// again from its beginning, as often as it is called: for a filter that waits for another,
// and for another server where one has failed. An error means that nobody can tell now.
func (l *Looks) Finish(ctx context.Context, content func() (io.Reader, error)) (*Findings, error) {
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
				x.countResult(began, &found[i])
			})
		}
	}
	out := &Findings{By: map[string]Finding{}, Passed: map[string]error{}}
	decided := l.change(ctx, again, found, out)
	if decided {
		cancel() // nobody asks the others any more
	}
	scanners.Wait()
	for i, x := range l.all {
		switch {
		case x.err == nil && x.at != nil:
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

// change asks those that may change the message, one after the other, and reports whether one
// has decided.
func (l *Looks) change(ctx context.Context, content func() (io.Reader, error), found []Finding, out *Findings) bool {
	first := true
	for i, x := range l.all {
		if !x.Changes {
			continue
		}
		began := time.Now()
		if first {
			found[i] = x.finish(ctx, l, content)
		} else {
			found[i] = x.whole(ctx, l, out.All.mail(l.mail), out.All.changed(content))
		}
		first = false
		x.countResult(began, &found[i])
		if x.err != nil && !x.Skip {
			return false
		}
		x.spare(&found[i])
		out.All.add(x.Name, found[i])
		switch out.All.Decision.Do {
		case policy.Reject, policy.Defer, policy.Discard:
			return true
		}
	}
	return false
}

// Close gives up what is not finished. New bodies end with it.
func (l *Looks) Close() error {
	for _, x := range l.all {
		x.close()
	}
	return nil
}

// begin has the filter start with a message.
func (x *look) begin(ctx context.Context, m *Mail) {
	x.close()
	m = m.without(x.others)
	x.told = m.Envelope.Recipients
	x.at, x.err = x.Begin(ctx, m)
}

// spare has a filter that discards a message take it from those alone who want the filter.
func (x *look) spare(f *Finding) {
	if f.Decision.Do != policy.Discard || len(x.others) == 0 {
		return
	}
	f.Decision = policy.Decision{}
	for _, r := range x.told {
		f.RemoveRecipient(r.Address)
	}
}

// write shows it a piece, behind which the content has a size.
func (x *look) write(size int64, p []byte) {
	if x.err != nil || x.long {
		return
	}
	if x.long = x.Most > 0 && size > x.Most; x.long {
		x.close()
		return
	}
	_, x.err = x.at.Write(p)
}

// finish ends what was begun, if it was. A filter that has failed meanwhile gets the
// message once more, perhaps by another server.
func (x *look) finish(ctx context.Context, l *Looks, content func() (io.Reader, error)) (f Finding) {
	if x.long = x.long || x.Most > 0 && l.size > x.Most; x.long {
		return f
	}
	if !l.begun {
		x.begin(l.ctx, l.sized())
		x.write(l.size, l.held)
	}
	if x.err == nil {
		f, x.err = x.at.Finish(ctx)
	}
	if x.err == nil || final(x.err) || ctx.Err() != nil {
		return f
	}
	return x.whole(ctx, l, l.sized(), content)
}

// sized is what a filter is told that begins when the content is here.
func (l *Looks) sized() *Mail {
	m := *l.mail
	m.Size = l.size
	return &m
}

// whole shows it a message that is here.
func (x *look) whole(ctx context.Context, l *Looks, m *Mail, content func() (io.Reader, error)) (f Finding) {
	r, err := content()
	if err != nil {
		x.err = err
		return f
	}
	x.long = false
	x.begin(l.ctx, m)
	if _, err = io.Copy(&counted{x, 0}, r); err != nil && x.err == nil && !x.long {
		x.err = err
	}
	if x.err == nil && !x.long {
		f, x.err = x.at.Finish(ctx)
	}
	return f
}

func (x *look) close() {
	if x.at != nil {
		_ = x.at.Close() // its finding is not wanted
		x.at = nil
	}
}

// errEnough: the filter does not want the rest.
var errEnough = errors.New("the filter has finished and needs no more of the message content")

// counted writes to a look until that has failed.
type counted struct {
	to   *look
	size int64
}

// Write implements io.Writer.
func (c *counted) Write(p []byte) (int, error) {
	c.size += int64(len(p))
	if c.to.write(c.size, p); c.to.err != nil || c.to.long {
		return 0, errEnough
	}
	return len(p), nil
}

// final reports whether a filter would fail again: it has used up its time, has no server, or
// does not take such messages.
func final(err error) bool {
	for _, why := range []error{ErrAway, ErrRefused, os.ErrDeadlineExceeded, context.DeadlineExceeded} {
		if errors.Is(err, why) {
			return true
		}
	}
	return false
}
