package sim_test

import (
	"context"
	"slices"
	"strings"
	"time"

	"quorumta/admin/api"
	"quorumta/admin/webui/presenter"
	"quorumta/queue/event"
	"quorumta/queue/summary"
)

// arrival is a recipient of a message and its resends, which are identified by their Message-ID.
type arrival struct{ headerID, to string }

// copyCount counts the copies that the next hop has received, the recorded deliveries, and the attempts whose unknown
// outcome the recipient's state discloses.
type copyCount struct{ received, delivered, unknown int }

// copiesOf returns the counts of a recipient.
func (e *expectation) copiesOf(headerID, to string) *copyCount {
	key := arrival{headerID, to}
	if e.copies[key] == nil {
		e.copies[key] = new(copyCount)
	}
	return e.copies[key]
}

// checkCopies complains about each delivery that has not arrived, and each copy that no state accounts for.
func (e *expectation) checkCopies() {
	duplicates := 0
	for key, c := range e.copies {
		if c.received < c.delivered || c.received > c.delivered+c.unknown {
			e.log.complain("the copies of %v are %+v", key, *c)
		}
		duplicates += c.received - c.delivered
	}
	if duplicates == 0 {
		e.log.complain("no copy is a duplicate, so the run shows too little")
	}
}

// checkReaders compares each recipient's state with its address, the events, searches and the message's page.
func (e *expectation) checkReaders(client *api.Client, a *event.Accepted, show *api.ShowResponse) {
	page := presenter.NewMessagePage(presenter.Clock{Now: time.Now(), Zone: time.UTC}, a.ID, show, false)
	for i := range show.Recipients {
		r := &show.Recipients[i]
		if r.State == summary.Expanded && !r.MayBeDelivered {
			continue
		}
		e.countCopies(a, r, show.History)
		e.checkHangUps(a, r, show.History)
		if r.State == summary.Expanded {
			continue
		}
		if want := possibleOutcomes(a, r); !r.State.IsQueued() && !slices.Contains(want, r.State) {
			e.log.complain("%s is %s for %s, want one of %v", a.ID, r.State, r.Address, want)
		}
		if r.State.IsWithheld() == (r.Reason == "") || ((r.MayBeDuplicate || r.MayBeDelivered) && r.Doubt == "") {
			e.log.complain("%s has the wrong reasons: %+v", a.ID, r)
		}
		isEvent := func(x api.Event) bool {
			return x.Event == string(r.State) && (x.Recipient == r.Address || x.Recipient == "")
		}
		if !r.State.IsQueued() && r.State != summary.Removed && !slices.ContainsFunc(show.History, isEvent) {
			e.log.complain("%s has no event that makes %s %s", a.ID, r.Address, r.State)
		}
		isRow := func(x presenter.Recipient) bool {
			return x.Address == r.Address && strings.EqualFold(x.State.Label(), string(r.State))
		}
		if !slices.ContainsFunc(page.Recipients, isRow) || (r.MayBeDuplicate && !strings.Contains(page.Headline.String(), "Possible duplicate")) {
			e.log.complain("the page of %s is wrong about %+v: %s, %v", a.ID, r, page.Headline, page.Recipients)
		}
		e.checkSearch(client, a, r)
	}
	e.checkSummary(a, show, page.StatusSummary)
}

// possibleOutcomes returns the states in which the routers, the sandbox, the next hop and operators can leave a recipient.
func possibleOutcomes(a *event.Accepted, r *api.RecipientState) []summary.State {
	outcome := summary.Delivered
	switch {
	case r.Address == blackholeAddress, r.Address == discardedAddress:
		outcome = summary.Dropped
	case !a.Sandbox.IsZero() && !a.Sandbox.Allows(parse(r.Address)):
		outcome = summary.Sandboxed
	case strings.HasPrefix(r.Address, "gone"):
		outcome = summary.Failed
	}
	return []summary.State{outcome, summary.Removed, summary.Bounced}
}

