// Package rejectlog keeps a searchable log of the mail and clients that a node has rejected, and one of the mail that
// it has discarded.
//
// Each node has its own logs, each in files of bounded total size. Untrusted clients control the volume, so they
// are not replicated; a search queries all nodes. A Log is safe for concurrent use.
package rejectlog

import (
	"bytes"
	"cmp"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"quorumta/mail"
	"quorumta/queue/search/syntax"
)

// Rejection is a 4xx or 5xx reply to a client, a summary of many similar ones, or a discard.
type Rejection struct {
	// At is when the record was logged. It is unique within a node.
	At   time.Time `json:"at"`
	Node string    `json:"node"`
	// Count is the number of rejections represented. If it is above one, they occurred between Since and At,
	// and To is from the last.
	Count int       `json:"count"`
	Since time.Time `json:"since,omitzero"`
	// Stage is the rejected SMTP stage: connect, ehlo, auth, mail, rcpt or data. For a failed session it is tls or
	// session, and Reply holds the cause.
	Stage string `json:"stage"`

	// These fields identify the rejected client, as far as it was known. At the auth stage, Login is the name that it
	// failed to log in with.
	Client     string `json:"client,omitempty"`
	ClientName string `json:"name,omitempty"`
	Helo       string `json:"helo,omitempty"`
	Login      string `json:"login,omitempty"`
	App        string `json:"app,omitempty"`
	Listener   string `json:"listener,omitempty"`
	// AssignedApp is the application name that rules had assigned, if any.
	AssignedApp string `json:"assigned,omitempty"`

	// From is "<>" for the null sender, and "" before MAIL.
	From  string   `json:"from,omitempty"`
	To    []string `json:"to,omitempty"`
	Rule  string   `json:"rule,omitempty"`
	Reply string   `json:"reply"`
	// Inputs holds the inputs of the policy rules in the encoding of policy.RecordedInput, which has no control
	// characters.
	Inputs string `json:"inputs,omitempty"`

	// Discarded is set in the results of a log of discards. Only they have the remaining fields, and they have no Reply.
	Discarded bool `json:"discarded,omitempty"`
	// Rewritten lists the addresses that rules had put in place of recipients.
	Rewritten []string `json:"rewritten,omitempty"`
	// HeaderID is the Message-ID. QueueID is set if the message was queued for other recipients.
	HeaderID string `json:"header_id,omitempty"`
	QueueID  string `json:"queue_id,omitempty"`
}

// Owner returns the application that the rejected mail would have belonged to, as far as that was known. The
// name of a failed login does not count.
func (r *Rejection) Owner() mail.Application {
	switch {
	case r.AssignedApp != "" || r.App != "":
		return mail.NamedApplication(cmp.Or(r.AssignedApp, r.App))
	case r.Login != "" && r.Stage != "auth":
		return mail.LoginApplication(r.Login)
	case r.Client != "":
		return mail.Application{Kind: mail.KindClient, Name: r.Client}
	}
	return mail.Application{}
}

// Limits on a record's recipients, and on the bytes of each string.
const (
	maxRecipients = 20
	maxTextBytes  = 320
	// Longer inputs are dropped, not truncated.
	maxInputsBytes = 8 << 10
)

// stringFields returns pointers to r's string fields in storage order. New fields must be stored after the
// inputs.
func (r *Rejection) stringFields() []*string {
	return []*string{&r.Stage, &r.Listener, &r.Rule, &r.Reply, &r.Login, &r.App, &r.Client, &r.ClientName, &r.Helo, &r.From}
}

