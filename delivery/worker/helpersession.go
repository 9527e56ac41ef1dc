package worker

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/trace"

	"quorumta/delivery/breaker"
	"quorumta/delivery/delegation"
	"quorumta/delivery/outcome"
	"quorumta/delivery/recipient"
	"quorumta/delivery/route"
	"quorumta/mail"
	"quorumta/queue"
	"quorumta/queue/event"
)

// maxReasonBytes limits the reason that a delegated claim stores, in bytes.
const maxReasonBytes = 300

// sessionResult is how a conversation with a helper has ended.
type sessionResult uint8

const (
	helperFinished sessionResult = iota
	helperSuspended
	helperUnavailable
	helperUnsuitable
	helperUnreachable
	// jobInterrupted means that the message or the leadership has changed, or that a claim was lost.
	jobInterrupted
)

// helperSession is the leader's side of one session with a helper.
type helperSession struct {
	*delegatedJob
	helper event.Process
	span   trace.Span
	// claims holds the helper's attempts that have recipients without an outcome, by Step.Attempt.
	claims map[int]*delegatedClaim
}

// delegatedClaim is a claim that the leader holds for a helper.
type delegatedClaim struct {
	*Attempt
	// permitted is set once the helper may have sent a final dot.
	permitted bool
}

// runHelperSession gives recipients to a helper and serves its requests. When it returns, all of their claims have ended.
func (d *delegatedJob) runHelperSession(helper string, recipients []uint32) sessionResult {
	if !d.isStillDue() {
		return jobInterrupted
	}
	c := helperSession{delegatedJob: d, helper: event.Process{Node: helper}, claims: map[int]*delegatedClaim{}}
	a := d.NewAttempt(d.leader, d.m, nil)
	a.continueJobTrace(d.job)
	_, c.span = a.startMessageSpan(d.workCtx, "delivery.delegate")
	defer c.span.End()
	if len(d.failures) == 0 && !d.waitTraced { // otherwise an attempt covers that time
		d.waitTraced = true
		a.spanContext = c.span.SpanContext()
		a.traceJobWait(d.workCtx, d.job)
	}
	c.span.SetAttributes(
		attribute.String("quorumta.leader", d.o.Process.Node), attribute.String("quorumta.helper", helper),
		attribute.String("quorumta.delegation.reason", c.reason()), attribute.Int("quorumta.recipients", len(recipients)))
	task := d.task
	task.Recipients = recipients
	task.Rejected = c.rejections(recipients)
	parent := c.span.SpanContext()
	task.Trace = event.Trace{TraceID: parent.TraceID(), SpanID: parent.SpanID(), Flags: byte(parent.TraceFlags())}

	end := jobInterrupted
	defer func() { c.abandonClaims(end == helperUnreachable) }() // also after a panic
	end = c.exchange(delegation.NewClient(d.o.Delegation.Send, helper, &task))
	if len(c.claims) > 0 {
		return jobInterrupted
	}
	return end
}

// rejections returns the value of Task.Rejected.
func (c *helperSession) rejections(recipients []uint32) map[uint32]mail.Reply {
	rejected := map[uint32]mail.Reply{}
	for _, n := range recipients {
		if r := &c.m.Recipients[n]; c.ticket.isTurn && !c.ticket.awaitsEvidence && r.Reply.Permanent() {
			rejected[n] = mail.Reply{Code: r.Reply.Code, Enhanced: r.Reply.Enhanced}
		}
		for _, f := range c.failures[n] {
			if v := &f.Verdict; f.Stage == delegation.Transaction && v.Outcome == outcome.Failed && !c.isDisputed(v) {
				rejected[n] = mail.Reply{Code: v.Reply.Code, Enhanced: v.Reply.Enhanced}
			}
		}
	}
	return rejected
}

// reason says why this node does not deliver the job itself.
func (c *helperSession) reason() string {
	text := c.ticket.String()
	return strings.ToValidUTF8(text[:min(len(text), maxReasonBytes)], "")
}

// exchange answers the helper's steps until the session ends.
func (c *helperSession) exchange(client *delegation.Client) sessionResult {
	deadline := c.o.Now().Add(maxConfirmWait)
	var response delegation.Response
	for {
		step, err := client.Next(c.workCtx, response)
		switch {
		case err != nil && c.workCtx.Err() != nil:
			return jobInterrupted
		case err != nil:
			c.span.SetStatus(codes.Error, err.Error())
			return helperUnreachable
		}
		response = c.serveStep(&step)
		if end, ended := c.resultAfter(step.Action, deadline); ended {
			client.End(c.workCtx, response)
			return end
		}
	}
}

