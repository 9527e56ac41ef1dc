package admin

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"quorumta/admin/api"
	"quorumta/mail"
	"quorumta/queue/event"
	"quorumta/queue/leader"
	"quorumta/queue/state"
	"quorumta/queue/summary"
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
func (s *messageEditor) optOutMatcher(ctx context.Context, history []state.Record) (func(mail.Recipient) bool, error) {
	accepted := history[0].Event.(*event.Accepted)
	var applications []string
	if owner := accepted.Originator(); owner.Kind == mail.KindNamed { // only these have suppressions
		if err := s.queue.AwaitEntries(ctx); err != nil {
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

// complainants returns the keys of the addresses that have complained about a message.
func complainants(history []state.Record) map[string]bool {
	keys := map[string]bool{}
	to := summary.Names(history)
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

// findOptOuts returns those of the addresses that must not get a message.
func (s *messageEditor) findOptOuts(ctx context.Context, id mail.MessageID, to []mail.Address) (found addressList, err error) {
	_, history, err := s.queue.Show(ctx, id)
	if err != nil {
		return found, err
	}
	history = s.messageView(ctx, history, nil).History
	if len(history) == 0 || history[0].Event.Kind() != event.KindAccepted {
		return found, fmt.Errorf("%w: %s", leader.ErrNotFound, id)
	}
	hasOptedOut, err := s.optOutMatcher(ctx, history)
	if err != nil {
		return found, err
	}
	envelope := map[mail.Address]mail.Recipient{} // for the address that the sender gave before a rewrite
	for _, r := range history[0].Event.(*event.Accepted).Envelope.Recipients {
		envelope[r.Address] = r
	}
	for _, address := range to {
		if hasOptedOut(mail.Recipient{Address: address, Original: envelope[address].Original}) {
			found.add(address)
		}
	}
	return found, nil
}

// checkTestRecipient returns an error if a valid delivery test would send an application's message to a recipient that
// has opted out.
func (s *messageEditor) checkTestRecipient(ctx context.Context, q *api.DeliveryTestRequest) error {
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

// The descriptions of an addressList.
const (
	optedOutFormat  = "recipients that have unsubscribed or complained: %s; see quorumta suppression list"
	withdrawnFormat = "recipients that were removed, replaced or dropped: %s; name an address with --to to send to it"
	inDoubtFormat   = "recipients that may have been delivered before they failed, and may get a duplicate: %s"
)

// maxListedAddresses limits the addresses that an addressList names.
const maxListedAddresses = 20

// addressList counts the recipients that a warning is about, and names the first ones.
type addressList struct {
	listed []string
	count  int
}

// add counts recipients.
func (l *addressList) add(addresses ...mail.Address) {
	for _, a := range addresses {
		l.count++
		if len(l.listed) < maxListedAddresses {
			l.listed = append(l.listed, a.String())
		}
	}
}

// describe returns one text that names the recipients in the given format, or none if the list is empty.
func (l *addressList) describe(format string) []string {
	if l.count == 0 {
		return nil
	}
	list := strings.Join(l.listed, ", ")
	if more := l.count - len(l.listed); more > 0 {
		list += fmt.Sprintf(" and %d more", more)
	}
	return []string{fmt.Sprintf(format, list)}
}
