package outgoing

import (
	"bufio"
	"context"
	"errors"
	"io"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/trace"

	"quorumta/internal/policy"
	"quorumta/internal/policy/rewrite"
	"quorumta/mail"
	"quorumta/mail/header"
)

// draft is one letter being prepared.
type draft struct {
	Letter
	// source has the content behind the header, which was skip octets, once
	// load has been called.
	source *bufio.Reader
	header header.Header
	skip   int64
	err    error
	// arrived is the header as it came, where rewrite was asked, and changed says
	// that it did.
	arrived header.Header
	changed bool
	// broken is why the ARC chain that came with it does not hold.
	broken error
}

// counter counts what is read.
type counter struct {
	io.Reader
	n int64
}

// Read implements io.Reader.
func (c *counter) Read(p []byte) (int, error) {
	n, err := c.Reader.Read(p)
	c.n += int64(n)
	return n, err
}

// load reads the header, once.
func (d *draft) load() error {
	if d.source != nil {
		return d.err
	}
	count := &counter{Reader: d.Content}
	d.source = bufio.NewReader(count)
	d.header, d.err = header.Read(d.source, maxHeader)
	d.skip = count.n - int64(d.source.Buffered())
	if errors.Is(d.err, header.ErrTooLong) {
		d.err = tooLong(d.err)
	}
	return d.err
}

// rewrite has the addresses in the header rewritten, and names the rules in the
// attempt's span. A rule that cannot be used has the message wait.
func (d *draft) rewrite(ctx context.Context, rules rewrite.Rules) error {
	if !rules.In(rewrite.Headers) {
		return nil
	}
	if err := d.load(); err != nil {
		return err
	}
	d.arrived = d.header
	changed, names, err := rules.Header(d.Facts, d.header, d.UTF8)
	if err != nil {
		return unusable(err)
	}
	d.header, d.changed = changed, len(names) > 0
	if d.changed {
		trace.SpanFromContext(ctx).SetAttributes(attribute.StringSlice("rewrite.rules", names))
	}
	return nil
}

// sender is the envelope's as the rules for the letter's transport have it. Those for all
// mail have changed it when it came.
func (r *Rules) sender(l *Letter) (mail.Address, error) {
	rules := r.Rewrites.Leaving(l.Transport, false)
	if !rules.In(rewrite.EnvelopeFrom) {
		return l.From, nil
	}
	steps, err := rules.Rewrite(l.Facts, l.From, rewrite.EnvelopeFrom, l.UTF8)
	if err != nil {
		return l.From, unusable(err)
	}
	if len(steps) == 0 {
		return l.From, nil
	}
	return steps[len(steps)-1].Address, nil
}

// facts are what expressions see: the letter's, and the header's author.
func (d *draft) facts() *policy.Facts {
	f := *d.Facts
	f.Author = func() mail.Address {
		if d.load() != nil {
			return mail.Address{}
		}
		return author(d.header)
	}
	return &f
}

// author is the first address of From that can be read (RFC 5322, section
// 3.6.2); the null Address if there is none.
func author(h header.Header) mail.Address {
	for _, f := range h.All("From") {
		value := f.Value()
		for _, m := range header.Mailboxes(value) {
			if a, err := mail.ParseAddress(m.Address(value)); err == nil && a.Domain != "" {
				return a
			}
		}
	}
	return mail.Address{}
}

// edit takes fields out and puts others in, at the end as Exim does. Neither
// can end a field or the header early.
func (d *draft) edit() {
	kept, removed := make(header.Header, 0, len(d.header)+len(d.Add)), header.Select(d.Remove)
	for _, f := range d.header {
		if !removed(f) {
			kept = append(kept, f)
		}
	}
	for _, line := range d.Add {
		if f, ok := header.Parse(line, d.UTF8); ok {
			kept = append(kept, f)
		}
	}
	d.header = kept
}
