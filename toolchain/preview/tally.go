package preview

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/dustin/go-humanize"

	"quorumta/admin/api"
	"quorumta/policy"
	"quorumta/queue/event"
	"quorumta/queue/query"
	"quorumta/queue/state"
)

const (
	// maxEffects limits the distinct effects, and maxExamples the sample decisions of each.
	maxEffects  = 200
	maxExamples = 3
	// maxNames limits the domains or senders named in a summary.
	maxNames = 3
)

// tally aggregates the decisions of a preview.
type tally struct {
	api.Preview
	effects map[change]*effect
	// details holds the changed or unknown decisions since the last progress report.
	details      []api.Decision
	keepsDetails bool
	earlier      []EarlierConfig
	// diverged counts mail that an earlier configuration handled, and that the current one treats differently.
	diverged int
	// assumedLogins counts mail that was replayed as if its client knew a new password.
	assumedLogins int
	// accepted and rejected count recorded recipients. netRejected is the net increase in rejections, and newlyRejected
	// counts the accepted recipients that would be rejected.
	accepted, rejected, netRejected, newlyRejected int
	// delivered and undelivered count recorded first attempts. netUndelivered is the net increase in undelivered ones.
	delivered, undelivered, netUndelivered int
	// outboundErrs holds up to maxNames+1 failures of the proposed outbound rules that no listed change names.
	outboundErrs []string
	applications applicationTally
}

// effect aggregates the decisions with the same change.
type effect struct {
	api.PreviewEffect
	// domains and senders have at most maxNames+1 entries.
	domains, senders []string
	last             *recordedMail
}

// countMessage counts an accepted message, its recipients and its first attempts. It omits attempts that say
// nothing about the current configuration, because they would raise the failure rate that a trial tolerates: those
// under a configuration that was rolled back, and those that failed for a local cause that has been repaired.
func (t *tally) countMessage(h *query.History) {
	t.Messages++
	if a := h.Accepted(); a.Client.Listener != "" {
		t.accepted += len(a.Envelope.Recipients)
	}
	repaired := slices.ContainsFunc(h.Records, func(r state.Record) bool { _, ok := r.Event.(*event.Delivered); return ok })
	for _, r := range h.Records {
		if d, ok := r.Event.(*event.Deferred); ok && repaired && (d.Error == event.ErrorInternal || d.Error == event.ErrorAuth) {
			continue
		}
		if slices.ContainsFunc(t.earlier, func(e EarlierConfig) bool {
			return e.RolledBack && !r.At.Before(e.From) && r.At.Before(e.Until.Add(applyDelay))
		}) {
			continue
		}
		delivered, undelivered := event.CountFirstAttempt(r.Event)
		t.delivered += delivered
		t.undelivered += undelivered
	}
}

// add counts mail that has been through both replays.
func (t *tally) add(m *recordedMail) {
	t.Rejections += m.count
	t.rejected += m.count
	if m.history != nil {
		t.countMessage(m.history)
	}
	if m.count > 1 {
		t.countUnreplayable(m, m.count-1, "the recipients of bulk rejections, which were only counted")
	}
	if m.unreplayable {
		t.countUnreplayable(m, len(m.To), "the inputs to the policy rules, because the mail arrived before the last upgrade was finished")
		return
	}
	t.countDifferences(m, m.outcomes[0], m.outcomes[1])
}

// countUnreplayable counts n decisions as unknown. missingInput describes the input that was not recorded.
func (t *tally) countUnreplayable(m *recordedMail, n int, missingInput string) {
	t.Decisions += n
	t.Unknown += n
	d := newDecision(m, strings.Join(m.To[:min(len(m.To), 1)], ""))
	d.Unknown = missingInput
	t.addToEffect(change{kind: unknownVerdict, description: missingInput}, m, &d, n)
	if t.keepsDetails {
		t.details = append(t.details, d)
	}
}

// newDecision returns a decision that identifies the mail and one recipient.
func newDecision(m *recordedMail, to string) api.Decision {
	d := api.Decision{At: api.Time{Time: m.At}, Client: m.Client.IP, From: m.Sender(), Recipient: to}
	if m.history != nil {
		d.ID = string(m.history.Records[0].ID)
	}
	return d
}

