package rules

import (
	"context"
	"slices"
	"time"

	"quorumta/internal/policy"
	"quorumta/mail"
	"quorumta/queue/event"
)

// Letter is a message on its way in, as rules of content see it.
type Letter struct {
	Recipients []mail.Recipient
	// Treatments are what was said of them, by their indexes.
	Treatments []event.Treatment
}

// Judgement is what rules of content have come to about a letter. The content has one reply,
// whoever is to get it: refused for one it is refused for all, so that nobody has to be told
// by a bounce.
type Judgement struct {
	// Decision refuses the letter; Discard where nobody is left to whom it goes. Else it has
	// no verdict, and Letter is who gets it.
	policy.Decision
	Letter Letter
	// By are the rules that have decided, or changed who gets it.
	By []string
	// Gone are those that get nothing, which their sender is not told.
	Gone []Gone
	// Archives get a journal report on the letter; one may stand here several times.
	Archives []mail.Address
	// Delay and Notes are as those of an Outcome.
	Delay time.Duration
	Notes []Note
}

// Gone is a recipient that gets nothing, and the rule that says so.
type Gone struct {
	Rcpt mail.Address
	Rule string
}

// Judge goes through rules for each recipient of a letter alone, with the variables that were
// set for it. It leaves the letter and the facts as they are. told is as for Decide.
//
// An error means that nobody can tell about some recipient, and that none refuses the letter
// for good; or that ctx has ended.
func Judge(ctx context.Context, rules []Rule, f *policy.Facts, l Letter, told func(Step)) (Judgement, error) {
	d := &round{rules: rules, told: told}
	if len(l.Recipients) > 1 {
		d.known = make([]map[string]*answer, len(rules))
	}
	var j Judgement
	var unknown error
	outcomes := make([]Outcome, len(l.Recipients))
	for i := range l.Recipients {
		if ctx.Err() != nil {
			return j, context.Cause(ctx)
		}
		one := *f
		one.Rcpt, one.Vars = l.Recipients[i].Address, l.Vars(uint32(i), f.Vars)
		o, err := d.decide(&one)
		if o.Do == "" && o.IfTaken.Do != "" {
			o.Decision = o.IfTaken // nothing refuses it
		}
		outcomes[i] = o
		j.Delay, j.Notes = max(j.Delay, o.Delay), append(j.Notes, o.Notes...)
		switch {
		case err != nil && unknown == nil:
			unknown = err
		case o.Do == policy.Reject:
			j.Decision = o.Decision
			return j, nil // whatever is said of the others
		case o.Do == policy.Defer && j.Do == "":
			j.Decision = o.Decision
		}
	}
	if unknown != nil || j.Do != "" {
		return j, unknown
	}
	j.deliver(l, outcomes)
	return j, nil
}

// Vars are the variables of a recipient: those that all mail of the connection has, and what
// was set for it.
func (l *Letter) Vars(n uint32, all mail.Vars) mail.Vars {
	for i := range l.Treatments {
		if t := &l.Treatments[i]; t.Of(n) {
			all = all.And(t.Handling.Vars)
		}
	}
	return all
}

// deliver makes the letter that goes on: without those who get nothing, and with those who
// come in the place of others, or beside them.
func (j *Judgement) deliver(l Letter, outcomes []Outcome) {
	places := make([][]uint32, len(outcomes)) // where each recipient is in the new letter
	var copies []mail.Address
	for i := range outcomes {
		o, r := &outcomes[i], l.Recipients[i]
		to := []mail.Address{r.Address}
		for _, said := range o.Said {
			copies, j.Archives = append(copies, said.Copies...), append(j.Archives, said.Archives...)
			if len(said.To) > 0 {
				to = said.To // the last one counts
			}
			if len(said.To)+len(said.Copies)+len(said.Archives) > 0 {
				j.by(said.Rule)
			}
		}
		j.by(o.Rule)
		if o.Do == policy.Discard {
			j.Gone = append(j.Gone, Gone{r.Address, o.Rule})
			continue
		}
		for _, a := range to {
			places[i] = append(places[i], uint32(len(j.Letter.Recipients)))
			j.Letter.Recipients = append(j.Letter.Recipients, r.Instead(a))
		}
	}
	treated := Treated{List: moved(l.Treatments, places)}
	for i := range outcomes {
		for _, n := range places[i] {
			treated.Add(n, &outcomes[i])
		}
	}
	j.Letter.Treatments = treated.List
	for _, a := range copies {
		// Whether an archive has its copy is no matter of the sender's.
		j.Letter.add(mail.Recipient{Address: a, Notify: mail.NotifyNever})
	}
	if len(j.Letter.Recipients) == 0 && len(j.Gone) > 0 {
		j.Decision = policy.Decision{Do: policy.Discard, Rule: j.Gone[0].Rule}
	}
}

// Led is the letter as it goes where rules have sent it before its content was here. said has
// what they have said, by recipients.
func (l Letter) Led(said [][]Said) Letter {
	var j Judgement
	outcomes := make([]Outcome, len(said))
	for i, list := range said {
		for _, x := range list { // how it is handled is among the treatments
			outcomes[i].Said = append(outcomes[i].Said, Said{Rule: x.Rule, To: x.To, Copies: x.Copies})
		}
	}
	j.deliver(l, outcomes)
	return j.Letter
}

// Changed is the letter without some who would get it, and with others.
func (l Letter) Changed(without []mail.Address, with []mail.Recipient) Letter {
	places := make([][]uint32, len(l.Recipients))
	var to Letter
	gone, there := map[mail.Address]bool{}, map[mail.Address]bool{}
	for _, a := range without {
		gone[a] = true
	}
	for i, r := range l.Recipients {
		if !gone[r.Address] {
			there[r.Address] = true
			places[i] = []uint32{uint32(len(to.Recipients))}
			to.Recipients = append(to.Recipients, r)
		}
	}
	to.Treatments = moved(l.Treatments, places)
	for _, r := range with {
		if !there[r.Address] {
			there[r.Address] = true
			to.Recipients = append(to.Recipients, r)
		}
	}
	return to
}

// add has one more get the letter, who may get it already.
func (l *Letter) add(to mail.Recipient) {
	if !slices.ContainsFunc(l.Recipients, func(r mail.Recipient) bool { return r.Address == to.Address }) {
		l.Recipients = append(l.Recipients, to)
	}
}

// by notes a rule, once.
func (j *Judgement) by(rule string) {
	if rule != "" && !slices.Contains(j.By, rule) {
		j.By = append(j.By, rule)
	}
}

// moved are treatments of recipients that have other places. What is said of nobody any more
// is left out.
func moved(list []event.Treatment, places [][]uint32) []event.Treatment {
	var left []event.Treatment
	for _, t := range list {
		if len(t.Recipients) > 0 {
			var to []uint32
			for _, n := range t.Recipients {
				to = append(to, places[n]...)
			}
			if t.Recipients = to; len(to) == 0 {
				continue
			}
		}
		left = append(left, t)
	}
	return left
}
