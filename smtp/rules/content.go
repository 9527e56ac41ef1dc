package rules

import (
	"cmp"
	"context"
	"slices"
	"time"

	"quorumta/internal/policy"
	"quorumta/mail"
	"quorumta/queue/event"
)

// Letter holds the recipients of an inbound message and their policy actions.
type Letter struct {
	Recipients []mail.Recipient
	// Treatments refer to Recipients by index.
	Treatments []event.Treatment
}

// Judgement is the result of content rules for a message. The content gets a single reply, so a rejection for
// one recipient rejects it for all, which avoids a bounce.
type Judgement struct {
	// Decision rejects or defers the message, or is Discard if no recipient is left. Otherwise it is zero and
	// Letter holds the recipients.
	policy.Decision
	Letter Letter
	// By lists the rules that decided or changed the recipients.
	By []string
	// Gone lists the silently discarded recipients.
	Gone []DiscardedRecipient
	// Archives receive a journal report. There may be duplicates.
	Archives []mail.Address
	// Application is the first application name that a rule assigned, or "".
	Application string
	// Delay and Notes are as in Outcome.
	Delay time.Duration
	Notes []Note
}

// DiscardedRecipient is a discarded recipient and the rule that discarded it.
type DiscardedRecipient struct {
	Rcpt mail.Address
	Rule string
}

// EvaluateContent evaluates rules separately for each recipient of l, with that recipient's variables. It modifies
// neither l nor f. explain is as for Decide.
//
// It returns an error if ctx ends, or if a rule fails for some recipient and no rule rejects the message
// permanently.
func EvaluateContent(ctx context.Context, rules []Rule, f *policy.Facts, l Letter, explain func(Step)) (Judgement, error) {
	d := &evaluator{rules: rules, explain: explain}
	if len(l.Recipients) > 1 {
		d.cache = make([]map[string]*ruleResult, len(rules))
	}
	var j Judgement
	var unknown error
	outcomes := make([]Outcome, len(l.Recipients))
	for i := range l.Recipients {
		if ctx.Err() != nil {
			return j, context.Cause(ctx)
		}
		one := *f
		one.Rcpt = l.Recipients[i].Address
		one.Vars = l.Vars(uint32(i), f.Vars)
		one.Assign(j.Application)
		o, err := d.decide(&one)
		if o.Do == "" && o.IfTaken.Do != "" {
			o.Decision = o.IfTaken // no rule rejected it
		}
		outcomes[i] = o
		j.Application = cmp.Or(j.Application, FirstApplication(o.Said))
		j.Delay = max(j.Delay, o.Delay)
		j.Notes = append(j.Notes, o.Notes...)
		switch {
		case err != nil && unknown == nil:
			unknown = err
		case o.Do == policy.Reject:
			j.Decision = o.Decision
			return j, nil // regardless of the other recipients
		case o.Do == policy.Defer && j.Do == "":
			j.Decision = o.Decision
		}
	}
	if unknown != nil || j.Do != "" {
		return j, unknown
	}
	j.applyOutcomes(l, outcomes)
	return j, nil
}

// Vars returns the connection's variables, all, combined with those set for recipient n.
func (l *Letter) Vars(n uint32, all mail.Vars) mail.Vars {
	for i := range l.Treatments {
		if t := &l.Treatments[i]; t.AppliesTo(n) {
			all = all.Merge(t.Handling.Vars)
		}
	}
	return all
}

// applyOutcomes builds j.Letter from l by applying the discards, redirects and copies in outcomes.
func (j *Judgement) applyOutcomes(l Letter, outcomes []Outcome) {
	places := make([][]uint32, len(outcomes)) // new indexes of each recipient
	var copies []mail.Address
	for i := range outcomes {
		o := &outcomes[i]
		r := l.Recipients[i]
		to := []mail.Address{r.Address}
		for _, effects := range o.Said {
			copies = append(copies, effects.Copies...)
			j.Archives = append(j.Archives, effects.Archives...)
			if len(effects.To) > 0 {
				to = effects.To // the last redirect wins
			}
			if len(effects.To)+len(effects.Copies)+len(effects.Archives) > 0 {
				j.addRule(effects.Rule)
			}
		}
		j.addRule(o.Rule)
		if o.Do == policy.Discard {
			j.Gone = append(j.Gone, DiscardedRecipient{r.Address, o.Rule})
			continue
		}
		for _, a := range to {
			places[i] = append(places[i], uint32(len(j.Letter.Recipients)))
			j.Letter.Recipients = append(j.Letter.Recipients, r.WithAddress(a))
		}
	}
	actions := RecipientActions{List: reindexTreatments(l.Treatments, places)}
	for i := range outcomes {
		for _, n := range places[i] {
			actions.Add(n, &outcomes[i])
		}
	}
	j.Letter.Treatments = actions.List
	for _, a := range copies {
		// The sender must not get DSNs about copies.
		j.Letter.addRecipient(mail.Recipient{Address: a, Notify: mail.NotifyNever})
	}
	if len(j.Letter.Recipients) == 0 && len(j.Gone) > 0 {
		j.Decision = policy.Decision{Do: policy.Discard, Rule: j.Gone[0].Rule}
	}
}

// WithRedirects returns l with the redirects and copies of the rules before DATA applied. effects holds the effects per
// recipient.
func (l Letter) WithRedirects(effects [][]Said) Letter {
	var j Judgement
	outcomes := make([]Outcome, len(effects))
	for i, list := range effects {
		for _, x := range list { // Handling is already in the treatments
			outcomes[i].Said = append(outcomes[i].Said, Said{Rule: x.Rule, To: x.To, Copies: x.Copies})
		}
	}
	j.applyOutcomes(l, outcomes)
	return j.Letter
}

// WithRecipientChanges returns l with the addresses in removed dropped and the recipients in added appended.
func (l Letter) WithRecipientChanges(removed []mail.Address, added []mail.Recipient) Letter {
	places := make([][]uint32, len(l.Recipients))
	var to Letter
	isRemoved := map[mail.Address]bool{}
	present := map[mail.Address]bool{}
	for _, a := range removed {
		isRemoved[a] = true
	}
	for i, r := range l.Recipients {
		if !isRemoved[r.Address] {
			present[r.Address] = true
			places[i] = []uint32{uint32(len(to.Recipients))}
			to.Recipients = append(to.Recipients, r)
		}
	}
	to.Treatments = reindexTreatments(l.Treatments, places)
	for _, r := range added {
		if !present[r.Address] {
			present[r.Address] = true
			to.Recipients = append(to.Recipients, r)
		}
	}
	return to
}

// addRecipient adds a recipient unless its address is already present.
func (l *Letter) addRecipient(to mail.Recipient) {
	if !slices.ContainsFunc(l.Recipients, func(r mail.Recipient) bool { return r.Address == to.Address }) {
		l.Recipients = append(l.Recipients, to)
	}
}

// addRule adds a rule name to j.By unless it is empty or already there.
func (j *Judgement) addRule(rule string) {
	if rule != "" && !slices.Contains(j.By, rule) {
		j.By = append(j.By, rule)
	}
}

// reindexTreatments maps the recipient indexes in list through places, and drops treatments whose recipients
// are all gone.
func reindexTreatments(list []event.Treatment, places [][]uint32) []event.Treatment {
	var left []event.Treatment
	for _, t := range list {
		if len(t.Recipients) > 0 {
			var to []uint32
			for _, n := range t.Recipients {
				to = append(to, places[n]...)
			}
			t.Recipients = to
			if len(to) == 0 {
				continue
			}
		}
		left = append(left, t)
	}
	return left
}
