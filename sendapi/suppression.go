package sendapi

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"
	"time"

	"quorumta/admin"
	"quorumta/admin/api"
	"quorumta/mail"
	"quorumta/policy/providers"
	"quorumta/queue"
	"quorumta/queue/event"
	"quorumta/queue/kv"
	"quorumta/queue/state"
)

const (
	// maxSuppressed limits the number of one application's suppressions; the queue limits their size.
	maxSuppressed = 10_000
	// maxReasonLen limits the stored text of a host's reply, in bytes.
	maxReasonLen = 200
)

// suppressionPrefix returns the key prefix of an application's suppressions.
func suppressionPrefix(application string) string {
	return admin.SuppressionKeyPrefix + application + "/"
}

// suppressionKey returns the key of an application's suppression of a.
func suppressionKey(application string, a mail.Address) string {
	return suppressionPrefix(application) + a.Key()
}

// toSuppression converts a stored entry to its API form.
func toSuppression(n state.Entry) Suppression {
	var v admin.SuppressionValue
	_ = json.Unmarshal([]byte(n.Value), &v) // written by this package
	out := Suppression{Address: v.Address, EventID: v.EventID, Reason: n.Reason, Since: api.Time{Time: n.At}}
	if !n.Until.IsZero() {
		out.Until = &api.Time{Time: n.Until}
	}
	return out
}

// listSuppressions handles SuppressionList: it returns a page of the caller's suppressions.
func (s *Server) listSuppressions(ctx context.Context, q *SuppressionList) (*Suppressions, error) {
	limit, err := pageLimit(q.Limit)
	if err != nil {
		return nil, err
	}
	if err := s.o.Queue.AwaitEntries(ctx); err != nil {
		return nil, err
	}
	prefix := suppressionPrefix(callerOf(ctx).application)
	out := &Suppressions{Suppressions: []Suppression{}, Stale: s.isStale()}
	last := ""
	for _, n := range s.o.Queue.ListEntries(prefix) {
		address := strings.TrimPrefix(n.Key, prefix)
		if address <= q.Cursor {
			continue
		}
		if len(out.Suppressions) == limit {
			out.Cursor = last
			break
		}
		out.Suppressions = append(out.Suppressions, toSuppression(n))
		last = address
	}
	return out, nil
}

// addSuppression handles SuppressionAdd: it suppresses an address for the caller.
func (s *Server) addSuppression(ctx context.Context, q *SuppressionAdd) (*Suppression, error) {
	mailbox, err := parseMailbox("address", q.Address)
	if err != nil {
		return nil, err
	}
	var until time.Time
	if q.Until != nil {
		until = q.Until.Time
		if !until.After(s.now()) {
			return nil, invalidArgumentf("until: must be in the future")
		}
	}
	return s.suppress(ctx, callerOf(ctx).application, mailbox.Address, state.Entry{Reason: q.Reason, Until: until}, "")
}

// suppress commits a suppression of a for the application. n supplies the reason and expiry.
func (s *Server) suppress(ctx context.Context, application string, a mail.Address, n state.Entry, eventID string) (*Suppression, error) {
	n.Key = suppressionKey(application, a)
	n.By = "application " + application
	if _, known := s.o.Queue.GetEntry(n.Key); !known {
		if err := s.checkSuppressionCount(application); err != nil {
			return nil, err
		}
	}
	value, err := json.Marshal(admin.SuppressionValue{Address: a.String(), EventID: eventID})
	if err != nil {
		return nil, err
	}
	n.Value = string(value)
	if err := s.o.Queue.SetOperatorEntry(ctx, n); err != nil {
		return nil, err
	}
	n.At = s.now()
	out := toSuppression(n)
	return &out, nil
}

// checkSuppressionCount returns an error that wraps kv.ErrFull if the application may not add another suppression.
func (s *Server) checkSuppressionCount(application string) error {
	if s.o.Queue.HasEntries(suppressionPrefix(application), maxSuppressed) {
		return fmt.Errorf("%w: application %s has the maximum of %d suppressions; remove some with SuppressionEnd", kv.ErrFull, application, maxSuppressed)
	}
	return nil
}

// IsSuppressed reports whether an application has suppressed an address. It reads this node's cache.
func IsSuppressed(q *queue.Queue, application string, a mail.Address) bool {
	_, ok := q.GetEntry(suppressionKey(application, a))
	return ok
}

// deleteSuppression handles SuppressionEnd: it removes one of the caller's suppressions.
func (s *Server) deleteSuppression(ctx context.Context, q *SuppressionEnd) (*Done, error) {
	application := callerOf(ctx).application
	return &Done{}, removeSuppression(ctx, s.o.Queue, application, q.Address, "application "+application)
}

// removeSuppression removes an application's suppression of an address, and records who did so.
func removeSuppression(ctx context.Context, q *queue.Queue, application, address, by string) error {
	// Older versions stored an address with the invisible characters that parseMailbox removes.
	if exact, err := mail.ParseAddress(address); err == nil && IsSuppressed(q, application, exact) {
		return q.DeleteEntry(ctx, suppressionKey(application, exact), by, "")
	}
	mailbox, err := parseMailbox("address", address)
	if err != nil {
		return err
	}
	return q.DeleteEntry(ctx, suppressionKey(application, mailbox.Address), by, "")
}

// causesSuppression reports whether an event should cause its recipients to be suppressed: it is a complaint, or shows
// that the mailbox does not exist.
func causesSuppression(table *providers.Table, e event.Event) bool {
	isUnknownMailbox := func(host string, stage providers.Stage, r mail.Reply) bool {
		return table.Classify(providers.Source{Provider: table.ProviderOf(host).Name, Relay: true, Stage: stage}, r).Action == providers.Suppress
	}
	switch e := e.(type) {
	case *event.Failed:
		return e.Error == event.ErrorRecipient && isUnknownMailbox(e.Attempt.Host, providers.AtRcpt, e.Attempt.Reply)
	case *event.BounceReceived:
		r := e.Reply
		if r.Code == 0 && strings.HasPrefix(r.Enhanced, "5.") { // the bounce has a status but quotes no reply
			r.Code = 550
		}
		// A failure for one member of a list says nothing about the list.
		return e.FinalAddress == "" && isUnknownMailbox("", providers.AnyStage, r)
	case *event.ComplaintReceived:
		return true
	}
	return false
}

// isAboutSender reports whether the failure e of rcpt is really about the sender of the message, whose first event
// is first.
func isAboutSender(first, e event.Event, rcpt mail.Address) bool {
	accepted, ok := first.(*event.Accepted)
	if !ok {
		return false
	}
	switch e := e.(type) {
	case *event.Failed:
		return providers.NamesOnlySender(e.Attempt.Reply, accepted.Envelope.From, rcpt)
	case *event.BounceReceived:
		return providers.NamesOnlySender(e.Reply, accepted.Envelope.From, rcpt)
	}
	return false
}
