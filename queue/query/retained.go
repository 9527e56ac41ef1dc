package query

import (
	"context"
	"errors"
	"slices"
	"time"

	"quorumta/internal/rpc"
	"quorumta/mail"
	"quorumta/queue/search"
	"quorumta/queue/state"
	"quorumta/queue/summary"
)

const (
	callRetained rpc.Method[retainedRequest, RetainedPage] = "queue.retained"
	// A page of retained messages ends after maxRetainedPage messages or maxRetainedRecipients recipients.
	maxRetainedPage       = 100
	maxRetainedRecipients = 10_000
)

// RecipientFilter selects recipients of a retained message by their outcome.
type RecipientFilter string

// The filters. Each includes the recipients of the next.
const (
	// AllRecipients selects the recipients that were delivered or have failed.
	AllRecipients RecipientFilter = ""
	// FailedRecipients selects the recipients that failed, expired or were bounced.
	FailedRecipients RecipientFilter = "failed"
	// DeadLetterRecipients selects the recipients whose bounce has failed, and that have not been resent.
	DeadLetterRecipients RecipientFilter = "dead_letters"
)

// RetainedQuery selects messages whose content is retained for resending.
type RetainedQuery struct {
	// ID, if set, restricts the query to one message.
	ID mail.MessageID `json:"id,omitempty"`
	// Selection applies to the recipients that pass Only. It must not have a state.
	Selection Selection       `json:"selection"`
	Only      RecipientFilter `json:"only,omitempty"`
}

// Validate returns an error if the query is invalid, or can match only queued recipients.
func (q RetainedQuery) Validate() error {
	if _, pending := cutPending(q.Selection.If); pending || q.Selection.State != "" || q.Selection.Restored {
		return errors.New("a state selects only queued recipients, which can be retried but not resent")
	}
	if !slices.Contains([]RecipientFilter{AllRecipients, FailedRecipients, DeadLetterRecipients}, q.Only) {
		return errors.New("unknown kind of recipients; use failed or dead_letters")
	}
	return q.Selection.Validate()
}

// Retained is a message that a RetainedQuery selects.
type Retained struct {
	History History `json:"history"`
	// Recipients are the selected recipients, in ascending order.
	Recipients []uint32 `json:"recipients"`
	// Partial is set if the selection has left out a recipient that passes the filter.
	Partial bool `json:"partial,omitempty"`
	// Inseparable is set if the selection's expression does not say which of Recipients it is about. No action may
	// change them.
	Inseparable bool `json:"inseparable,omitempty"`
	// Held is set if the message is still queued, and is held or suspended.
	Held bool `json:"held,omitempty"`
	// Undelivered is nil unless the sender has yet to be told about a failure.
	Undelivered *state.Undelivered `json:"undelivered,omitempty"`
}

// RetainedCursor is a position in a shard's retained messages. They are read from the index of retained content,
// from that of failed mail, and then from the undelivered messages. The zero value is the start.
type RetainedCursor struct {
	CompletedAt time.Time      `json:"ended,omitzero"`
	ID          mail.MessageID `json:"id,omitempty"`
	Failed      bool           `json:"failed,omitempty"`
	Undelivered bool           `json:"undelivered,omitempty"`
}

// RetainedPage is a page of one shard's retained messages. Next is nil after the last page.
type RetainedPage struct {
	Messages []Retained      `json:"messages"`
	Next     *RetainedCursor `json:"next,omitempty"`
}

// retainedRequest asks a shard for a page.
type retainedRequest struct {
	Shard uint16         `json:"shard"`
	Query RetainedQuery  `json:"query"`
	After RetainedCursor `json:"after"`
}

func (r retainedRequest) shardID() uint16 { return r.Shard }

// Retained returns a page of a shard's retained messages. stale is set if the leader did not respond.
func (client *Client) Retained(ctx context.Context, shard uint16, q RetainedQuery, after RetainedCursor) (page RetainedPage, stale bool, err error) {
	return queryLeader(ctx, client, shard, callRetained, client.serveRetained, retainedRequest{shard, q, after})
}

// retainedScan builds a RetainedPage.
type retainedScan struct {
	query RetainedQuery
	// matches tests the selection, except for its search query.
	matches       predicate
	condition     Condition
	now, deadline time.Time
	page          RetainedPage
	recipients    int
	err           error
}

// serveRetained reads a page from this node's replica.
func (client *Client) serveRetained(_ context.Context, req retainedRequest) (RetainedPage, error) {
	if err := req.Query.Validate(); err != nil {
		return RetainedPage{}, err
	}
	s := retainedScan{query: req.Query, now: client.o.Now(), deadline: time.Now().Add(maxScanTime)}
	flags := req.Query.Selection
	flags.Query = nil
	var err error
	s.matches, err = client.compile(flags, s.now)
	if err != nil {
		return RetainedPage{}, err
	}
	s.condition, _, err = client.compileCondition(flags.If)
	if err != nil {
		return RetainedPage{}, err
	}
	err = client.o.Replicas.View(req.Shard, func(r state.Reader) { s.run(r, req.After) })
	return s.page, errors.Join(err, s.err)
}