// countDifferences counts the differences between the outcomes for the recipients of m under the current configuration
// (before) and the proposed one (after).
func (t *tally) countDifferences(m *recordedMail, before, after []recipientOutcome) {
	t.Decisions += len(before)
	if m.diverged && !m.unreproduced {
		t.diverged++
	}
	t.assumedLogins += boolToInt(m.login.assumed && !m.unreproduced)
	for i := range before {
		current := &before[i]
		proposed := &after[i]
		usesRecord := m.isNewlyBlocked(current, proposed)
		// The current outcome is unknown, but the history shows that the recipient was accepted.
		if usesRecord {
			current = &recipientOutcome{Action: string(policy.Accept), address: current.address, deliveries: 1}
		}
		t.applications.add(m, current, proposed)
		changes, unknownReason := compareOutcomes(current, proposed)
		if unknownReason == "" {
			changes = append(changes, m.tlsChanges(current, proposed)...)
		}
		if m.login.assumed && len(changes) == 0 { // the login itself may fail
			proposed.unknownReason = unknownPasswordReason
			changes, unknownReason = compareOutcomes(current, proposed)
		}
		if m.unreproduced {
			changes = []change{{kind: unknownVerdict, description: notReproducedReason}}
			unknownReason = notReproducedReason
		}
		if proposed.outboundErr != "" && !slices.ContainsFunc(changes, func(c change) bool { return c.after == proposed.outboundErr }) {
			t.outboundErrs = appendName(t.outboundErrs, proposed.outboundErr)
		}
		if len(changes) == 0 {
			continue
		}
		decision := newDecision(m, current.address)
		if current.unknownReason == "" && !m.unreproduced {
			decision.Before = &current.RecipientOutcome
		}
		if proposed.unknownReason == "" && !m.unreproduced {
			decision.After = &proposed.RecipientOutcome
		}
		decision.Unknown = unknownReason
		switch {
		case unknownReason != "":
			t.Unknown++
		case usesRecord: // the current configuration may block it too, so the predicted rates stay
			t.Changed++
		default:
			t.Changed++
			t.netRejected += boolToInt(isRejected(decision.After)) - boolToInt(isRejected(decision.Before))
			t.newlyRejected += boolToInt(m.history != nil && isRejected(decision.After) && !isRejected(decision.Before))
			t.netUndelivered += countUndeliverable(decision.After) - countUndeliverable(decision.Before)
		}
		for _, c := range changes {
			e := t.addToEffect(c, m, &decision, 1)
			e.Severity = max(e.Severity, severityOf(c, current, proposed, m.history != nil))
			e.LosesMail = e.LosesMail || m.losesMail(c, current, proposed)
		}
		if t.keepsDetails {
			t.details = append(t.details, decision)
		}
	}
}

// notReproducedReason takes the place of the missing information if the replay contradicts the record.
const notReproducedReason = "the replay cannot reproduce the recorded result, because tables, rate limit counters or a node's own configuration have changed"

// notQueriedReason takes the place of the missing information if Configuration.Budget is spent.
const notQueriedReason = "this preview sends only a few queries to databases and directories"

// fraction returns part/all, limited to the range from 0 to 1.
func fraction(part, total int) float64 { return min(max(float64(part)/float64(max(total, 1)), 0), 1) }

// boolToInt returns 1 for true and 0 for false.
func boolToInt(yes bool) int {
	if yes {
		return 1
	}
	return 0
}

// countUndeliverable returns the number of routes in f that are deferred or fail.
func countUndeliverable(f *api.RecipientOutcome) (n int) {
	for i := range f.To {
		n += boolToInt(f.To[i].Reply != "")
	}
	return n
}

// addToEffect adds n decisions to the effect of change c, and returns that effect.
func (t *tally) addToEffect(c change, m *recordedMail, d *api.Decision, n int) *effect {
	if t.effects == nil {
		t.effects = map[change]*effect{}
	}
	if t.effects[c] == nil && len(t.effects) >= maxEffects {
		c = change{kind: c.kind, description: "would change in other ways"}
		if c.kind == unknownVerdict {
			c.description = "other information"
		}
	}
	e := t.effects[c]
	if e == nil {
		e = &effect{Kind: c.kind, Before: c.before, After: c.after}
		t.effects[c] = e
	}
	e.Decisions += n
	if e.last != m {
		e.last = m
		e.Messages++
		if len(e.Examples) < maxExamples {
			e.Examples = append(e.Examples, *d)
		}
	}
	e.domains = appendName(e.domains, strings.ToLower(d.Recipient[strings.LastIndexByte(d.Recipient, '@')+1:]))
	e.senders = appendName(e.senders, cmp.Or(d.From, d.Client))
	return e
}