// resultAfter reports whether the session ends after a step, and how. An attempt in progress is never cut short.
func (c *helperSession) resultAfter(action delegation.Action, deadline time.Time) (sessionResult, bool) {
	switch {
	case action == delegation.Finished:
		return helperFinished, true
	case action == delegation.Suspended:
		return helperSuspended, true
	case action == delegation.Unavailable:
		return helperUnavailable, true
	case action == delegation.Unsuitable:
		return helperUnsuitable, true
	case len(c.claims) > 0:
		return 0, false
	case len(c.untriedBy(c.helper.Node)) == 0:
		return helperFinished, true
	case !c.isStillDue():
		return jobInterrupted, true
	}
	return helperUnavailable, c.o.Now().After(deadline)
}

// serveStep carries out one step of the helper.
func (c *helperSession) serveStep(step *delegation.Step) delegation.Response {
	switch step.Action {
	case delegation.Claim:
		return delegation.Response{OK: c.claim(step)}
	case delegation.Permit:
		return c.permit(step)
	case delegation.Record:
		return delegation.Response{OK: c.record(step)}
	case delegation.Expand:
		return delegation.Response{OK: c.expand(step.Expansions)}
	}
	return delegation.Response{}
}

// isSubset reports whether part is not empty and has only elements of all.
func isSubset(part, all []uint32) bool {
	return len(part) > 0 && !slices.ContainsFunc(part, func(n uint32) bool { return !slices.Contains(all, n) })
}

// newAttempt returns an attempt whose spans belong to the conversation.
func (c *helperSession) newAttempt(recipients []uint32) *Attempt {
	a := c.NewAttempt(c.leader, c.m, recipients)
	a.spanContext = c.span.SpanContext()
	return a
}

// claim proposes the claim for an attempt of the helper, and reports whether that was possible.
func (c *helperSession) claim(step *delegation.Step) bool {
	if c.claims[step.Attempt] != nil || !isSubset(step.Recipients, c.pending) {
		return false
	}
	c.helper.Boot = step.Report.By.Boot
	a := c.newAttempt(step.Recipients)
	a.delegated = event.Delegation{Helper: c.helper.Node, Reason: c.reason()}
	a.beginClaim()
	if a.claimErr != nil {
		return false
	}
	c.claims[step.Attempt] = &delegatedClaim{Attempt: a}
	return true
}

// permit runs the fencing check for the helper's final dot. The response is OK only if the recipients are claimed and
// not suspended, and this node may still deliver.
func (c *helperSession) permit(step *delegation.Step) delegation.Response {
	claimed := c.claims[step.Attempt]
	if claimed == nil || claimed.awaitClaim() != nil || !isSubset(step.Recipients, claimed.recipients) {
		return delegation.Response{}
	}
	if len(c.o.Suspensions.Unsuspended(c.m, step.Recipients)) < len(step.Recipients) {
		return delegation.Response{}
	}
	claimed.claim.Recipients = step.Recipients
	if claimed.fencingCheck() != nil {
		return delegation.Response{}
	}
	claimed.permitted = true
	return delegation.Response{OK: true, Claim: claimed.claim.Number}
}

