package webui

import (
	"context"
	"errors"
	"net/url"
	"slices"
	"strings"
	"time"

	"quorumta/admin/api"
	"quorumta/admin/webui/presenter"
	"quorumta/internal/goroutine"
	"quorumta/mail"
)

const (
	// maxSelected is the maximum number of messages in one action. Their IDs are carried in the form.
	maxSelected = api.MaxListedIDs
	// predictionTimeout limits the dry runs of one confirmation page.
	predictionTimeout = 6 * time.Second
)

// reasonGone is the reason for skipping a message that has left the queue.
const reasonGone = "no longer in the queue"

// errNotOperator means that the user can see a message, but not change it.
var errNotOperator = errors.New("this action requires the operator role for the application of the message")

// selection is the set of messages that an action will apply to, as shown in its preview.
type selection struct {
	ids []string
	// skipped counts the other matches, by reason. more is set if the selection was cut off at maxSelected.
	skipped map[string]int
	more    bool
	// unchecked counts the selected messages whose dry run has failed.
	unchecked int
	// inFlight counts the selected messages that have a delivery in progress.
	inFlight int
	// multiRecipient counts the selected messages that have more than one recipient.
	multiRecipient int
	// missing lists the shards that did not respond, and why.
	missing []string
	senders map[string]int
	first   time.Time
	last    time.Time
	single  *api.ShowResponse
}

// selectMessages finds the queued messages that the request's ID or search query names, and that the action changes.
func selectMessages(v *pageRequest, action messageAction) (m selection, err error) {
	m.senders = map[string]int{}
	m.skipped = map[string]int{}
	predictCtx, cancel := context.WithTimeout(v.Context(), predictionTimeout)
	defer cancel()
	if id := v.FormValue("id"); id != "" {
		err = m.addNamed(predictCtx, v, action, mail.MessageID(id))
		return m, err
	}
	query := v.FormValue("q")
	if strings.TrimSpace(query) == "" {
		return m, errors.New("no messages are selected; search for the messages first")
	}
	for cursor := ""; ; {
		found, err := v.api.Search(v.Context(), api.SearchRequest{Query: query, Cursor: cursor, Limit: 1000, Zone: v.clock.Zone.String()})
		if err != nil {
			return m, err
		}
		var queued []api.Found
		for _, f := range found.Messages {
			switch {
			case !v.canOperateOn(f.Owner):
				m.skipped["you are not an operator of the application"]++
			case !f.Queued && slices.Contains([]string{"delivered", "failed", "expired", "bounced", "removed"}, f.State):
				m.skipped[reasonGone]++
			default:
				queued = append(queued, f)
			}
		}
		m.add(predictCtx, v, action, queued, url.Values{"matching": {query}})
		for _, missing := range found.Missing {
			if !slices.Contains(m.missing, missing) {
				m.missing = append(m.missing, missing)
			}
		}
		cursor = found.Cursor
		if cursor == "" || m.more {
			return m, nil
		}
	}
}

// addNamed selects one message by its ID.
func (m *selection) addNamed(ctx context.Context, v *pageRequest, action messageAction, id mail.MessageID) (err error) {
	m.single, err = v.api.Show(v.Context(), api.ShowRequest{ID: id})
	if err != nil {
		return err
	}
	if !v.canOperateOn(ownerOf(m.single)) {
		return errNotOperator
	}
	queued := m.single.Message
	if queued == nil {
		m.skipped[reasonGone]++
		return nil
	}
	f := api.Found{ID: queued.ID, From: queued.From, At: queued.At}
	if slices.ContainsFunc(queued.Recipients, func(r api.Recipient) bool { return r.State == "in_flight" }) {
		f.State = "sending"
	}
	m.add(ctx, v, action, []api.Found{f}, nil)
	return nil
}

// ownerOf returns the application that a message belongs to.
func ownerOf(show *api.ShowResponse) string {
	for i := range show.History {
		if a := show.History[i].Acceptance; a != nil {
			return a.Owner
		}
	}
	return ""
}

// add selects those of the queued messages, newest first, that a dry run of the action with the given input does not
// skip. It counts the skipped ones by reason. A message whose dry run times out or finds no quorum is selected, and
// counted as unchecked.
func (m *selection) add(ctx context.Context, v *pageRequest, action messageAction, queued []api.Found, input url.Values) {
	results := make([]api.Result, len(queued))
	errs := make([]error, len(queued))
	if !action.needsInput {
		var workers goroutine.Group
		for worker := range bulkConcurrency {
			workers.Go(func() {
				for i := worker; i < len(queued); i += bulkConcurrency {
					errs[i] = ctx.Err()
					if errs[i] == nil {
						results[i], errs[i] = action.predict(ctx, v.api, queued[i].ID, input)
					}
				}
			})
		}
		workers.Wait()
	}
	for i := range queued {
		f := &queued[i]
		unchecked := errs[i] != nil && (ctx.Err() != nil || errors.Is(errs[i], api.ErrNoQuorum))
		switch reason := skipReason(f.ID, results[i], errs[i]); {
		case reason != "" && !unchecked:
			m.skipped[reason]++
			continue
		case len(m.ids) == maxSelected:
			m.more = true
			return
		case unchecked:
			m.unchecked++
		}
		m.ids = append(m.ids, string(f.ID))
		m.senders[f.From]++
		if f.State == "sending" {
			m.inFlight++
		}
		if f.Recipients > 1 {
			m.multiRecipient++
		}
		if m.last.IsZero() {
			m.last = f.At.Time
		}
		m.first = f.At.Time
	}
}

// skipReason returns why a request has not changed a message, or "" if it has. The text omits the message's ID, so
// that equal reasons are counted together.
func skipReason(id mail.MessageID, result api.Result, err error) string {
	switch {
	case errors.Is(err, api.ErrNotFound):
		return reasonGone
	case err != nil:
		return strings.ReplaceAll(err.Error(), string(id), "the message")
	case len(result.Skipped) > 0:
		return strings.Replace(result.Skipped[0].Reason, "quorumta queue remove", "Remove", 1)
	}
	return ""
}

// skippedFacts describes the matches that are not selected, and those that were not searched or checked.
func (m *selection) skippedFacts() (all []presenter.Fact) {
	if len(m.missing) > 0 {
		all = append(all, presenter.Fact{Label: "Not searched", Text: presenter.NewLine(presenter.Untrusted(strings.Join(m.missing, "; ")))})
	}
	if m.unchecked > 0 {
		all = append(all, presenter.Fact{Label: "Not checked", Text: presenter.NewLine(presenter.FormatMessageCount(uint64(m.unchecked)), ", which the action may skip")})
	}
	for _, line := range describeReasons(m.skipped) {
		all = append(all, presenter.Fact{Label: "Skipped", Text: line})
	}
	if m.more {
		all = append(all, limitFact("older messages"))
	}
	return all
}

// limitFact says that the given messages exceed maxSelected.
func limitFact(messages string) presenter.Fact {
	return presenter.Fact{Label: "Skipped", Text: presenter.NewLine(messages, ", because one action is limited to ", presenter.FormatCount(maxSelected), ". Repeat the action for the rest")}
}

// confirmedIDs returns the messages that the submitted form lists.
func confirmedIDs(v *pageRequest) (ids []mail.MessageID, err error) {
	for id := range strings.FieldsSeq(v.PostFormValue("ids")) {
		ids = append(ids, mail.MessageID(id))
	}
	if len(ids) == 0 || len(ids) > maxSelected {
		return nil, errors.New("select between 1 and " + presenter.FormatCount(maxSelected) + " messages")
	}
	return ids, nil
}
