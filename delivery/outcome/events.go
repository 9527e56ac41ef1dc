package outcome

import (
	"maps"
	"slices"
	"time"

	"quorumta/delivery/dsn"
	"quorumta/delivery/recipient"
	"quorumta/mail"
	"quorumta/queue/event"
	"quorumta/queue/state"
)

// EventGroup is a group of events about one message that are committed together, with the DSN that they cause, if
// any.
type EventGroup struct {
	Events []event.Event
	DSN    *event.Accepted
	// HoldReason, unless empty, is the reason for holding the message after the events are committed.
	HoldReason string
}

// Events returns the events and DSNs for verdicts that have been through Schedule. claim is the attempt's
// claim number, or 0 without a claim. Each EventGroup has at most one DSN, and they are merged where possible. An
// error means that a required DSN could not be built; the groups are still valid, and return the affected
// recipients to the queue.
func (r Rules) Events(a *Attempt, claim uint32, verdicts []Verdict, now time.Time) ([]EventGroup, error) {
	s := eventBuilder{Rules: r, a: a, claim: claim, verdicts: verdicts, now: now}
	return s.events(), s.dsnErr
}

// eventBuilder turns verdicts into events and DSNs.
type eventBuilder struct {
	Rules
	a        *Attempt
	claim    uint32
	verdicts []Verdict
	now      time.Time
	// dsnErr is the error from building a required DSN.
	dsnErr error
}

// events returns the event groups for all verdicts, merged into one if they have at most one DSN and that is not a
// success DSN.
func (s *eventBuilder) events() []EventGroup {
	var all []EventGroup
	var merged EventGroup
	reports := 0
	delivered := s.deliveredEvents()
	for _, o := range slices.Concat(delivered, s.failedEvents(), s.deferredEvents()) {
		if len(o.Events) == 0 {
			continue
		}
		all = append(all, o)
		merged.Events = append(merged.Events, o.Events...)
		merged.HoldReason += o.HoldReason
		if o.DSN != nil {
			merged.DSN = o.DSN
			reports++
		}
	}
	// Keep a success DSN separate: the failures may be postponed if the clock is not trusted.
	success := slices.ContainsFunc(delivered, func(o EventGroup) bool { return o.DSN != nil })
	if len(all) > 1 && reports <= 1 && !success {
		return []EventGroup{merged}
	}
	return all
}

// deliveredEvents returns the Delivered events, with a success DSN if the next hop will not send one (RFC 3461,
// section 5.2.2).
func (s *eventBuilder) deliveredEvents() []EventGroup {
	var all []EventGroup
	for _, verdicts := range s.groupByAddressee(dsn.Success, func(v *Verdict) bool { return v.Outcome == Delivered }) {
		var o EventGroup
		var list []dsn.Status
		for _, g := range groupVerdicts(verdicts) {
			attempt := s.attempt(g.Verdict, true)
			o.Events = append(o.Events, &event.Delivered{Recipients: g.recipients, Attempt: attempt, DKIM: s.a.DKIM, Dropped: attempt.IsDiscard()})
			list = append(list, s.statuses(g)...)
		}
		for i := range list {
			if s.a.FinalDelivery {
				list[i].Action = dsn.Delivered
			}
		}
		list = s.a.successDSNCandidates(list)
		if len(list) > 0 {
			o.DSN, _ = s.buildDSN(dsn.Success, list)
		}
		all = append(all, o)
	}
	return all
}

// failedEvents returns the event groups for failed and expired recipients, one per DSN addressee.
func (s *eventBuilder) failedEvents() []EventGroup {
	var all []EventGroup
	for _, verdicts := range s.groupByAddressee(dsn.Failure, func(v *Verdict) bool { return v.Outcome == Failed || v.Expired }) {
		if s.shouldFreeze() {
			all = append(all, s.freezeEvents(verdicts))
			continue
		}
		all = append(all, s.bounceEvents(verdicts))
	}
	return all
}

// bounceEvents returns the Failed and Expired events for verdicts, with their DSN. If the DSN cannot be built,
// no recipient may fail: it records the error and returns them to the queue.
func (s *eventBuilder) bounceEvents(verdicts []Verdict) EventGroup {
	var o EventGroup
	var list []dsn.Status
	for _, g := range groupVerdicts(verdicts) {
		claimed := true
		if g.Outcome == InDoubt {
			o.Events = append(o.Events, s.inDoubtEvent(g))
			claimed = false
		}
		attempt := s.attempt(g.Verdict, claimed)
		if g.Expired {
			o.Events = append(o.Events, &event.Expired{Recipients: g.recipients, Attempt: attempt, Error: g.Kind})
		} else {
			o.Events = append(o.Events, &event.Failed{Recipients: g.recipients, Attempt: attempt, Error: g.Kind})
		}
		list = append(list, s.statuses(g)...)
	}
	var err error
	o.DSN, err = s.buildDSN(dsn.Failure, list)
	if err == nil {
		return o
	}
	s.dsnErr = err
	return s.requeueEvents(list)
}