// record commits the helper's verdicts, except that it keeps back the failures for which other nodes must be asked.
// It returns false if the report does not fit the session.
func (c *helperSession) record(step *delegation.Step) bool {
	report := &step.Report
	verdicts := make([]outcome.Verdict, len(report.Verdicts))
	for i := range verdicts {
		verdicts[i] = decodeVerdict(&report.Verdicts[i])
	}
	a := c.takeAttempt(step.Attempt, recipientsOf(verdicts))
	if a == nil {
		return false
	}
	a.adoptReport(report)
	a.leaderSite = c.ticket.site
	late := a.newLateRecorder(verdicts)
	c.addTransmissions(report.Transmissions)
	for i := range verdicts {
		v := &verdicts[i]
		if v.Outcome == outcome.Failed && c.ticket.awaitsEvidence && breaker.SameCodes(c.m.Recipients[v.Recipient].Reply, v.Reply) {
			v.Outcome = outcome.Deferred
		}
		switch {
		case v.Outcome == outcome.Returned:
			v.Kind = event.ErrorNone // the helper's internal error must not delay the next helper
		case v.Outcome == outcome.InDoubt || (v.Outcome != outcome.Delivered && report.Verdicts[i].Stays):
			c.endAfterDot(a, v, report.Verdicts[i].DependsOnNode)
		case report.Verdicts[i].DependsOnNode || c.isDisputed(v):
			result := nodeResult{Stage: report.Stage, Verdict: *v}
			if report.Stage < c.ticket.Stage { // this node has got past that stage
				result.Verdict.Outcome = outcome.Deferred
			}
			c.failures[v.Recipient] = append(c.failures[v.Recipient], nodeFailure{nodeResult: result, node: c.helper.Node, record: &late})
			*v = returnedAfter(c.helper.Node, v)
		case c.isInconclusive(v, report.Stage) || c.repeatsLeader(v) || (v.Outcome != outcome.Delivered && c.ticket.Variant == afterDotVariant):
			c.markDecided(v.Recipient)
		case v.Outcome == outcome.Delivered:
			c.causes(c.ticket.Cause.Key).RecordDelivery()
			c.markHelped(c.helper.Node, v.Recipient)
		default:
			c.markHelped(c.helper.Node, v.Recipient)
		}
	}
	c.recordDueTime(a.Record(verdicts))
	return true
}

// addTransmissions adds the counts of a helper's report to the task.
func (c *helperSession) addTransmissions(reported map[uint32]int) {
	if len(reported) == 0 {
		return
	}
	counts := maps.Clone(reported)
	for n, count := range c.task.Transmissions {
		counts[n] = max(counts[n], count)
	}
	c.task.Transmissions = counts
}

// endAfterDot decides a failure of the helper's attempt a for which no further node may be asked now.
func (c *helperSession) endAfterDot(a *Attempt, v *outcome.Verdict, dependsOnNode bool) {
	c.markDecided(v.Recipient)
	r := &c.m.Recipients[v.Recipient]
	causes := c.causes(c.ticket.Cause.Key)
	if c.ticket.Variant == afterDotVariant && !c.ticket.isTurn && (dependsOnNode || v.IsUnanswered()) {
		causes.RecordFailureEverywhere(c.ticket.Failure)
	}
	switch {
	case c.isDisputed(v):
		v.Outcome = outcome.Deferred
	case !dependsOnNode:
	case v.Outcome == outcome.Deferred && v.Reply.Permanent() && r.Tries == 1 && c.ticket.ownJob == nil && causes.DeliveredRecently():
		v.WaitUntil = c.leader.Now().Add(minConfirmRetry) // only the usual helper can compare it with other mail
	case v.Outcome == outcome.Deferred && rejectsContent(v):
		// As after the leader's own attempt, only evidence causes a transmission before the wait for it ends.
		now := c.leader.Now()
		if end := cmp.Or(r.FirstFailed, now).Add(maxConfirmWait); end.After(now) {
			v.WaitUntil = end
		}
	default:
		helpers, _ := c.o.Queue.DelegationCandidates(c.leader.Shard())
		isUntried := func(h string) bool {
			return h != c.helper.Node && !slices.ContainsFunc(c.failures[v.Recipient], func(f nodeFailure) bool { return f.node == h })
		}
		a.awaitOtherNode(v, c.ticket.ownJob == nil && !c.unreachable && !c.undecided && !slices.ContainsFunc(helpers, isUntried))
	}
}

// takeAttempt returns the attempt that records the outcome of recipients, and removes them from the helper's claim.
// It returns nil if the helper may not report on them.
func (c *helperSession) takeAttempt(number int, recipients []uint32) *Attempt {
	if number == 0 && isSubset(recipients, c.pending) {
		return c.newAttempt(recipients)
	}
	held := c.claims[number]
	if held == nil || !isSubset(recipients, held.recipients) {
		return nil
	}
	_ = held.awaitClaim() // Record handles the error
	part := *held.Attempt
	part.recipients = recipients
	held.recipients = slices.DeleteFunc(slices.Clone(held.recipients), func(n uint32) bool { return slices.Contains(recipients, n) })
	if len(held.recipients) == 0 {
		delete(c.claims, number)
	}
	return &part
}

