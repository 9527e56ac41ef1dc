package filter

import (
	"bufio"
	"bytes"
	"fmt"
	"io"
	"slices"

	"quorumta/mail"
	"quorumta/mail/header"
	"quorumta/policy"
)

// maxHeaderBytes is the size of the largest header that can be modified.
const maxHeaderBytes = 1 << 20

// AddRecipient adds a recipient, or cancels its earlier removal.
func (f *Finding) AddRecipient(a mail.Address) {
	added, known := f.recipientChange(a)
	switch {
	case known && !added:
		f.RemoveRcpt = slices.DeleteFunc(f.RemoveRcpt, func(b mail.Address) bool { return a == b })
		delete(f.isAddedByAddress, a) // an original recipient keeps its DSN parameters
	case !known:
		f.AddRcpt = append(f.AddRcpt, a)
		f.isAddedByAddress[a] = true
	}
}

// SetRcptParameters sets the RCPT parameters of an added recipient.
func (f *Finding) SetRcptParameters(a mail.Address, parameters string) {
	if f.Parameters.Rcpt == nil {
		f.Parameters.Rcpt = map[mail.Address]string{}
	}
	f.Parameters.Rcpt[a] = parameters
}

// RemoveRecipient removes a recipient, including one that was added earlier.
func (f *Finding) RemoveRecipient(a mail.Address) {
	added, known := f.recipientChange(a)
	if added {
		f.AddRcpt = slices.DeleteFunc(f.AddRcpt, func(b mail.Address) bool { return a == b })
	}
	if added || !known {
		f.RemoveRcpt = append(f.RemoveRcpt, a)
		f.isAddedByAddress[a] = false
	}
}

// recipientChange reports whether a is in AddRcpt, and whether it is in either AddRcpt or RemoveRcpt.
func (f *Finding) recipientChange(a mail.Address) (added, known bool) {
	if len(f.isAddedByAddress) != len(f.AddRcpt)+len(f.RemoveRcpt) || f.isAddedByAddress == nil {
		f.isAddedByAddress = map[mail.Address]bool{}
		for _, b := range f.AddRcpt {
			f.isAddedByAddress[b] = true
		}
		for _, b := range f.RemoveRcpt {
			f.isAddedByAddress[b] = false
		}
	}
	added, known = f.isAddedByAddress[a]
	return added, known
}

// merge adds the finding of the named filter to those of earlier filters. If several hold the message, the
// decision names the first.
func (f *Finding) merge(name string, next Finding) {
	f.Edits = append(f.Edits, next.Edits...)
	for _, a := range next.RemoveRcpt {
		f.RemoveRecipient(a)
	}
	for _, a := range next.AddRcpt {
		f.AddRecipient(a)
	}
	for a, text := range next.Parameters.Rcpt {
		f.SetRcptParameters(a, text)
	}
	if next.Sender != nil {
		f.Sender = next.Sender
		f.Parameters.Mail = next.Parameters.Mail
	}
	if next.Body != nil {
		f.Body = next.Body
	}
	if next.Decision.Verdict != "" && (f.Decision.Verdict == "" || next.Decision.Verdict != policy.Hold) {
		f.Decision = next.Decision
		f.Found = next.Found
		f.Decision.Rule = name
	}
}

// applyToMail returns a copy of m with the envelope changes applied, for the next filter.
func (f *Finding) applyToMail(m *Mail) *Mail {
	changed := *m
	e := &changed.Envelope
	if f.Sender != nil {
		e.From = *f.Sender
	}
	present := map[mail.Address]bool{}
	e.Recipients = slices.DeleteFunc(slices.Clone(e.Recipients), func(r mail.Recipient) bool {
		added, known := f.recipientChange(r.Address)
		present[r.Address] = !known || added
		return known && !added
	})
	for _, a := range f.AddRcpt {
		if !present[a] {
			e.Recipients = append(e.Recipients, mail.Recipient{Address: a})
		}
	}
	return &changed
}

// applyToContent wraps content so that the header edits and the replacement body are applied, for the next
// filter.
func (f *Finding) applyToContent(content func() (io.Reader, error)) func() (io.Reader, error) {
	edits := f.Edits
	body := f.Body
	return func() (io.Reader, error) {
		r, err := content()
		if err != nil || (len(edits) == 0 && body == nil) {
			return r, err
		}
		buffered := bufio.NewReader(r)
		h, err := header.Read(buffered, maxHeaderBytes)
		if err != nil {
			return nil, fmt.Errorf("cannot read the message header: %w", err)
		}
		h, _ = ApplyEdits(h, edits)
		head := bytes.NewReader(h.Bytes())
		if body == nil {
			return io.MultiReader(head, buffered), nil
		}
		newBody, err := body()
		if err != nil {
			return nil, fmt.Errorf("cannot read the replacement message body from a filter: %w", err)
		}
		return io.MultiReader(head, &autoCloser{newBody}), nil
	}
}

// autoCloser closes its reader at EOF or on an error.
type autoCloser struct{ io.ReadCloser }

// Read implements io.Reader.
func (c *autoCloser) Read(p []byte) (int, error) {
	n, err := c.ReadCloser.Read(p)
	if err != nil {
		_ = c.Close() // nothing more can be read
	}
	return n, err
}