// requeueEvents returns an event that releases the claim on the listed recipients, or no event if there is no
// claim.
func (s *eventBuilder) requeueEvents(list []dsn.Status) EventGroup {
	if s.claim == 0 {
		return EventGroup{}
	}
	e := &event.Returned{Number: s.claim, Due: s.now.Add(InternalErrorDelay), Reason: "failed to build the DSN"}
	for _, status := range list {
		e.Recipients = append(e.Recipients, uint32(status.Recipient))
	}
	return EventGroup{Events: []event.Event{e}}
}

// deferredEvents returns the events for recipients that will be retried, and any delay warnings that are due.
func (s *eventBuilder) deferredEvents() []EventGroup {
	var o EventGroup
	for _, g := range s.groupMatching(func(v *Verdict) bool { return !v.Due.IsZero() }) {
		switch g.Outcome {
		case Returned:
			if s.claim != 0 {
				o.Events = append(o.Events, &event.Returned{
					Number: s.claim, Recipients: g.recipients, Due: g.Due, Reason: g.Reply.Text,
				})
			}
			continue
		case InDoubt:
			o.Events = append(o.Events, s.inDoubtEvent(g))
		}
		o.Events = append(o.Events, &event.Deferred{
			Recipients: g.recipients, Attempt: s.attempt(g.Verdict, g.Outcome != InDoubt), Error: g.Kind, Due: g.Due, Firm: g.IsUnanswered(),
		})
	}
	all := []EventGroup{o}
	for _, verdicts := range s.groupByAddressee(dsn.Delay, s.warningDue) {
		if w := s.warningEvents(verdicts); w.DSN != nil {
			all = append(all, w)
		}
	}
	return all
}

// warningDue reports whether a deferred recipient is due for a delay warning that has not been sent.
func (s *eventBuilder) warningDue(v *Verdict) bool {
	return v.Outcome == Deferred && !v.Expired && v.warnings > s.a.Message.Recipients[v.Recipient].WarningCount
}

// warningEvents returns the Warned events and the delay warning for verdicts. One DSN covers all warnings that
// have become due since the last.
func (s *eventBuilder) warningEvents(verdicts []Verdict) EventGroup {
	var o EventGroup
	steps := map[uint32]*event.Warned{}
	var list []dsn.Status
	for i := range verdicts {
		v := &verdicts[i]
		for n := s.a.Message.Recipients[v.Recipient].WarningCount + 1; n <= v.warnings; n++ {
			if steps[n] == nil {
				steps[n] = &event.Warned{Step: n}
			}
			steps[n].Recipients = append(steps[n].Recipients, v.Recipient)
		}
		list = append(list, s.status(v))
	}
	for _, n := range slices.Sorted(maps.Keys(steps)) {
		o.Events = append(o.Events, steps[n])
	}
	o.DSN, _ = s.buildDSN(dsn.Delay, list)
	return o
}

// inDoubtEvent returns the event that marks the recipients of g as in doubt.
func (s *eventBuilder) inDoubtEvent(g verdictGroup) *event.InDoubt {
	due := g.Due
	if due.IsZero() {
		due = s.now
	}
	return &event.InDoubt{
		Number: s.claim, Recipients: g.recipients, By: s.a.By,
		Term: s.a.Term, Due: due, Cause: g.doubtCause(),
	}
}

// attempt returns the attempt details for an event. claimed is false if the event follows the end of the
// claim.
func (s *eventBuilder) attempt(v Verdict, claimed bool) event.Attempt {
	a := event.Attempt{
		Node:      s.a.By.Node,
		Router:    s.a.Router,
		Transport: s.a.Transport,
		Host:      s.a.Host,
		IP:        s.a.IP,
		TLS:       s.a.TLS,
		Duration:  s.a.Duration,
	}
	a.Reply = v.Reply
	if v.Outcome != Delivered {
		a.Reply, a.Remark = event.SplitRemark(v.Reply)
	}
	if v.Router != "" {
		a.Router = v.Router
	}
	if claimed {
		a.Number = s.claim
	}
	return a
}

// verdictGroup is a set of recipients with the same verdict.
type verdictGroup struct {
	Verdict
	recipients []uint32
}

