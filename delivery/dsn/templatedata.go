package dsn

import (
	"cmp"
	"strings"

	"quorumta/delivery/transport"
	"quorumta/mail/header"
)

// templateData is the data available to a DSN template. Every string is sanitized: a single line without control
// characters.
type templateData struct {
	Hostname, Postmaster string
	// Sender is the address that receives the DSN.
	Sender string
	// ID is the original message's queue ID, and Received its arrival time.
	ID, Received string
	// Subject and MessageID come from the original message, and may be empty.
	Subject, MessageID string
	Recipients         []templateRecipient
	// Done and Waiting list the delivered and the delayed recipients of a merged DSN whose main kind is a
	// different one.
	Done, Waiting []templateRecipient
	// More counts further recipients that appear only in the status part.
	More int
}

// templateRecipient is the template data for one recipient.
type templateRecipient struct {
	Address string
	// Host is the server that replied or was tried, and Text the reply or error; both may be empty. Replied is
	// set if Text is an SMTP reply.
	Host, Text string
	Replied    bool
	// Expired is set if the retry period has ended. For a delayed recipient, Until is when it will end.
	Expired bool
	// Overdue is set if the sender's DELIVERBY deadline has passed.
	Overdue bool
	Until   string
}

// templateData collects the data for the DSN's template.
func (r *report) templateData(d detailLevel) *templateData {
	data := &templateData{
		Hostname: sanitize(r.Hostname, false, 255), Postmaster: sanitize(r.postmaster(), false, 320), Sender: sanitize(r.to.String(), false, 400),
		ID: string(r.m.Accepted.ID), Received: r.m.At.UTC().Format(dateFormat),
		Subject: decodeField(cmp.Or(r.m.Accepted.Subject, r.header["subject"])), MessageID: sanitize(r.m.Accepted.HeaderID, false, 250),
	}
	for i, s := range r.rcpts {
		if i == d.maxListedRecipients {
			data.More = len(r.rcpts) - i
			break
		}
		list := &data.Recipients
		if kind := s.Action.kind(); kind != r.kind {
			switch kind {
			case Success:
				list = &data.Done
			case Delay:
				list = &data.Waiting
			}
		}
		*list = append(*list, r.recipientData(s, d))
	}
	return data
}

// recipientData returns the template data for one recipient.
func (r *report) recipientData(s Status, d detailLevel) templateRecipient {
	data := templateRecipient{
		Address: sanitize(r.m.Recipients[s.Recipient].Address.String(), false, 400),
		Host:    sanitize(s.Host, false, 255), Replied: s.Reply.Code != 0 && !transport.IsUnsent(s.Reply), Expired: s.Expired, Overdue: s.Overdue,
	}
	if d.maxDiagnosticBytes > 0 {
		data.Text = sanitize(s.diagnostic(), false, d.maxDiagnosticBytes)
	}
	if s.Action == Delayed && !s.RetryUntil.IsZero() {
		data.Until = s.RetryUntil.UTC().Format(dateFormat)
	}
	return data
}

// postmaster returns the contact address to show in the DSN.
func (r *report) postmaster() string {
	if r.Postmaster.IsNull() {
		return "postmaster@" + r.Hostname
	}
	return r.Postmaster.String()
}

// decodeField decodes the RFC 2047 encoded words in a header value and sanitizes the result.
func decodeField(field string) string {
	return sanitize(header.DecodeWords(field), false, 256)
}

// wrap splits text at spaces into lines of at most width bytes. A longer word gets a line of its own.
func wrap(text string, width int) []string {
	var lines []string
	for word := range strings.FieldsSeq(text) {
		last := len(lines) - 1
		if last >= 0 && len(lines[last])+1+len(word) <= width {
			lines[last] += " " + word
			continue
		}
		lines = append(lines, word)
	}
	return lines
}
