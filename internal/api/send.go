package api

import (
	"bytes"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	netmail "net/mail"
	"slices"
	"strconv"
	"strings"
	"time"

	"connectrpc.com/connect"

	"quorumta/internal/api/letter"
	"quorumta/internal/mail"
	"quorumta/queue"
	"quorumta/queue/event"
)

const (
	longestKey = 256
	mostTags   = 20
	longestTag = 500
	mostFields = 50
	// longestHeader is how long a header the relay takes, octets.
	longestHeader = 1 << 20
)

// LongestWait is how far away the time may be at which a message is to be sent.
const LongestWait = 30 * 24 * time.Hour

// errSuppressed is the beginning of the error about a message that nobody gets.
var errSuppressed = errors.New("all recipients are suppressed")

// send answers MessageSend.
func (s *Server) send(ctx context.Context, q *Send) (*Sent, error) {
	if err := s.o.Queue.MayEditHeader(); err != nil {
		return nil, fault(connect.CodeUnavailable, "no message of an application is taken before all nodes are known to be new enough: %w", err)
	}
	who := callerOf(ctx)
	c := Client{Addr: who.addr, Application: event.Application{Name: who.application, Known: s.o.History}}
	if err := q.describe(&c); err != nil {
		return nil, err
	}
	p, err := q.parcel(s.o.Hostname)
	if err != nil {
		return nil, err
	}
	sent := &Sent{Suppressed: []string{}}
	p.to = slices.DeleteFunc(p.to, func(r recipient) bool {
		_, none := s.o.Queue.Noted(suppressionKey(who.application, r.Address))
		if none {
			sent.Suppressed = append(sent.Suppressed, r.Address.String())
		}
		return none
	})
	if len(p.to) > 0 {
		sent.ID, err = s.handIn(c, p)
		sent.Repeated = c.Fingerprint.Repeated()
	} else if sent.ID, err = s.earlier(ctx, &c); sent.ID == "" && err == nil {
		return nil, fault(connect.CodeFailedPrecondition, "%w: %s", errSuppressed, strings.Join(sent.Suppressed, ", "))
	} else {
		sent.Repeated = true
	}
	if err != nil || !sent.Repeated {
		return sent, err
	}
	return sent, s.same(ctx, &c, sent)
}

// earlier is the message that has the key already; "" if there is none.
func (s *Server) earlier(ctx context.Context, c *Client) (mail.MessageID, error) {
	if c.Fingerprint == nil {
		return "", nil
	}
	return s.o.Queue.Find(ctx, c.Fingerprint)
}

// same compares a message with the one that was here under its key, and has the answer be that of
// the first time.
func (s *Server) same(ctx context.Context, c *Client, sent *Sent) error {
	_, history, err := s.o.Queue.Show(ctx, sent.ID)
	if err != nil {
		return err
	}
	if len(history) == 0 {
		return nil // it ended long ago, and nobody can compare
	}
	first, ok := history[0].Event.(*event.Accepted)
	if !ok {
		return nil
	}
	if first.Application.Said != c.Said {
		return fault(connect.CodeAlreadyExists, "another message was sent with this key: %s", sent.ID)
	}
	sent.Suppressed = slices.DeleteFunc(sent.Suppressed, func(address string) bool {
		return slices.ContainsFunc(first.Envelope.Recipients, func(r mail.Recipient) bool { return r.Address.String() == address })
	})
	return nil
}

// describe says what goes on record of the application's words, and by what the message is known.
func (q *Send) describe(c *Client) error {
	if len(q.Key) > longestKey {
		return invalid("key: %d octets are too long, at most %d", len(q.Key), longestKey)
	}
	if len(q.Tags) > mostTags {
		return invalid("tags: there are %d, at most %d", len(q.Tags), mostTags)
	}
	for _, name := range slices.Sorted(maps.Keys(q.Tags)) {
		if name == "" || len(name)+len(q.Tags[name]) > longestTag {
			return invalid("tags: a tag has a name, and %d octets at most with its text", longestTag)
		}
		c.Tags = c.Tags.With(name, q.Tags[name])
	}
	if q.Key == "" {
		return nil
	}
	said := *q
	said.Key = ""
	text, err := json.Marshal(said)
	if err != nil {
		return invalid("%v", err)
	}
	sum := sha256.Sum256(text)
	c.Said = event.Key(sum[:])
	c.Fingerprint = queue.NamedFingerprint("application "+c.Name, q.Key)
	return nil
}

// parcel makes the message.
func (q *Send) parcel(hostname string) (*parcel, error) {
	p, l, err := q.letter(hostname)
	if err != nil || len(q.Raw) > 0 {
		return p, err
	}
	var b bytes.Buffer
	err = l.Write(&b)
	p.content = b.Bytes()
	return p, err
}

