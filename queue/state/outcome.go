package state

import (
	"time"

	"quorumta/queue/event"
)

// apply applies one event to the draft. It returns Stale if the event has no effect.
func (d *draft) apply(e event.Event) Result {
	switch e := e.(type) {
	case *event.Claimed:
		return d.claim(e)
	case *event.Returned:
		return d.returnToPending(e)
	case *event.InDoubt:
		return d.markInDoubt(e)
	case *event.Delivered:
		return d.deliver(e)
	case *event.Deferred:
		return d.deferRecipients(e)
	case *event.Failed:
		return d.failRecipients(e.Recipients, Failed, e.Attempt, e.Error)
	case *event.Expired:
		return d.failRecipients(e.Recipients, Expired, e.Attempt, e.Error)
	case *event.Warned:
		return d.warn(e)
	case *event.Expanded:
		return d.expand(e)
	case *event.Held:
		return d.hold(e)
	case *event.Released:
		return d.release(e)
	case *event.Retried:
		return d.retry(e)
	case *event.Removed:
		if e.Withdrawn {
			return d.withdraw()
		}
		return d.completeAll(Removed)
	case *event.Bounced:
		return d.bounce(e)
	case *event.Resumed:
		return d.resume()
	case *event.Edited:
		return d.edit(e)
	case *event.Rerouted:
		return d.reroute(e)
	}
	return Malformed
}

// updateRecipients calls change for each listed recipient that satisfies applies. It returns Stale if none
// does.
func (d *draft) updateRecipients(list []uint32, applies func(*Recipient) bool, change func(n uint32, r *Recipient)) Result {
	if len(list) == 0 {
		return Malformed
	}
	result := Stale
	for _, n := range list {
		r, ok := d.status.recipients.At(n)
		if !ok {
			return Malformed
		}
		if applies(r) {
			change(n, r)
			result = Applied
		}
	}
	return result
}

// inAttemptPredicate returns a predicate for the recipients in flight in an attempt or, if number is 0, the pending
// ones.
func inAttemptPredicate(number uint32) func(*Recipient) bool {
	return func(r *Recipient) bool {
		if number == 0 {
			return r.Phase == Pending
		}
		return r.Phase == InFlight && r.Attempt == number
	}
}

// claim assigns all of the event's recipients to a new attempt, or fails.
func (d *draft) claim(e *event.Claimed) Result {
	if len(e.Recipients) == 0 {
		return Malformed
	}
	if d.status.held || d.applier.shard.suspends(d.status.exemptEra) || e.Number != d.status.attempts+1 {
		return Stale
	}
	for _, n := range e.Recipients {
		r, ok := d.status.recipients.At(n)
		if !ok {
			return Malformed
		}
		if r.Phase != Pending {
			return Stale
		}
		r.Phase = InFlight
		r.Attempt = e.Number
		r.Due = time.Time{}
		if !r.NotBefore.After(d.at) {
			r.NotBefore = time.Time{}
		}
	}
	d.status.attempts = e.Number
	d.claims = append(d.claims, e)
	return Applied
}

// returnToPending applies a Returned event: the attempt's recipients become pending again.
func (d *draft) returnToPending(e *event.Returned) Result {
	if e.Number == 0 || e.Late {
		return Malformed
	}
	return d.updateRecipients(e.Recipients, inAttemptPredicate(e.Number), func(_ uint32, r *Recipient) { r.Requeue(timeOrDefault(e.Due, d.at)) })
}

// markInDoubt applies an InDoubt event: the attempt's recipients become pending again, and the message is held
// if the event says so.
func (d *draft) markInDoubt(e *event.InDoubt) Result {
	if e.Number == 0 {
		return Malformed
	}
	result := d.updateRecipients(e.Recipients, inAttemptPredicate(e.Number), func(_ uint32, r *Recipient) {
		r.Requeue(timeOrDefault(e.Due, d.at))
		r.InDoubtCount++
		r.DoubtCause = e.Cause
	})
	if result == Applied && e.Hold && !d.status.held {
		d.status.held = true
		d.status.heldBy = ""
		d.status.heldReason = "in doubt"
	}
	return result
}

// deliver completes the queued recipients that this attempt or a later one claimed. A recipient that a host
// accepted is delivered even if another attempt is in progress (PROTOCOL 16).
func (d *draft) deliver(e *event.Delivered) Result {
	number := e.Attempt.Number
	if number == 0 || number > d.status.attempts {
		return Malformed
	}
	claimed := func(r *Recipient) bool {
		stopped := r.Phase == Removed || r.Phase == Bounced
		return number <= r.Attempt && (r.Phase.IsQueued() || (stopped && e.OverridesRemoval))
	}
	return d.updateRecipients(e.Recipients, claimed, func(n uint32, r *Recipient) {
		d.retractOutcome(n, r)
		r.RecordAttempt(e.Attempt, event.ErrorNone)
		d.completeDelivery(n, r, e)
	})
}

// deferRecipients applies a Deferred event. If it has no error, the retry schedule does not advance.
func (d *draft) deferRecipients(e *event.Deferred) Result {
	return d.updateRecipients(e.Recipients, inAttemptPredicate(e.Attempt.Number), func(_ uint32, r *Recipient) {
		r.Requeue(timeOrDefault(e.Due, d.at))
		if e.Firm {
			r.NotBefore = r.Due
		}
		if e.Error == event.ErrorNone {
			return
		}
		r.Tries++
		r.FirstFailed = timeOrDefault(r.FirstFailed, d.at)
		r.LastFailed = d.at
		r.RecordAttempt(e.Attempt, e.Error)
	})
}