// run examines the messages after a position until the page is full.
func (s *retainedScan) run(r state.Reader, after RetainedCursor) {
	if id := s.query.ID; id != "" {
		if _, stored := state.Content(r, id, 0); stored {
			s.examine(r, id)
		}
		return
	}
	visit := func(at RetainedCursor) bool {
		s.examine(r, at.ID)
		if s.err != nil || len(s.page.Messages) >= maxRetainedPage || s.recipients >= maxRetainedRecipients || time.Now().After(s.deadline) {
			s.page.Next = &at
		}
		return s.page.Next == nil
	}
	includeRetained := s.query.Only != DeadLetterRecipients
	if includeRetained && !after.Failed && !after.Undelivered {
		state.EachRetainedAfter(r, state.RetainedContent{ID: after.ID, CompletedAt: after.CompletedAt}, func(k state.RetainedContent) bool {
			return visit(RetainedCursor{CompletedAt: k.CompletedAt, ID: k.ID})
		})
		if s.page.Next != nil {
			return
		}
		after = RetainedCursor{Failed: true}
	}
	if after.Failed {
		state.EachFailedAfter(r, state.RetainedContent{ID: after.ID, CompletedAt: after.CompletedAt}, func(k state.RetainedContent) bool {
			return visit(RetainedCursor{CompletedAt: k.CompletedAt, ID: k.ID, Failed: true})
		})
		if s.page.Next != nil {
			return
		}
		after.ID = ""
	}
	state.EachUndelivered(r, after.ID, func(u state.Undelivered) bool {
		if includeRetained && u.IsListedAsRetained(r) {
			return true
		}
		return visit(RetainedCursor{ID: u.ID, Undelivered: true})
	})
}

// examine adds a message to the page if it has a selected recipient.
func (s *retainedScan) examine(r state.Reader, id mail.MessageID) {
	records, _ := state.History(r, id)
	if !isMessage(records) {
		return
	}
	queued, isQueued := state.Load(r, id)
	found := Retained{History: History{records, isQueued}, Held: isQueued && (queued.Held || queued.Suspended)}
	searched := func(uint32) bool { return true }
	if q := s.query.Selection.Query; q != nil {
		scoped := *q
		scoped.Scope = s.query.Selection.Scope
		searched = search.MatchRecipients(scoped, records, queued, s.now)
	}
	original := summary.New(records)
	domain := mail.Fold(s.query.Selection.Domain)
	// The other filters see the message as if the selected recipients were queued again.
	requeued := state.Message{Accepted: *original.Accepted, At: records[0].At}
	for _, n := range s.candidates(r, original) {
		to := &original.Recipients[n]
		if to.Copy && s.query.Selection.Scope != nil {
			continue
		}
		if searched(n) && (domain == "" || mail.Fold(to.Address.Domain) == domain) {
			found.Recipients = append(found.Recipients, n)
			requeued.Recipients = append(requeued.Recipients, state.Recipient{Recipient: to.Recipient, Tries: uint32(to.Tries)})
		} else {
			found.Partial = true
		}
	}
	selected, err := s.matches(&requeued, nil)
	if err != nil || !selected {
		s.err = err
		return
	}
	if s.query.Selection.If != "" {
		s.narrowByCondition(&found, &requeued)
	}
	found.Undelivered = state.LoadUndelivered(r, id)
	s.page.Messages = append(s.page.Messages, found)
	s.recipients += len(original.Recipients)
}

// narrowByCondition keeps the recipients of found that the selection's expression is about. requeued has the same
// recipients.
func (s *retainedScan) narrowByCondition(found *Retained, requeued *state.Message) {
	satisfying := recipientsSatisfying(requeued, s.condition)
	if len(satisfying) == 0 {
		found.Inseparable = true
		return
	}
	var kept []uint32
	for i, n := range found.Recipients {
		if satisfying[uint32(i)] {
			kept = append(kept, n)
		}
	}
	found.Partial = found.Partial || len(kept) < len(found.Recipients)
	found.Recipients = kept
}

// candidates returns the recipients that pass the query's filter, in ascending order.
func (s *retainedScan) candidates(r state.Reader, original *summary.Message) []uint32 {
	var list []uint32
	if s.query.Only == DeadLetterRecipients {
		for _, b := range state.PendingBounces(r, original.Accepted.ID) {
			if b.Failed {
				list = append(list, b.Recipients...)
			}
		}
		slices.Sort(list)
		return slices.Compact(list)
	}
	// The delivered recipients of a copy are left out, or every repetition would resend the previous copies.
	withDelivered := s.query.Only == AllRecipients && original.Accepted.Resent.OriginalID == ""
	for n := range original.Recipients {
		if to := &original.Recipients[n]; to.State.HasFailed() || (withDelivered && to.State == summary.Delivered) {
			list = append(list, uint32(n))
		}
	}
	return list
}