// appendLine appends r to b as a line of tab-separated fields: time, count, first time, recipients, folded
// spellings, the string fields, the inputs, the assigned application, the Message-ID, the queue ID and the rewritten
// recipients. Empty fields after the string fields are omitted from the end. Times are in Unix microseconds. The
// spellings are present only in non-ASCII lines, so that a search can find its lowercase needle there too.
func (r *Rejection) appendLine(b []byte) []byte {
	begin := len(b)
	b = append(strconv.AppendInt(b, r.At.UnixMicro(), 36), '\t')
	if r.Count > 1 {
		b = strconv.AppendInt(append(strconv.AppendInt(b, int64(r.Count), 36), '\t'), r.Since.UnixMicro(), 36)
	} else {
		b = append(b, '\t')
	}
	b = append(b, '\t')
	to := r.To[:min(len(r.To), maxRecipients)]
	b = append(appendList(b, to), '\t')
	spellingsOffset := len(b)
	for _, text := range r.stringFields() {
		b = appendText(append(b, '\t'), *text)
	}
	b = r.appendOptionalFields(b)
	if slices.ContainsFunc(b[begin:], func(c byte) bool { return c >= utf8.RuneSelf }) {
		folded := appendText(nil, syntax.Normalize(r.Rule+" "+r.Reply))
		for _, text := range slices.Concat(to, r.Rewritten, []string{r.From, r.Login, r.App, r.ClientName, r.Helo, r.HeaderID}) {
			folded = appendText(append(folded, ' '), mail.Fold(text))
		}
		b = slices.Insert(b, spellingsOffset, folded...)
	}
	return append(b, '\n')
}

// appendOptionalFields appends the fields that follow the string fields.
func (r *Rejection) appendOptionalFields(b []byte) []byte {
	begin := len(b)
	b = append(b, '\t')
	if len(r.Inputs) <= maxInputsBytes {
		b = append(b, r.Inputs...)
	}
	for _, text := range []string{r.AssignedApp, r.HeaderID, r.QueueID} {
		b = appendText(append(b, '\t'), text)
	}
	b = appendList(append(b, '\t'), r.Rewritten)
	return b[:begin+len(bytes.TrimRight(b[begin:], "\t"))]
}

// appendList appends addresses to b as one field.
func appendList(b []byte, addresses []string) []byte {
	for i, a := range addresses {
		if i > 0 {
			b = append(b, listSeparator)
		}
		b = appendText(b, a)
	}
	return b
}

// parseList parses a field written by appendList.
func parseList(field string) []string {
	if field == "" {
		return nil
	}
	return strings.Split(field, string(rune(listSeparator)))
}

// listSeparator separates the recipients in a line.
const listSeparator = 0x1f

// appendText appends text to b as valid UTF-8, truncated and with control characters replaced by spaces.
func appendText(b []byte, text string) []byte {
	begin := len(b)
	b = append(b, strings.ToValidUTF8(text[:min(len(text), maxTextBytes)], "\ufffd")...)
	for i := begin; i < len(b); i++ {
		if b[i] < ' ' {
			b[i] = ' '
		}
	}
	return b
}

// lineTime returns the timestamp of a line in Unix microseconds.
func lineTime(line []byte) int64 {
	field, _, _ := bytes.Cut(line, []byte{'\t'})
	at, _ := strconv.ParseInt(string(field), 36, 64) // the block's checksum has been verified
	return at
}

// parseLine parses a line written by appendLine, without its newline.
func parseLine(line []byte) (r Rejection) {
	rest := string(line)
	next := func() (field string) {
		field, rest, _ = strings.Cut(rest, "\t")
		return field
	}
	number := func() int64 {
		n, _ := strconv.ParseInt(next(), 36, 64) // an empty field yields 0
		return n
	}
	r.At = time.UnixMicro(number()).UTC()
	r.Count = max(int(number()), 1)
	if since := number(); since > 0 {
		r.Since = time.UnixMicro(since).UTC()
	}
	r.To = parseList(next())
	next()
	for _, text := range r.stringFields() {
		*text = next()
	}
	r.Inputs = next()
	r.AssignedApp = next()
	r.HeaderID = next()
	r.QueueID = next()
	r.Rewritten = parseList(next())
	return r
}