// filterVerdicts returns the verdicts for which match is true.
func (s *eventBuilder) filterVerdicts(match func(*Verdict) bool) []Verdict {
	var list []Verdict
	for i := range s.verdicts {
		if match(&s.verdicts[i]) {
			list = append(list, s.verdicts[i])
		}
	}
	return list
}

// groupByAddressee returns the matching verdicts, grouped by the address that receives their DSN.
func (s *eventBuilder) groupByAddressee(kind dsn.Kind, match func(*Verdict) bool) [][]Verdict {
	var lists [][]Verdict
	index := map[mail.Address]int{}
	for _, v := range s.filterVerdicts(match) {
		to := s.addressee(kind, v.Recipient)
		i, ok := index[to]
		if !ok {
			i = len(lists)
			index[to] = i
			lists = append(lists, nil)
		}
		lists[i] = append(lists[i], v)
	}
	return lists
}

// groupMatching returns the matching verdicts, with identical ones grouped.
func (s *eventBuilder) groupMatching(match func(*Verdict) bool) []verdictGroup {
	return groupVerdicts(s.filterVerdicts(match))
}

// groupVerdicts groups verdicts that differ only in their recipient.
func groupVerdicts(verdicts []Verdict) []verdictGroup {
	var groups []verdictGroup
	index := map[Verdict]int{}
	for _, v := range verdicts {
		n := v.Recipient
		v.Recipient = 0
		k, ok := index[v]
		if !ok {
			k = len(groups)
			index[v] = k
			groups = append(groups, verdictGroup{Verdict: v})
		}
		groups[k].recipients = append(groups[k].recipients, n)
	}
	return groups
}

// statuses returns the DSN status of each recipient in g.
func (s *eventBuilder) statuses(g verdictGroup) []dsn.Status {
	list := make([]dsn.Status, len(g.recipients))
	for i, n := range g.recipients {
		v := g.Verdict
		v.Recipient = n
		list[i] = s.status(&v)
	}
	return list
}

// status converts a verdict to a DSN status.
func (s *eventBuilder) status(v *Verdict) dsn.Status {
	reply, _ := event.SplitRemark(v.Reply) // a DSN quotes the server
	status := dsn.Status{
		Recipient: int(v.Recipient), Reply: reply, Host: s.a.Host, Error: v.Kind,
		Expired: v.Expired, Overdue: v.Overdue, LastAttempt: s.now, RetryUntil: v.ExpiresAt,
	}
	if v.Overdue && s.a.Host == "" { // no attempt was made now, so report the last one
		r := &s.a.Message.Recipients[v.Recipient]
		status.Host = r.Host
		status.LastAttempt = r.LastFailed
	}
	return status
}

// addressee returns the address that receives DSNs about recipient n. Every DSN's addressee is decided here.
func (s *eventBuilder) addressee(kind dsn.Kind, n uint32) mail.Address {
	return s.DSN.Addressee(kind, s.a.Message, int(n), s.a.handlingOf(n))
}

// buildDSN builds the DSN for recipients that share an addressee, or returns nil if none is due. If the
// message cannot be read, its content is omitted.
func (s *eventBuilder) buildDSN(kind dsn.Kind, list []dsn.Status) (*event.Accepted, error) {
	n := uint32(list[0].Recipient)
	to := s.addressee(kind, n)
	m := s.a.messageForDSN(n)
	content := &lazyContent{open: s.a.OpenContent}
	report, err := s.DSN.Build(kind, to, m, list, content)
	content.close()
	if err == nil || content.err == nil {
		return report, err
	}
	return s.DSN.Build(kind, to, m, list, emptyReader{})
}

// messageForDSN returns the message with the envelope that applies to DSNs about recipient n.
func (a *Attempt) messageForDSN(n uint32) *state.Message {
	e := a.envelope(a.handlingOf(n))
	if e == &a.Message.Accepted.Envelope {
		return a.Message
	}
	m := *a.Message
	m.Accepted.Envelope = *e
	return &m
}

// Expand returns one EventGroup for each part of recipient n's expansion. The last includes the success DSN, if one
// is due.
func (r Rules) Expand(a *Attempt, n uint32, events recipient.ExpansionEvents, now time.Time) ([]EventGroup, error) {
	all := make([]EventGroup, len(events.Parts))
	for i, part := range events.Parts {
		all[i].Events = []event.Event{part}
	}
	if events.SuccessAction == "" {
		return all, nil
	}
	s := eventBuilder{Rules: r, a: a, now: now}
	var err error
	all[len(all)-1].DSN, err = s.buildDSN(dsn.Success, []dsn.Status{{Recipient: int(n), Action: dsn.Action(events.SuccessAction)}})
	return all, err
}
