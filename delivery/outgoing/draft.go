package outgoing

import (
	"bufio"
	"context"
	"errors"
	"io"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/trace"

	"quorumta/mail"
	"quorumta/mail/header"
	"quorumta/policy"
	"quorumta/policy/rewrite"
)

// draft is the working state for preparing one Input.
type draft struct {
	Input
	// After loadHeader, source is positioned at the body, and skip is the length of the original header in
	// octets.
	source      *bufio.Reader
	header      header.Header
	headerBytes int64
	err         error
	// original is the header before address rewriting, if that ran. changed is set if it modified the header.
	original header.Header
	changed  bool
	// chainErr is the reason why the message's ARC chain failed validation.
	chainErr error
}

// countingReader counts the bytes read through it.
type countingReader struct {
	io.Reader
	n int64
}

// Read implements io.Reader.
func (c *countingReader) Read(p []byte) (int, error) {
	n, err := c.Reader.Read(p)
	c.n += int64(n)
	return n, err
}

// loadHeader reads and parses the header on its first call, and returns the same error on later calls.
func (d *draft) loadHeader() error {
	if d.source != nil {
		return d.err
	}
	count := &countingReader{Reader: d.Content}
	d.source = bufio.NewReader(count)
	d.header, d.err = header.Read(d.source, maxHeaderBytes)
	d.headerBytes = count.n - int64(d.source.Buffered())
	if errors.Is(d.err, header.ErrTooLong) {
		d.err = headerTooLong(d.err)
	}
	return d.err
}

// changeHeader applies the edits and rewrites to the header of d. The edits of a transport see the result of all
// that apply to every message.
func (r *Rules) changeHeader(ctx context.Context, d *draft) error {
	general, specific := r.Edits.ForTransport(d.Transport)
	if len(specific) == 0 {
		return d.rewriteHeader(ctx, general, r.Rewrites.ForTransport(d.Transport, true))
	}
	if err := d.rewriteHeader(ctx, general, r.Rewrites); err != nil {
		return err
	}
	return d.rewriteHeader(ctx, specific, r.Rewrites.ForTransport(d.Transport, false))
}

// rewriteHeader edits the header, rewrites its addresses, and records the applied rules in the trace span. A rule
// that fails defers the message.
func (d *draft) rewriteHeader(ctx context.Context, edits rewrite.Edits, rules rewrite.Rules) error {
	edits, err := edits.Matching(d.PolicyInput)
	if err != nil {
		return configError(err)
	}
	if len(edits) == 0 && !rules.AppliesTo(rewrite.AllHeaders) {
		return nil
	}
	if err := d.loadHeader(); err != nil {
		return err
	}
	if !d.changed {
		d.original = d.header
	}
	var edited []string
	if len(edits) > 0 {
		d.header, edited = edits.Apply(d.header, d.UTF8)
	}
	changed, names, err := rules.RewriteHeader(d.PolicyInput, d.header, d.UTF8)
	if err != nil {
		return configError(err)
	}
	d.header = changed
	names = append(edited, names...)
	if len(names) > 0 {
		d.changed = true
		trace.SpanFromContext(ctx).SetAttributes(attribute.StringSlice("rewrite.rules", names))
	}
	return nil
}

// RewriteRecipients applies the rewrite rules of a transport to the recipients of one transaction, in place. input
// returns the policy variables for the i-th recipient. An error is a *PrepareError.
func (r *Rules) RewriteRecipients(transport string, recipients []mail.Recipient, input func(i int) *policy.Input, utf8 bool) error {
	if r == nil {
		return nil
	}
	rules := r.Rewrites.ForTransport(transport, false)
	for i := 0; i < len(recipients) && rules.AppliesTo(rewrite.EnvelopeTo); i++ {
		steps, err := rules.Rewrite(input(i), recipients[i].Address, rewrite.EnvelopeTo, utf8)
		if err != nil {
			return configError(err)
		}
		if len(steps) > 0 {
			recipients[i] = recipients[i].WithAddress(steps[len(steps)-1].Address)
		}
	}
	return nil
}

// rewriteSender returns the envelope sender after the rewrite rules of the message's transport. The global rules were
// already applied at acceptance.
//
// Our own DSNs get the sender that a rule fixes for all mail, because a provider that accepts only that address
// rejects the null sender. The queue still has the null sender, so their failure causes no further DSN. Double
// bounces and other hosts' DSNs keep the null sender. Otherwise the provider could bounce them to that address,
// and its bounce could fail here and cause the next double bounce.
func (r *Rules) rewriteSender(in *Input) (mail.Address, error) {
	var steps []rewrite.Step
	var err error
	if in.From.IsNull() && in.PolicyInput.IsDSN && !in.stored.doubleBounce && !in.FinalDelivery {
		steps, err = r.Rewrites.ForTransport(in.Transport, true).Supply(in.PolicyInput, rewrite.EnvelopeFrom, in.UTF8)
	} else {
		steps, err = r.Rewrites.ForTransport(in.Transport, false).Rewrite(in.PolicyInput, in.From, rewrite.EnvelopeFrom, in.UTF8)
	}
	if err != nil {
		return in.From, configError(err)
	}
	if len(steps) == 0 {
		return in.From, nil
	}
	return steps[len(steps)-1].Address, nil
}

// policyVariables returns the message's policy variables, with the author read from the header on demand.
func (d *draft) policyVariables() *policy.Input {
	f := *d.PolicyInput
	f.Author = func() mail.Address {
		if d.loadHeader() != nil {
			return mail.Address{}
		}
		return author(d.header)
	}
	return &f
}

// author returns the first valid address in the From header (RFC 5322, section 3.6.2), or the null Address.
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

// editHeader removes the fields in d.Remove and appends those in d.Add, as Exim does. An added value cannot
// terminate a field or the header early.
func (d *draft) editHeader() {
	kept := make(header.Header, 0, len(d.header)+len(d.Add))
	removed := header.FieldMatcher(d.Remove)
	for _, f := range d.header {
		if !removed(f) {
			kept = append(kept, f)
		}
	}
	for _, line := range d.Add {
		if f, ok := header.ParseField(line, d.UTF8); ok {
			kept = append(kept, f)
		}
	}
	d.header = kept
}
