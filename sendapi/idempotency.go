package sendapi

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"errors"
	"io"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"connectrpc.com/connect/v2"

	"quorumta/internal/timeutil"
	"quorumta/mail"
	"quorumta/queue/event"
	"quorumta/queue/leader"
)

const (
	// lookupTimeout is how long the lookup of an idempotency key waits for a failover.
	lookupTimeout = 10 * time.Second
	lookupPause   = 50 * time.Millisecond
)

// isSurviving reports whether the node is in survival mode.
func (s *Server) isSurviving() bool { return s.o.Fallback != nil && s.o.Fallback.IsSurviving() }

// lockKey makes requests with the same idempotency key take turns in survival mode, where no log decides between them.
func (s *Server) lockKey(ctx context.Context, c *Client) (unlock func(), err error) {
	if c.Fingerprint == nil || !s.isSurviving() {
		return func() {}, nil
	}
	key := c.Fingerprint.Key()
	unlocked := make(chan struct{})
	for {
		holder, busy := s.busyKeys.LoadOrStore(key, unlocked)
		if !busy {
			return func() {
				s.busyKeys.Delete(key)
				close(unlocked)
			}, nil
		}
		select {
		case <-holder.(chan struct{}):
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
}

// findOriginal returns the message that was accepted under the client's idempotency key, or nil. isFinal means that this
// node knows that it cannot be withdrawn. It fails with already_exists if that message has different content.
func (s *Server) findOriginal(ctx context.Context, c *Client) (original *event.Accepted, isFinal bool, err error) {
	if c.Fingerprint == nil {
		return nil, false, nil
	}
	if s.o.Fallback != nil {
		if stored := s.o.Fallback.FindByIdempotencyKey(c.Fingerprint); stored != nil {
			return stored, true, c.checkSameRequest(stored)
		}
	}
	original, err = s.findInCluster(ctx, c)
	if err == nil || connect.CodeOf(err) == connect.CodeAlreadyExists || !s.isSurviving() {
		return original, false, err
	}
	original = s.o.Queue.FindCompletedLocally(c.Fingerprint)
	return original, original != nil, c.checkSameRequest(original)
}

// findInCluster is findOriginal for the messages that the shards' leaders know.
func (s *Server) findInCluster(ctx context.Context, c *Client) (*event.Accepted, error) {
	for deadline := time.Now().Add(lookupTimeout); ; {
		id, err := s.o.Queue.FindByIdempotencyKey(ctx, c.Fingerprint)
		if err == nil {
			return s.checkSameContent(ctx, c, id)
		}
		if time.Now().After(deadline) || s.o.Queue.AwaitReady(ctx) != nil || !timeutil.Sleep(ctx, lookupPause) {
			return nil, apiErrorf(connect.CodeUnavailable, "cannot look up the idempotency key (%w); retry the request", err)
		}
	}
}

// checkSameContent returns the message with the given ID, or nil if there is none or its history has expired.
// It fails with already_exists if the client's request has different content.
func (s *Server) checkSameContent(ctx context.Context, c *Client, id mail.MessageID) (*event.Accepted, error) {
	if id == "" {
		return nil, nil
	}
	_, history, err := s.o.Queue.Show(ctx, id)
	if errors.Is(err, leader.ErrNotFound) || (err == nil && len(history) == 0) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	original, _ := history[0].Event.(*event.Accepted)
	return original, c.checkSameRequest(original)
}

// checkSameRequest fails with already_exists if original, which may be nil, came from a different request.
func (c *Client) checkSameRequest(original *event.Accepted) error {
	// The hash of the request is unreadable once its encryption key has been retired. The key then decides alone.
	if original == nil || original.Application.RequestHash == (event.DedupKey{}) || original.Application.RequestHash == c.RequestHash {
		return nil
	}
	return apiErrorf(connect.CodeAlreadyExists, "this idempotency key was already used for a different message (%s); use a new key", original.ID)
}

// markRepeated turns the response into that of the original message: recipients who were suppressed only after
// it was sent are not listed.
func (sent *Sent) markRepeated(original *event.Accepted) {
	sent.Repeated = true
	if original == nil || len(sent.Suppressed) == 0 {
		return
	}
	received := map[string]bool{}
	for _, r := range original.Envelope.Recipients {
		received[r.Address.String()] = true
	}
	sent.Suppressed = slices.DeleteFunc(sent.Suppressed, func(address string) bool { return received[address] })
}

// contentHash returns the SHA-256 of the request's JSON without its idempotency key. The hash is
// stored with the message, so the encoding must not change. The bodies and attachments are hashed in
// pieces, because they are large, and escaping can make a body six times as long.
func (q *Send) contentHash() (event.DedupKey, error) {
	head, err1 := json.Marshal(Send{From: q.From, To: q.To, Cc: q.Cc, Bcc: q.Bcc, ReplyTo: q.ReplyTo, Subject: q.Subject})
	headers, err2 := json.Marshal(Send{Headers: q.Headers})
	tail, err3 := json.Marshal(Send{Tags: q.Tags, SendAt: q.SendAt})
	emptyHead := []byte(`{"from":"","to":null`)
	h := sha256.New()
	h.Write(bytes.TrimSuffix(head, []byte("}")))
	writeStringField(h, "text", q.Text)
	writeStringField(h, "html", q.HTML)
	writeAttachmentsField(h, q.Attachments)
	h.Write(bytes.TrimSuffix(bytes.TrimPrefix(headers, emptyHead), []byte("}")))
	if len(q.Raw) > 0 {
		_, _ = io.WriteString(h, `,"raw":`)
		writeBytes(h, q.Raw)
	}
	h.Write(bytes.TrimPrefix(tail, emptyHead))
	return event.DedupKey(h.Sum(nil)), errors.Join(err1, err2, err3)
}

// writeAttachmentsField writes what json.Marshal writes for Send.Attachments. w must not fail.
func writeAttachmentsField(w io.Writer, attachments []Attachment) {
	if len(attachments) == 0 {
		return
	}
	separator := `,"attachments":[`
	for _, a := range attachments {
		text, _ := json.Marshal(Attachment{Name: a.Name, Type: a.Type, ContentID: a.ContentID}) // strings can be encoded
		before, after, _ := strings.Cut(string(text), `"data":null`)
		_, _ = io.WriteString(w, separator+before+`"data":`)
		writeBytes(w, a.Data)
		_, _ = io.WriteString(w, after)
		separator = ","
	}
	_, _ = io.WriteString(w, "]")
}

// writeBytes writes what json.Marshal writes for data. w must not fail.
func writeBytes(w io.Writer, data []byte) {
	if data == nil {
		_, _ = io.WriteString(w, "null")
		return
	}
	_, _ = io.WriteString(w, `"`)
	encoder := base64.NewEncoder(base64.StdEncoding, w)
	_, _ = encoder.Write(data)
	_ = encoder.Close()
	_, _ = io.WriteString(w, `"`)
}

// writeStringField writes what json.Marshal writes for a later field with omitempty. w must not fail.
func writeStringField(w io.Writer, name, value string) {
	if value == "" {
		return
	}
	_, _ = io.WriteString(w, `,"`+name+`":"`)
	for value != "" {
		n := min(len(value), smallRequestBytes)
		for n < len(value) && !utf8.RuneStart(value[n]) {
			n++
		}
		quoted, _ := json.Marshal(value[:n]) // every string can be encoded
		_, _ = w.Write(quoted[1 : len(quoted)-1])
		value = value[n:]
	}
	_, _ = io.WriteString(w, `"`)
}
