package admin

import (
	"cmp"
	"context"
	"slices"

	"quorumta/admin/api"
	"quorumta/internal/textutil"
	"quorumta/mail"
	"quorumta/queue/event"
	"quorumta/queue/search/syntax"
	"quorumta/queue/state"
)

// normalizeEventFilters validates the filters of an events request, and makes its application canonical.
func normalizeEventFilters(req *api.EventsRequest) error {
	if req.Numbered && (req.Follow || req.Rejections) {
		return invalidArgumentf("only recorded events of accepted mail have numbers; omit \"numbered\", or \"follow\" and \"refused\"")
	}
	err := cmp.Or(
		checkFilter("sender", req.Sender, textutil.CheckLiteralName), checkFilter("recipient", req.Recipient, textutil.CheckLiteralName),
		checkFilter("application", req.Application, textutil.CheckLiteralApplication),
	)
	if err != nil || req.Application == "" {
		return err
	}
	application, err := mail.ParseApplication(req.Application)
	if err != nil {
		return invalidArgumentf("%v", err)
	}
	req.Application = application.String()
	return nil
}

// filterQuery builds a search query for the sender, recipient and application in an events request.
func filterQuery(req *api.EventsRequest) (q syntax.Query) {
	for kind, text := range map[syntax.Kind]string{syntax.To: req.Recipient, syntax.From: req.Sender} {
		if text != "" {
			q.Terms = append(q.Terms, syntax.Term{Kind: kind, Text: foldAddress(text)})
		}
	}
	if req.Application != "" {
		q.Terms = append(q.Terms, syntax.Term{Kind: syntax.Application, Text: req.Application})
	}
	return q
}

// foldAddress normalizes an address or domain for comparison. It leaves the null sender "<>" unchanged.
func foldAddress(text string) string {
	if text == "<>" {
		return text
	}
	return mail.Fold(text)
}

// selectsMessages reports whether an events request has a filter that applies to a message as a whole.
func selectsMessages(req *api.EventsRequest) bool { return req.Sender != "" || req.Application != "" }

// selectsMessage reports whether the message of r matches the request's sender and application. It does not if its
// history has expired.
func (s *eventStream) selectsMessage(ctx context.Context, r state.Record) bool {
	if !selectsMessages(s.request) {
		return true
	}
	if selected, known := s.selected[r.ID]; known {
		return selected
	}
	a, ok := r.Event.(*event.Accepted)
	if !ok {
		if _, history, _ := s.messages.queue.Show(ctx, r.ID); len(history) > 0 {
			a, ok = history[0].Event.(*event.Accepted)
		}
	}
	if !ok {
		return false
	}
	if len(s.selected) >= maxCachedMessages {
		clear(s.selected)
	}
	matchesSender := s.request.Sender == "" || syntax.MatchesAddress(a.Envelope.From, foldAddress(s.request.Sender))
	selected := matchesSender && (s.request.Application == "" || a.Owner().String() == s.request.Application)
	s.selected[r.ID] = selected
	return selected
}

// concernsRecipient reports whether e concerns a recipient that matches wanted, an address or a domain. An
// event about the whole message concerns every recipient in to.
func concernsRecipient(e *api.Event, to []string, wanted string) bool {
	matches := func(address string) bool {
		a, err := mail.ParseAddress(address)
		return err == nil && syntax.MatchesAddress(a, wanted)
	}
	if e.Recipient != "" {
		return matches(e.Recipient) || slices.ContainsFunc(e.Into, matches)
	}
	return slices.ContainsFunc(to, matches)
}
