package admin

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"quorumta/admin/api"
	"quorumta/mail"
	"quorumta/queue/event"
	"quorumta/queue/leader"
	"quorumta/queue/state"
)

// ComplaintReason starts the reason of a suppression that a complaint has caused.
const ComplaintReason = "complaint: "

// IsOptOut reports whether a suppression is the recipient's wish: the application has added it, or a complaint has
// caused it. The others result from bounces, which may be part of the incident that an operator is repairing.
func IsOptOut(n state.Entry) bool {
	var v SuppressionValue
	_ = json.Unmarshal([]byte(n.Value), &v) // an unreadable entry counts as an opt-out
	return v.EventID == "" || strings.HasPrefix(n.Reason, ComplaintReason)
}

// optOutMatcher returns a test for the recipients to whom no operator may send the message with the given history: those
// that have opted out of its application's mail, or have complained about the message itself.
func (s *Server) optOutMatcher(ctx context.Context, history []state.Record) (func(mail.Recipient) bool, error) {
	accepted := history[0].Event.(*event.Accepted)
	var applications []string
	if owner := accepted.Originator(); owner.Kind == mail.KindNamed { // only these have suppressions
		if err := s.awaitSuppressions(ctx); err != nil {
			return nil, err
		}
		applications = []string{owner.Name, accepted.Application.Name}
	}
	complained := complainants(history)
	hasOptedOut := func(a mail.Address) bool {
		return complained[a.Key()] || slices.ContainsFunc(applications, func(application string) bool {
			n, ok := s.queue.GetEntry(SuppressionKeyPrefix + application + "/" + a.Key())
			return ok && IsOptOut(n)
		})
	}
	return func(r mail.Recipient) bool {
		given, rewritten := r.OriginalAddress()
		return hasOptedOut(r.Address) || (rewritten && hasOptedOut(given))
	}, nil
}

// awaitSuppressions waits briefly for a node that has just started to load the suppressions.
func (s *Server) awaitSuppressions(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	for !s.queue.EntriesLoaded() {
		select {
		case <-time.After(20 * time.Millisecond):
		case <-ctx.Done():
			return errSuppressionsUnknown
		}
	}
	return nil
}

// complainants returns the keys of the addresses that have complained about a message.
func complainants(history []state.Record) map[string]bool {
	keys := map[string]bool{}
	to := HistoryRecipients(history)
	for _, r := range history {
		complaint, ok := r.Event.(*event.ComplaintReceived)
		if !ok {
			continue
		}
		for _, n := range complaint.Recipients {
			if a, err := mail.ParseAddress(recipientAddress(to, n)); err == nil {
				keys[a.Key()] = true
			}
		}
	}
	return keys
}

// splitOptOuts divides addresses into those that may get a message and those that have opted out. Without addresses,
// it divides the original envelope.
func (s *Server) splitOptOuts(ctx context.Context, id mail.MessageID, to []mail.Address) (allowed []mail.Address, skipped optOutList, err error) {
	_, history, err := s.queue.Show(ctx, id)
	if err != nil {
		return nil, skipped, err
	}
	history = s.messageView(ctx, history, nil).History
	if len(history) == 0 || history[0].Event.Kind() != event.KindAccepted {
		return nil, skipped, fmt.Errorf("%w: %s", leader.ErrNotFound, id)
	}
	optedOut, err := s.optOutMatcher(ctx, history)
	if err != nil {
		return nil, skipped, err
	}
	for _, r := range asRecipients(history[0].Event.(*event.Accepted).Envelope.Recipients, to) {
		if optedOut(r) {
			skipped.add(r.Address)
		} else {
			allowed = append(allowed, r.Address)
		}
	}
	return allowed, skipped, nil
}

// asRecipients returns addresses with the parameters that they have in an envelope or, without any, the envelope.
func asRecipients(envelope []mail.Recipient, addresses []mail.Address) []mail.Recipient {
	if len(addresses) == 0 {
		return envelope
	}
	known := map[mail.Address]mail.Recipient{}
	for _, r := range envelope {
		known[r.Address] = r
	}
	var list []mail.Recipient
	for _, a := range addresses {
		r := known[a]
		r.Address = a
		list = append(list, r)
	}
	return list
}

// checkTestRecipient returns an error if a valid delivery test would send an application's message to a recipient that
// has opted out.
func (s *Server) checkTestRecipient(ctx context.Context, q *api.DeliveryTestRequest) error {
	if !q.Send || q.Application == "" {
		return nil
	}
	application, err1 := mail.ParseApplication(q.Application)
	to, err2 := mail.ParseAddress(q.Address)
	if err := errors.Join(err1, err2); err != nil {
		return invalidArgumentf("%v", err)
	}
	optedOut, err := s.optOutMatcher(ctx, []state.Record{{Event: &event.Accepted{AssignedApplication: application}}})
	if err == nil && optedOut(mail.Recipient{Address: to}) {
		return failedPreconditionf("%s has unsubscribed from the mail of %s or has complained; send the test to another address", to, application)
	}
	return err
}

// maxListedOptOuts limits the addresses that a result names.
const maxListedOptOuts = 20

// optOutList counts the recipients that a command leaves out, and names the first ones.
type optOutList struct {
	listed []string
	count  int
}

// add counts recipients.
func (l *optOutList) add(addresses ...mail.Address) {
	for _, a := range addresses {
		l.count++
		if len(l.listed) < maxListedOptOuts {
			l.listed = append(l.listed, a.String())
		}
	}
}

// describe names the recipients, and says why they are left out.
func (l *optOutList) describe() string {
	list := strings.Join(l.listed, ", ")
	if more := l.count - len(l.listed); more > 0 {
		list += fmt.Sprintf(" and %d more", more)
	}
	return "recipients that have unsubscribed or complained: " + list + "; see quorumta suppression list"
}

// addWarningTo adds a warning to done, unless the list is empty.
func (l *optOutList) addWarningTo(result *api.Result) {
	if l.count > 0 {
		result.Warn("skipped " + l.describe())
	}
}