// failRecipients completes an attempt's recipients as Failed or Expired.
func (d *draft) failRecipients(list []uint32, phase Phase, a event.Attempt, kind event.ErrorKind) Result {
	return d.updateRecipients(list, inAttemptPredicate(a.Number), func(n uint32, r *Recipient) {
		r.RecordAttempt(a, kind)
		d.complete(n, r, phase)
	})
}

// warn records a delay warning for the queued recipients that have had the previous one.
func (d *draft) warn(e *event.Warned) Result {
	next := func(r *Recipient) bool { return r.Phase.IsQueued() && r.WarningCount+1 == e.Step }
	return d.updateRecipients(e.Recipients, next, func(_ uint32, r *Recipient) { r.WarningCount = e.Step })
}

// expand adds the recipients that a pending recipient expands to, and completes it unless more follow.
func (d *draft) expand(e *event.Expanded) Result {
	r, ok := d.status.recipients.At(e.Recipient)
	switch {
	case !ok, e.IntentionallyEmpty != (len(e.Children) == 0), e.IntentionallyEmpty && e.More:
		return Malformed
	case r.Phase != Pending, e.ExpectedCount != 0 && e.ExpectedCount != d.status.recipients.Count():
		return Stale
	}
	r.Expansion = &Expansion{Router: e.Router, Handling: e.Handling, Effect: e.Effect}
	if !e.More {
		d.completeExpansion(r, e)
	}
	caught := r.Caught || e.Effect == event.EffectSandboxed
	reroute := r.Reroute // adding recipients invalidates r
	for _, child := range e.Children {
		d.addRecipient(Recipient{
			Recipient: child.Recipient, Due: d.at, Reroute: reroute,
			Parent: e.Recipient + 1, Item: child.Item, SkipHandling: child.SkipHandling, Caught: caught,
		})
	}
	return Applied
}

// edit atomically drops, replaces and adds recipients.
func (d *draft) edit(e *event.Edited) Result {
	switch {
	case len(e.Drop)+len(e.Add) == 0:
		return Malformed
	case e.ExpectedCount != d.status.recipients.Count(): // the recipients have changed since the edit was planned
		return Stale
	}
	for _, n := range e.Drop {
		r, ok := d.status.recipients.At(n)
		switch {
		case !ok:
			return Malformed
		case !r.Phase.IsQueued():
			return Stale
		}
		d.complete(n, r, Removed)
	}
	var added Recipient // replacements inherit the hold and the route of the recipient that they replace
	for i := range e.Add {
		// Replaces is 1 + the index of the replaced recipient, or 0. Replacements for one recipient are adjacent.
		a := &e.Add[i]
		if a.Replaces == 0 {
			added = Recipient{}
		}
		if repeated := i > 0 && e.Add[i-1].Replaces == a.Replaces; a.Replaces > 0 && !repeated {
			r, ok := d.status.recipients.At(a.Replaces - 1)
			switch {
			case !ok || a.Replaces > e.ExpectedCount:
				return Malformed
			case r.Phase != Pending && r.Phase != Held:
				return Stale
			}
			added = Recipient{Phase: r.Phase, Hold: r.Hold, Reroute: r.Reroute}
			d.complete(a.Replaces-1, r, Expanded)
		}
		added.Recipient = a.Recipient
		added.Due = d.at
		added.Parent = a.Replaces
		d.addRecipient(added)
	}
	return Applied
}

// resume exempts the message from the shard's current suspension.
func (d *draft) resume() Result {
	if !d.applier.shard.suspends(d.status.exemptEra) {
		return Stale
	}
	d.status.exemptEra = d.applier.shard.era
	return Applied
}

// retry makes the pending recipients due. A held message stays held.
func (d *draft) retry(e *event.Retried) Result {
	if len(e.Recipients) > 0 {
		return d.updateRecipients(e.Recipients, inAttemptPredicate(0), func(_ uint32, r *Recipient) { r.retry(timeOrDefault(e.Due, d.at)) })
	}
	result := Stale
	d.status.recipients.Each(func(_ uint32, r *Recipient) {
		if r.Phase == Pending {
			r.retry(timeOrDefault(e.Due, d.at))
			result = Applied
		}
	})
	return result
}

// isQueued reports whether a recipient has not completed.
func isQueued(r *Recipient) bool { return r.Phase.IsQueued() }

// bounce applies a Bounced event to the message or some of its recipients.
func (d *draft) bounce(e *event.Bounced) Result {
	if len(e.Recipients) == 0 {
		return d.completeAll(Bounced)
	}
	return d.updateRecipients(e.Recipients, isQueued, func(n uint32, r *Recipient) { d.complete(n, r, Bounced) })
}

// completeAll completes all queued recipients as Removed or Bounced. A removal also cancels the retention of the
// content.
func (d *draft) completeAll(phase Phase) Result {
	d.status.retainContent = d.status.retainContent && phase != Removed
	d.removed = phase == Removed
	result := Stale
	d.status.recipients.Each(func(n uint32, r *Recipient) {
		if r.Phase.IsQueued() {
			d.complete(n, r, phase)
			result = Applied
		}
	})
	return result
}
