package rules

import (
	"cmp"
	"context"
	"slices"
	"time"

	"quorumta/mail"
	"quorumta/policy"
	"quorumta/queue/event"
)

// Message holds the recipients of an inbound message and their policy actions.
type Message struct {
	Recipients []mail.Recipient
	// PolicyActions refer to Recipients by index.
	PolicyActions []event.PolicyAction
}

// ContentResult is the result of content rules for a message. The content gets a single reply, so a rejection for
// one recipient rejects it for all, which avoids a bounce.
type ContentResult struct {
	// Decision rejects or defers the message, or is Discard if no recipient is left. Otherwise it is zero and
	// Letter holds the recipients.
	policy.Decision
	Message Message
	// Rules lists the rules that decided or changed the recipients.
	Rules []string
	// Discarded lists the silently discarded recipients.
	Discarded []DiscardedRecipient
	// Archives receive a journal report. There may be duplicates.
	Archives []mail.Address
	// CopyRules names the rules that have added a copy or an archive.
	CopyRules []string
	// Application is the first application name that a rule assigned, or "".
	Application string
	// Delay and LogEntries are as in Outcome.
	Delay      time.Duration
	LogEntries []LogEntry
}

// DiscardedRecipient is a discarded recipient and the rule that discarded it.
type DiscardedRecipient struct {
	Rcpt mail.Address
	Rule string
}

// EvaluateContent evaluates rules separately for each recipient of m, with that recipient's variables. It modifies
// neither m nor input. explain is as for Decide.
//
// It returns an error if ctx ends, or if a rule fails for some recipient and no rule rejects the message
// permanently.
func EvaluateContent(ctx context.Context, rules []Rule, input *policy.Input, m Message, explain func(Step)) (ContentResult, error) {
	d := &evaluator{rules: rules, explain: explain}
	if len(m.Recipients) > 1 {
		d.cache = make([]map[string]*ruleResult, len(rules))
	}
	var result ContentResult
	var firstErr error
	outcomes := make([]Outcome, len(m.Recipients))
	for i := range m.Recipients {
		if ctx.Err() != nil {
			return result, context.Cause(ctx)
		}
		recipientInput := *input
		recipientInput.Rcpt = m.Recipients[i].Address
		recipientInput.Vars = m.Vars(uint32(i), input.Vars)
		recipientInput.AssignApplication(result.Application)
		o, err := d.decide(&recipientInput)
		if o.Verdict == "" && o.IfAccepted.Verdict != "" {
			o.Decision = o.IfAccepted // no rule rejected it
		}
		outcomes[i] = o
		result.Application = cmp.Or(result.Application, FirstApplication(o.Effects))
		result.Delay = max(result.Delay, o.Delay)
		result.LogEntries = append(result.LogEntries, o.LogEntries...)
		switch {
		case err != nil && firstErr == nil:
			firstErr = err
		case o.Verdict == policy.Reject:
			result.Decision = o.Decision
			return result, nil // regardless of the other recipients
		case o.Verdict == policy.Defer && result.Verdict == "":
			result.Decision = o.Decision
		}
	}
	if firstErr != nil || result.Verdict != "" {
		return result, firstErr
	}
	result.applyOutcomes(m, outcomes)
	return result, nil
}

// Vars returns the connection's variables, all, combined with those set for recipient n.
func (m *Message) Vars(n uint32, all mail.Vars) mail.Vars {
	for i := range m.PolicyActions {
		if t := &m.PolicyActions[i]; t.AppliesTo(n) {
			all = all.Merge(t.Handling.Vars)
		}
	}
	return all
}

