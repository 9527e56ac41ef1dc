package api

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"html"
	"maps"
	"regexp"
	"slices"
	"strings"

	"connectrpc.com/connect"
	"golang.org/x/sync/errgroup"

	faults "quorumta/internal/fault"
	"quorumta/internal/mail"
)

const (
	// mostInBatch bounds the recipients of a batch, and longestBatch all its messages together, in octets.
	mostInBatch  = 1000
	longestBatch = 1 << 30
	// batchAtOnce is how many messages of a batch are handed in at a time, and batchMemory how many
	// octets they may have together: one goes in any case.
	batchAtOnce = 16
	batchMemory = 4 << 20
)

// placeholder finds where a value of the recipient goes.
var placeholder = regexp.MustCompile(`\{\{ *([A-Za-z0-9_.-]{1,100}) *\}\}`)

// template is a text in which values of a recipient go: its even pieces are text, its odd ones names.
type template []string

func parseTemplate(text string) (t template) {
	from := 0
	for _, m := range placeholder.FindAllStringSubmatchIndex(text, -1) {
		t, from = append(t, text[from:m[0]], text[m[2]:m[3]]), m[1]
	}
	return append(t, text[from:])
}

// filling is the texts of one recipient while they are made. It keeps the first error.
type filling struct {
	values map[string]string
	// room is how many octets they may still have.
	room int64
	err  error
}

// fill makes the text of a field. Values pass through escape.
func (f *filling) fill(field string, t template, escape func(string) string) string {
	var b strings.Builder
	for i := 0; i < len(t) && f.err == nil; i++ {
		piece := t[i]
		if i%2 == 1 {
			value, ok := f.values[piece]
			if !ok {
				f.err = fmt.Errorf("values: %s is missing, which %s has as {{%s}}", piece, field, piece)
			}
			piece = escape(value)
		}
		if f.room -= int64(len(piece)) + 1; f.room < 0 {
			f.err = errors.New("values: with them the message is longer than the relay takes")
		}
		b.WriteString(piece)
	}
	return b.String()
}

func unchanged(text string) string { return text }

// mailing is a batch whose texts are read.
type mailing struct {
	*Batch
	subject, text, html template
	headers             map[string]template
	// longest is how long the texts of a message may be, in octets.
	longest int64
}

func newMailing(q *Batch, longest int64) *mailing {
	m := &mailing{
		Batch: q, subject: parseTemplate(q.Subject), text: parseTemplate(q.Text), html: parseTemplate(q.HTML),
		headers: map[string]template{}, longest: longest,
	}
	for name, text := range q.Headers {
		m.headers[name] = parseTemplate(text)
	}
	return m
}

// message is that of the i-th recipient, and size about how long it is, in octets.
func (m *mailing) message(i int) (q *Send, size int64, err error) {
	r := &m.Recipients[i]
	who, err := person(fmt.Sprintf("recipients[%d].to", i), r.To)
	if err != nil {
		return nil, 0, err
	}
	f := filling{values: r.Values, room: m.longest}
	q = &Send{
		From: m.From, To: []string{r.To}, ReplyTo: m.ReplyTo, Attachments: m.Attachments, SendAt: m.SendAt,
		Subject: f.fill("subject", m.subject, unchanged), Text: f.fill("text", m.text, unchanged), HTML: f.fill("html", m.html, html.EscapeString),
		Headers: map[string]string{}, Tags: map[string]string{},
	}
	for _, name := range slices.Sorted(maps.Keys(m.headers)) {
		q.Headers[name] = f.fill("headers."+mail.Printable(name), m.headers[name], unchanged)
	}
	if f.err != nil {
		return nil, 0, invalid("recipients[%d].%w", i, f.err)
	}
	maps.Copy(q.Tags, m.Tags)
	maps.Copy(q.Tags, r.Tags)
	if m.Key != "" { // by the address, so that the order of recipients may change
		q.Key = fmt.Sprintf("batch %x", sha256.Sum256([]byte(m.Key+"\x00"+who.Address.String())))
	}
	size = m.longest - f.room + int64(len(m.From))
	for _, text := range m.ReplyTo {
		size += int64(len(text))
	}
	for k := range m.Attachments {
		size += int64(len(m.Attachments[k].Data)) + int64(len(m.Attachments[k].Name)) + attachmentHeader
	}
	return q, size, nil
}