// appendName adds name to list unless it is present or the list already exceeds maxNames.
func appendName(list []string, name string) []string {
	if len(list) > maxNames || slices.Contains(list, name) {
		return list
	}
	return append(list, name)
}

// result returns the finished preview, with sorted effects and a summary.
func (t *tally) result() *api.Preview {
	f := &t.Preview
	f.Changes = []api.PreviewEffect{}
	f.Unknowns = []api.PreviewEffect{}
	for c, e := range t.effects {
		e.Text = e.describe(c)
		if c.kind == unknownVerdict {
			f.Unknowns = append(f.Unknowns, e.PreviewEffect)
		} else {
			f.Changes = append(f.Changes, e.PreviewEffect)
		}
	}
	for _, list := range [][]api.PreviewEffect{f.Changes, f.Unknowns} {
		slices.SortFunc(list, func(a, b api.PreviewEffect) int {
			return cmp.Or(b.Decisions-a.Decisions, strings.Compare(a.Text, b.Text))
		})
	}
	f.Summary = fmt.Sprintf("%s and %s. Of %s, %s would change and %s cannot be predicted.",
		formatCount(f.Messages, "message"), formatCount(f.Rejections, "rejection"),
		formatCount(f.Decisions, "decision"), humanize.Comma(int64(f.Changed)), humanize.Comma(int64(f.Unknown)))
	if n := len(f.Unevaluated); n > 0 {
		f.Summary += " The preview did not evaluate " + formatCount(n, "changed setting") + "."
		f.Notes = append(f.Notes, "The preview does not cover changes to these keys: "+strings.Join(f.Unevaluated, ", ")+".")
	}
	for _, failure := range t.outboundErrs {
		f.Notes = append(f.Notes, "The new configuration cannot prepare some of this mail for delivery, so the preview does not show how it would be sent: "+failure+".")
	}
	if t.assumedLogins > 0 {
		f.Notes = append(f.Notes, "The new configuration changes the stored password of the login for "+formatCount(t.assumedLogins, "message")+
			". The changes listed assume that the client logs in with the new password. Decisions that depend only on that login are listed as unpredictable.")
	}
	total := t.accepted + t.rejected
	tried := t.delivered + t.undelivered
	f.Before = api.FailureRatios{Rejected: fraction(t.rejected, total), Undelivered: fraction(t.undelivered, tried)}
	f.After = api.FailureRatios{Rejected: fraction(t.rejected+t.netRejected, total), Undelivered: fraction(t.undelivered+t.netUndelivered, tried)}
	if t.diverged > 0 {
		f.Notes = append(f.Notes, fmt.Sprintf("The current configuration already treats %s differently from the configuration that was in effect at the time. "+
			"The changes listed are relative to the current configuration.", formatCount(t.diverged, "message")))
	}
	return f
}

// describe returns a sentence that summarizes the effect.
func (e *effect) describe(c change) string {
	count := formatCount(e.Decisions, "recipient")
	switch {
	case slices.Equal(e.domains, []string{""}):
		count = formatCount(e.Decisions, "attempt")
	case len(e.domains) <= maxNames && !slices.Contains(e.domains, ""): // an attempt may have no recipient
		count += " at " + strings.Join(slices.Sorted(slices.Values(e.domains)), ", ")
	}
	if len(e.senders) == 1 && e.senders[0] != "" {
		count += " from " + e.senders[0]
	}
	if e.Messages != e.Decisions && c.kind != unknownVerdict {
		count += " (" + formatCount(e.Messages, "message") + ")"
	}
	if c.description == notReproducedReason || c.description == notQueriedReason {
		return count + ": " + c.description + "."
	}
	if c.kind == unknownVerdict {
		return count + ": the history does not record " + c.description + "."
	}
	text := count + " " + c.description
	switch {
	case c.after == "" && c.before == "":
		return text + "."
	case c.before == c.after, c.before == "":
		return text + ": " + c.after + "."
	case c.after == "":
		return text + ": without " + c.before + "."
	}
	return text + ": " + c.after + ", instead of " + c.before + "."
}