// applyOutcomes builds result.Letter from m by applying the discards, redirects and copies in outcomes.
func (result *ContentResult) applyOutcomes(m Message, outcomes []Outcome) {
	newIndexes := make([][]uint32, len(outcomes)) // new indexes of each recipient
	var copies []mail.Address
	for i := range outcomes {
		o := &outcomes[i]
		r := m.Recipients[i]
		to := []mail.Address{r.Address}
		for _, effects := range o.Effects {
			copies = append(copies, effects.Copies...)
			result.Archives = append(result.Archives, effects.Archives...)
			if len(effects.To) > 0 {
				to = effects.To // the last redirect wins
			}
			if len(effects.To)+len(effects.Copies)+len(effects.Archives) > 0 {
				result.addRule(effects.Rule)
			}
			if len(effects.Copies)+len(effects.Archives) > 0 && !slices.Contains(result.CopyRules, effects.Rule) {
				result.CopyRules = append(result.CopyRules, effects.Rule)
			}
		}
		result.addRule(o.Rule)
		if o.Verdict == policy.Discard {
			result.Discarded = append(result.Discarded, DiscardedRecipient{r.Address, o.Rule})
			continue
		}
		for _, a := range to {
			newIndexes[i] = append(newIndexes[i], uint32(len(result.Message.Recipients)))
			result.Message.Recipients = append(result.Message.Recipients, r.WithAddress(a))
		}
	}
	actions := RecipientActions{List: reindexPolicyActions(m.PolicyActions, newIndexes)}
	for i := range outcomes {
		for _, n := range newIndexes[i] {
			actions.Add(n, &outcomes[i])
		}
	}
	result.Message.PolicyActions = actions.List
	for _, a := range copies {
		// The sender must not get DSNs about copies.
		result.Message.addRecipient(mail.Recipient{Address: a, Notify: mail.NotifyNever, Copy: true})
	}
	if len(result.Message.Recipients) == 0 && len(result.Discarded) > 0 {
		result.Decision = policy.Decision{Verdict: policy.Discard, Rule: result.Discarded[0].Rule}
	}
}

// WithRedirects returns m with the redirects and copies of the rules before DATA applied. effects holds the effects per
// recipient.
func (m Message) WithRedirects(effects [][]EvaluatedEffects) Message {
	var result ContentResult
	outcomes := make([]Outcome, len(effects))
	for i, list := range effects {
		for _, x := range list { // Handling is already in the policy actions
			outcomes[i].Effects = append(outcomes[i].Effects, EvaluatedEffects{Rule: x.Rule, To: x.To, Copies: x.Copies})
		}
	}
	result.applyOutcomes(m, outcomes)
	return result.Message
}

// WithRecipientChanges returns m with the addresses in removed dropped and the recipients in added appended.
func (m Message) WithRecipientChanges(removed []mail.Address, added []mail.Recipient) Message {
	newIndexes := make([][]uint32, len(m.Recipients))
	var to Message
	isRemoved := map[mail.Address]bool{}
	present := map[mail.Address]bool{}
	for _, a := range removed {
		isRemoved[a] = true
	}
	for i, r := range m.Recipients {
		if !isRemoved[r.Address] {
			present[r.Address] = true
			newIndexes[i] = []uint32{uint32(len(to.Recipients))}
			to.Recipients = append(to.Recipients, r)
		}
	}
	to.PolicyActions = reindexPolicyActions(m.PolicyActions, newIndexes)
	for _, r := range added {
		if !present[r.Address] {
			present[r.Address] = true
			to.Recipients = append(to.Recipients, r)
		}
	}
	return to
}

// addRecipient adds a recipient unless its address is already present.
func (m *Message) addRecipient(to mail.Recipient) {
	if !slices.ContainsFunc(m.Recipients, func(r mail.Recipient) bool { return r.Address == to.Address }) {
		m.Recipients = append(m.Recipients, to)
	}
}

// addRule adds a rule name to result.By unless it is empty or already there.
func (result *ContentResult) addRule(rule string) {
	if rule != "" && !slices.Contains(result.Rules, rule) {
		result.Rules = append(result.Rules, rule)
	}
}

// reindexPolicyActions maps the recipient indexes in list through newIndexes, and drops policy actions whose recipients
// are all gone.
func reindexPolicyActions(list []event.PolicyAction, newIndexes [][]uint32) []event.PolicyAction {
	var kept []event.PolicyAction
	for _, t := range list {
		if len(t.Recipients) > 0 {
			var to []uint32
			for _, n := range t.Recipients {
				to = append(to, newIndexes[n]...)
			}
			t.Recipients = to
			if len(to) == 0 {
				continue
			}
		}
		kept = append(kept, t)
	}
	return kept
}