// letter checks the message, and makes all of it but the content that is written of the letter.
func (q *Send) letter(hostname string) (*parcel, *letter.Letter, error) {
	from, err := person("from", q.From)
	if err != nil {
		return nil, nil, err
	}
	l := &letter.Letter{
		ID: strings.ToLower(rand.Text()) + "@" + hostname, At: time.Now(), From: from.shown,
		Subject: q.Subject, Text: q.Text, HTML: q.HTML,
	}
	p, known := &parcel{from: from.Address}, map[mail.Address]bool{}
	if q.SendAt != nil && q.SendAt.After(l.At) {
		if q.SendAt.Sub(l.At) > LongestWait {
			return nil, nil, invalid("send_at: it may be %d days away at most", LongestWait/(24*time.Hour))
		}
		l.At, p.release = q.SendAt.Time, q.SendAt.Time
	}
	for _, list := range []struct {
		name string
		who  []string
		to   *[]*netmail.Address
		gets bool
	}{{"to", q.To, &l.To, true}, {"cc", q.Cc, &l.Cc, true}, {"bcc", q.Bcc, nil, true}, {"reply_to", q.ReplyTo, &l.ReplyTo, false}} {
		for i, text := range list.who {
			one, err := person(list.name+"["+strconv.Itoa(i)+"]", text)
			if err != nil {
				return nil, nil, err
			}
			if list.to != nil {
				*list.to = append(*list.to, one.shown)
			}
			if list.gets && !known[one.Address] {
				p.to, known[one.Address] = append(p.to, one.recipient), true
			}
		}
	}
	if len(p.to) == 0 {
		return nil, nil, invalid("to: there is no recipient")
	}
	p.utf8 = slices.ContainsFunc(append([]recipient{from.recipient}, p.to...), func(r recipient) bool { return !r.ASCII() }) || !ascii(l.ReplyTo)
	if len(q.Raw) > 0 {
		p.content = q.Raw
		return p, l, q.rawAlone()
	}
	return p, l, q.fill(l)
}

// ascii reports whether all addresses are: names are encoded.
func ascii(list []*netmail.Address) bool {
	return !slices.ContainsFunc(list, func(a *netmail.Address) bool {
		return strings.ContainsFunc(a.Address, func(r rune) bool { return r >= 0x80 })
	})
}

// inHeader is how much of the message stands in its header, octets. The time that it takes to fold
// grows with the square of that.
func (q *Send) inHeader() int {
	n := len(q.From) + len(q.Subject)
	for _, text := range slices.Concat(q.To, q.Cc, q.ReplyTo) {
		n += len(text)
	}
	for name, text := range q.Headers {
		n += len(name) + len(text)
	}
	for i := range q.Attachments {
		n += len(q.Attachments[i].Name) + len(q.Attachments[i].Type)
	}
	return n
}

// fill puts files and further fields into the letter.
func (q *Send) fill(l *letter.Letter) error {
	if n := q.inHeader(); n > longestHeader {
		return invalid("headers: recipients, subject and fields have %d octets, at most %d are possible", n, longestHeader)
	}
	if q.Text == "" && q.HTML == "" && len(q.Attachments) == 0 {
		return invalid("text: the message is empty: give text, html, attachments or raw")
	}
	ids := map[string]bool{}
	for i := range q.Attachments {
		a := letter.Attachment(q.Attachments[i])
		err := a.Check()
		switch {
		case a.ContentID != "" && q.HTML == "":
			err = errors.New("content_id: a picture needs html that shows it")
		case a.ContentID != "" && ids[a.ContentID]:
			err = errors.New("content_id: another attachment has the same")
		}
		if ids[a.ContentID] = true; err != nil {
			return invalid("attachments[%d].%w%s", i, err, inFile(a.Name))
		}
		l.Attachments = append(l.Attachments, a)
	}
	if len(q.Headers) > mostFields {
		return invalid("headers: there are %d, at most %d", len(q.Headers), mostFields)
	}
	for _, name := range slices.Sorted(maps.Keys(q.Headers)) {
		f := letter.Field{Name: name, Value: q.Headers[name]}
		if err := f.Check(); err != nil {
			return invalid("headers.%s: %w", mail.Printable(name), err)
		}
		l.Fields = append(l.Fields, f)
	}
	return nil
}

// inFile ends an error about an attachment with its name.
func inFile(name string) string {
	if name == "" {
		return ""
	}
	return fmt.Sprintf(" (in %.100q)", name)
}

// rawAlone tells what cannot be said beside raw.
func (q *Send) rawAlone() error {
	for name, set := range map[string]bool{
		"subject": q.Subject != "", "text": q.Text != "", "html": q.HTML != "", "attachments": len(q.Attachments) > 0,
		"headers": len(q.Headers) > 0, "reply_to": len(q.ReplyTo) > 0,
	} {
		if set {
			return invalid("%s: raw is the whole message: leave %s out", name, name)
		}
	}
	return nil
}

// someone is a mailbox as the application has written it.
type someone struct {
	recipient
	shown *netmail.Address
}

// person reads a mailbox. Domains become ASCII, so that every server takes them.
func person(path, text string) (someone, error) {
	if strings.TrimSpace(text) == "" {
		return someone{}, invalid("%s: an address is missing", path)
	}
	shown, err := netmail.ParseAddress(text)
	if err != nil {
		if !strings.Contains(text, "@") {
			return someone{}, invalid("%s: no domain", path)
		}
		return someone{}, invalid("%s: not an address: write maria@campus.example, or Maria <maria@campus.example>", path)
	}
	address, err := mail.ParseAddress(shown.Address)
	if err == nil && address.Domain == "" {
		err = errors.New("no domain")
	}
	if err != nil {
		return someone{}, invalid("%s: %w", path, fmt.Errorf("not an address: %w", err))
	}
	address = address.InASCII()
	return someone{recipient{address, path}, &netmail.Address{Name: shown.Name, Address: address.String()}}, nil
}