// attachmentHeader is about how long the header of an attachment is, in octets.
const attachmentHeader = 200

// check finds the mistakes of a batch before anything is sent, and returns the size of its longest message.
func (m *mailing) check(hostname string) (longest int64, err error) {
	if n := len(m.Recipients); n == 0 || n > mostInBatch {
		return 0, invalid("recipients: there are %d; 1 to %d are possible", n, mostInBatch)
	}
	if len(m.Key) > longestKey {
		return 0, invalid("key: %d octets are too long, at most %d", len(m.Key), longestKey)
	}
	seen, all := map[mail.Address]bool{}, int64(0)
	for i := range m.Recipients {
		q, size, err := m.message(i)
		if err != nil {
			return 0, err
		}
		if longest, all = max(longest, size), all+size; all > longestBatch {
			return 0, invalid("recipients: the first %d messages have more than %d octets together: send smaller batches", i+1, longestBatch)
		}
		q.Key = "" // it is right, and costs time
		p, _, err := q.letter(hostname)
		if err == nil {
			err = q.describe(&Client{})
		}
		if err != nil {
			return 0, invalid("%s (for recipients[%d])", failureOf(err).Message, i)
		}
		if seen[p.to[0].Address] {
			return 0, invalid("recipients[%d].to: an earlier recipient has the same address", i)
		}
		seen[p.to[0].Address] = true
	}
	return longest, nil
}

// CheckBatch reads a request of MessageSendBatch and finds its mistakes, as a server does whose messages
// may be so long. It sends nothing.
func CheckBatch(text []byte, hostname string, longest int64) error {
	var r request[Batch]
	if r.ReadJSON(text); r.err != nil {
		return r.err
	}
	_, err := newMailing(&r.q, longest).check(hostname)
	return err
}

// sendBatch answers MessageSendBatch.
func (s *Server) sendBatch(ctx context.Context, q *Batch) (*BatchSent, error) {
	m := newMailing(q, s.size.Load().room.most)
	longest, err := m.check(s.o.Hostname)
	if err != nil {
		return nil, err
	}
	sent := &BatchSent{Results: make([]BatchResult, len(q.Recipients))}
	var group errgroup.Group
	group.SetLimit(int(min(max(batchMemory/longest, 1), batchAtOnce)))
	for i := range q.Recipients {
		group.Go(func() error {
			sent.Results[i] = s.sendOne(ctx, m, i)
			return nil
		})
	}
	_ = group.Wait() // errors are in the results
	for _, r := range sent.Results {
		if r.Error != nil {
			sent.Failed++
		}
	}
	return sent, nil
}

// sendOne sends the message of the i-th recipient, unless the application has hung up or lost its key.
func (s *Server) sendOne(ctx context.Context, m *mailing, i int) BatchResult {
	r := BatchResult{To: m.Recipients[i].To}
	var sent *Sent
	var err error
	if broken := faults.Try(s.o.Log, "a message of a batch", func() {
		var q *Send
		switch q, _, err = m.message(i); {
		case err != nil:
		case ctx.Err() != nil:
			err = ctx.Err()
		case !callerOf(ctx).counts():
			err = unknownKey()
		default:
			sent, err = s.send(ctx, q)
		}
	}); broken != nil {
		err = broken
	}
	switch {
	case errors.Is(err, errSuppressed):
		r.Suppressed = true
	case err != nil:
		r.Error = failureOf(err)
	default:
		r.ID, r.Repeated = sent.ID, sent.Repeated
	}
	return r
}

// failureOf is an error as applications get it.
func failureOf(err error) *Failure {
	var e *connect.Error
	errors.As(coded(err), &e) // coded makes one
	return &Failure{Code: e.Code().String(), Message: e.Message()}
}
