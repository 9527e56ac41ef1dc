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
	picks []presenter.Pick
	// examples are the first of them, and partial counts the partial matches among all.
	examples []api.Found
	partial  int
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
	// dropped describes the matching mail in drop directories.
	dropped []string
	senders map[string]int
	first   time.Time
	last    time.Time
	single  *api.ShowResponse
}

// selectMessages finds the queued messages that the request's ID or scope names, and that the action changes.
func selectMessages(v *pageRequest, action messageAction, in scope) (m selection, err error) {
	m.senders = map[string]int{}
	m.skipped = map[string]int{}
	predictCtx, cancel := context.WithTimeout(v.Context(), predictionTimeout)
	defer cancel()
	if id := v.FormValue("id"); id != "" {
		err = m.addNamed(predictCtx, v, action, mail.MessageID(id))
		return m, err
	}
	if in.onlyRows {
		err = m.addRows(predictCtx, v, action, in)
		return m, err
	}
	if in.query == "" {
		return m, errors.New("no messages are selected; search for the messages first")
	}
	count := api.CountRequest{Query: in.query, Zone: v.clock.Zone.String(), WithDrops: true}
	if totals, err := v.api.Call(api.WithoutAudit(predictCtx), api.ProcQueueCount, count); err == nil { // the search reports an invalid query
		m.dropped = totals.Drops.Warnings()
	}
	err = m.addMatches(predictCtx, v, action, in.query, false)
	if err == nil && in.withPartial && !m.more {
		err = m.addMatches(predictCtx, v, action, in.query, true)
	}
	return m, err
}

// addMatches selects the exact or the partial matches of a query. The search for the latter has no index, so it covers
// only the queue, and ends with ctx.
func (m *selection) addMatches(ctx context.Context, v *pageRequest, action messageAction, query string, partial bool) error {
	req := api.SearchRequest{Query: query, Limit: 1000, Zone: v.clock.Zone.String(), Partial: partial}
	if partial {
		req.Query += " is:open"
	}
	for {
		found, err := v.api.Call(v.Context(), api.ProcMessageSearch, req)
		if err != nil {
			return err
		}
		m.addFound(ctx, v, action, found, query, partial)
		req.Cursor = found.Cursor
		switch {
		case req.Cursor == "" || m.more:
			return nil
		case partial && ctx.Err() != nil:
			m.missing = append(m.missing, "older mail was not searched for parts of names; search for the whole name, or add a period")
			return nil
		}
	}
}

// addRows selects the rows that the user has picked.
func (m *selection) addRows(ctx context.Context, v *pageRequest, action messageAction, in scope) error {
	if len(in.rows) > searchPageSize {
		return errors.New("select at most " + presenter.FormatCount(searchPageSize) + " rows")
	}
	for _, row := range in.rows {
		id, err := mail.ParseMessageID(string(row.ID))
		if err != nil {
			return err
		}
		found, err := v.api.Call(api.WithoutAudit(v.Context()), api.ProcMessageSearch, api.SearchRequest{Query: string(id)}) // the list was recorded
		if err != nil {
			return err
		}
		if len(found.Messages)+len(found.Missing) == 0 {
			m.skipped[reasonGone]++
		}
		m.addFound(ctx, v, action, found, in.query, row.Partial)
	}
	return nil
}

// addFound selects those search results that the user can change. query restricts their recipients.
func (m *selection) addFound(ctx context.Context, v *pageRequest, action messageAction, found *api.Search, query string, partial bool) {
	var queued []api.Found
	for _, f := range found.Messages {
		switch {
		case !v.canOperateOn(f.Owner):
			m.skipped["you are not an operator of the application"]++
		case !presenter.IsQueued(&f):
			m.skipped[reasonGone]++
		default:
			queued = append(queued, f)
		}
	}
	m.add(ctx, v, action, queued, url.Values{"matching": {query}}, partial)
	for _, missing := range found.Missing {
		if !slices.Contains(m.missing, missing) {
			m.missing = append(m.missing, missing)
		}
	}
}

// addNamed selects one message by its ID.
func (m *selection) addNamed(ctx context.Context, v *pageRequest, action messageAction, id mail.MessageID) (err error) {
	m.single, err = v.api.Call(v.Context(), api.ProcQueueShow, api.ShowRequest{ID: id})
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
	m.add(ctx, v, action, []api.Found{f}, nil, false)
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
func (m *selection) add(ctx context.Context, v *pageRequest, action messageAction, queued []api.Found, input url.Values, partial bool) {
	results := make([]api.Result, len(queued))
	errs := make([]error, len(queued))
	if !action.needsInput {
		var workers goroutine.Group
		for worker := range bulkConcurrency {
			workers.Go(func() {
				for i := worker; i < len(queued); i += bulkConcurrency {
					errs[i] = ctx.Err()
					if errs[i] == nil {
						results[i], errs[i] = action.predict(ctx, v.api, presenter.Pick{ID: queued[i].ID, Partial: partial}, input)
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
		case len(m.picks) == maxSelected:
			m.more = true
			return
		case unchecked:
			m.unchecked++
		}
		m.picks = append(m.picks, presenter.Pick{ID: f.ID, Partial: partial})
		if len(m.examples) < maxExamples {
			m.examples = append(m.examples, *f)
		}
		if partial {
			m.partial++
		}
		m.senders[f.From]++
		if f.State == "sending" {
			m.inFlight++
		}
		if f.Recipients > 1 {
			m.multiRecipient++
		}
		if f.At.After(m.last) {
			m.last = f.At.Time
		}
		if m.first.IsZero() || f.At.Before(m.first) {
			m.first = f.At.Time
		}
	}
}

// skipReason returns why a request has not changed a message, or "" if it has. The text omits the message's ID, so
// that equal reasons are counted together.
func skipReason(id mail.MessageID, result api.Result, err error) string {
	switch {
	case errors.Is(err, api.ErrNotFound):
		return reasonGone
	case err != nil:
		return strings.NewReplacer("message "+string(id), "the message", string(id), "the message").Replace(err.Error())
	case len(result.Skipped) > 0:
		return result.Skipped[0].Reason
	}
	return ""
}

// skippedFacts describes the matches that are not selected, and those that were not checked.
func (m *selection) skippedFacts() (all []presenter.Fact) {
	if len(m.dropped) > 0 {
		all = append(all, presenter.Fact{Label: "Not in the queue yet", Text: presenter.NewLine(presenter.Untrusted(strings.Join(m.dropped, "; ")))})
	}
	if m.unchecked > 0 {
		all = append(all, presenter.Fact{
			Label: "Not checked", Text: presenter.NewLine(presenter.FormatMessageCount(uint64(m.unchecked)), ", which the action may skip"),
		})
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
	return presenter.Fact{
		Label: "Skipped", Text: presenter.NewLine(messages, ", because one action is limited to ",
			presenter.FormatCount(maxSelected), ". Repeat the action for the rest"),
	}
}