// adoptReport makes the attempt describe that of a helper.
func (a *Attempt) adoptReport(r *delegation.Report) {
	a.By = r.By
	a.Router = r.Router
	a.Transport = r.Transport
	a.Handling = r.Handling
	a.Peer = r.Peer
	a.MX = r.MX
	a.DKIM = r.DKIM
	a.startedAt = a.pool.o.Now().Add(-r.Duration)
}

// isDisputed reports whether a helper's rejection is the reply that another node has found the next hop to give to
// everybody. The helper's own circuit breaker may not have seen enough mail to know that.
func (c *helperSession) isDisputed(v *outcome.Verdict) bool {
	return v.Outcome == outcome.Failed && slices.ContainsFunc(c.failures[v.Recipient], func(f nodeFailure) bool {
		return f.Disputes(v.Reply)
	})
}

// repeatsLeader reports whether a helper has got the same reply as this node, which is then not at fault.
func (c *helperSession) repeatsLeader(v *outcome.Verdict) bool {
	return v.Reply.Code != 0 && slices.ContainsFunc(c.ticket.verdicts, func(own outcome.Verdict) bool {
		return own.Recipient == v.Recipient && own.Kind == v.Kind && breaker.SameCodes(own.Reply, v.Reply)
	})
}

// isInconclusive reports whether a helper's verdict is a deferral that does not show this node to be at fault: the
// helper has got no reply either, or has been throttled by a next hop that rejects everybody.
func (c *helperSession) isInconclusive(v *outcome.Verdict, stage delegation.Stage) bool {
	if v.Outcome != outcome.Deferred || stage > c.ticket.Stage {
		return false
	}
	rejectsEverybody := func(f nodeFailure) bool { return f.Disputes(f.Verdict.Reply) }
	return v.Reply.Code == 0 || slices.ContainsFunc(c.failures[v.Recipient], rejectsEverybody)
}

// expand commits the helper's alias expansions. It returns false if they do not fit the session.
func (c *helperSession) expand(expansions []delegation.Expansion) bool {
	var list []recipient.Routed
	for _, e := range expansions {
		if !slices.Contains(c.pending, e.Recipient) {
			return false
		}
		decision := route.Decision{Kind: route.Expand, Router: e.Router, Reply: e.Reply, Handling: e.Handling}
		for _, child := range e.Children {
			decision.Children = append(decision.Children, route.Child(child))
		}
		list = append(list, recipient.Routed{N: e.Recipient, Decision: decision})
	}
	if m, queued := c.leader.Message(c.job.ID); queued { // other jobs may have added recipients
		c.o.Delegation.Expand(c.leader, m, list)
	}
	for _, e := range expansions {
		c.markHelped(c.helper.Node, e.Recipient)
	}
	c.recordDueTime(c.leader.Now())
	return true
}

// abandonClaims ends the claims for which the helper has reported no outcome. If the helper has vanished, that counts
// against the message, which may have crashed it.
func (c *helperSession) abandonClaims(vanished bool) {
	cause := event.DoubtInterrupted
	if vanished {
		cause = event.DoubtCrash
	}
	for _, held := range c.claims {
		if held.awaitClaim() != nil {
			continue
		}
		number := held.claim.Number
		events := []event.Event{&event.Returned{Number: number, Recipients: held.recipients, Reason: "node " + c.helper.Node + " did not finish the attempt"}}
		if held.permitted {
			events[0] = &event.InDoubt{Number: number, Recipients: held.recipients, By: c.helper, Term: c.leader.Term(), Cause: cause}
			c.o.Meters.InDoubt.Add(c.o.RecordCtx, int64(len(held.recipients)))
			c.span.SetAttributes(attribute.Bool("quorumta.in_doubt", true))
		}
		c.commit(c.job.ID, events)
		if vanished {
			c.commit(c.job.ID, c.leader.CrashEvents(c.job.ID, held.recipients, c.helper))
		}
	}
}

// commit commits events that cause no DSN, and logs any error.
func (p *Pool) commit(id mail.MessageID, events []event.Event) {
	if err := p.o.Queue.CommitOutcome(p.o.RecordCtx, queue.Outcome{ID: id, Events: events}); err != nil {
		p.o.Log.ErrorContext(p.o.RecordCtx, "failed to record the end of a delegated attempt; the shard leader will resolve it", "id", id, "error", err)
	}
}