// countCopies accounts for the copies of a recipient.
func (e *expectation) countCopies(a *event.Accepted, r *api.RecipientState, history []api.Event) {
	c := e.copiesOf(a.HeaderID, r.Address)
	if r.State == summary.Delivered {
		c.delivered++
	}
	if r.MayBeDelivered && (r.State == summary.Removed || r.State == summary.Bounced) { // stopped during an attempt
		c.unknown++
	}
	for _, x := range history {
		if x.Event == "in_doubt" && x.Recipient == r.Address && r.Doubt != "" {
			c.unknown++
		}
	}
}

// checkHangUps complains if an attempt follows a hang-up within five minutes, although no operator has retried.
func (e *expectation) checkHangUps(a *event.Accepted, r *api.RecipientState, history []api.Event) {
	var notBefore time.Time
	for _, x := range history {
		switch {
		case x.Recipient != r.Address && x.Recipient != "":
		case x.Doubt == summary.HangUp:
			notBefore = x.At.Add(5*time.Minute - time.Second) // the event can be recorded slightly after the hang-up
		case x.Event == "retried":
			notBefore = time.Time{}
		case x.Event == "claimed" && x.At.Before(notBefore):
			e.log.complain("%s was repeated for %s at %v, after a hang-up", a.ID, r.Address, x.At)
		}
	}
}

// checkSearch compares the result of a search for a recipient with its state.
func (e *expectation) checkSearch(client *api.Client, a *event.Accepted, r *api.RecipientState) {
	query := string(a.ID) + " to:" + r.Address + " is:" + strings.ReplaceAll(string(r.State), " ", "-")
	found := mustSucceed(client.Call(context.Background(), api.ProcMessageSearch, api.SearchRequest{Query: query})).Messages
	if len(found) != 1 || found[0].State != r.State || (r.MayBeDuplicate && !found[0].MayBeDuplicate) {
		e.log.complain("%s finds %+v, want %+v", query, found, r)
	}
}

// checkSummary compares what a customer summary says about each address with the states of the recipients behind it.
func (e *expectation) checkSummary(a *event.Accepted, show *api.ShowResponse, customerSummary string) {
	for _, to := range a.Envelope.Recipients {
		if to.Copy {
			continue
		}
		address := to.Address.String()
		behind := map[string]bool{address: true}
		var delivered, others int
		var isUncertain, isResent bool
		for _, r := range show.Recipients {
			if r.Copy || r.Caught || (r.Address != address && !behind[r.Replaces]) {
				continue
			}
			behind[r.Address] = true
			isUncertain = isUncertain || r.Doubt != ""
			isResent = isResent || r.Resent != ""
			if r.State == summary.Delivered {
				delivered++
			} else if r.State != summary.Expanded {
				others++
			}
		}
		_, rest, listed := strings.Cut(customerSummary, "\n"+address+": ")
		text, _, _ := strings.Cut(rest, "\n")
		if _, redirected, ok := strings.Cut(text, "We redirected it to another address, "); ok {
			_, text, _ = strings.Cut(redirected, ": ")
		} else if _, apart, ok := strings.Cut(text, "Apart from that: "); ok {
			text = apart
		}
		isTrue := delivered == 0
		switch {
		case strings.HasPrefix(text, "delivered to some"):
			isTrue = delivered > 0 && others > 0
		case strings.HasPrefix(text, "delivered after we sent it again"):
			isTrue = isResent
		case strings.HasPrefix(text, "delivered"):
			isTrue = delivered > 0 && others == 0
		}
		line, _, _ := strings.Cut(rest, "\n")
		saysUncertain := strings.Contains(line, "may have been delivered") || strings.Contains(line, "may have arrived twice")
		if !listed || !isTrue || (saysUncertain != isUncertain && !isResent) {
			e.log.complain("%s is delivered to %d and not to %d behind %s, but its summary is %q", a.ID, delivered, others, address, customerSummary)
		}
	}
}
