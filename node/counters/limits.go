package counters

import (
	"context"
	"time"

	"quorumta/config"
	"quorumta/node/compile"
	"quorumta/policy"
	"quorumta/smtp"
	"quorumta/smtp/rules"
)

// Bound adds the rate limits and greylisting of f to a policy. Connections are counted before the connect
// rules run, and recipients after they are accepted.
func Bound(p *smtp.Policy, f *config.File, by Shared) (err error) {
	stage, _ := p.Rcpt.(smtp.Rules)
	for i := range stage {
		if wait := time.Duration(f.Policy.RCPT[i].Greylist); wait > 0 {
			stage[i].Greylist = &rules.Greylist{For: wait, Memory: by}
		}
	}
	if len(f.Rates) == 0 {
		return nil
	}
	if p.Rates, err = compile.Rates(f, by, by.open); err != nil {
		return err
	}
	if p.Rates.HasLimit(rules.Connections) || p.Rates.HasLimit(rules.FailedLogins) {
		logins := map[string]bool{}
		for _, l := range f.Listeners {
			logins[l.Name] = len(l.Logins) > 0
		}
		p.Connect = connectionLimitStage{p.Connect, p.Rates, by, logins}
	}
	if p.Rates.HasLimit(rules.Recipients) {
		p.Rcpt = recipientLimitStage{p.Rcpt, p.Rates}
	}
	return nil
}

// connectionLimitStage rejects clients that exceed a connection or failed-login limit.
type connectionLimitStage struct {
	next  smtp.Stage // nil if there are no connect rules
	rates *rules.RateTable
	known Shared
	// logins marks the listeners that offer AUTH.
	logins map[string]bool
}

// Decide implements smtp.Stage.
func (c connectionLimitStage) Decide(ctx context.Context, m *smtp.StageInput) (d smtp.Decision, err error) {
	var notes []rules.LogEntry
	if c.logins[m.Facts.Listener] {
		d.Decision, _, notes, err = c.rates.Count(ctx, rules.FailedLogins, 0, m.Facts)
		if d.Do != "" && c.known.isKnownAddress(ctx, m.Facts.ClientIP) {
			d.Decision = policy.Decision{} // the client may be exempt, which Guard decides once it has the account
		}
	}
	if err == nil && d.Do == "" {
		var more []rules.LogEntry
		var entered rules.RateReceipt
		d.Decision, entered, more, err = c.rates.Count(ctx, rules.Connections, 1, m.Facts)
		m.OnDisconnect(func() { c.rates.Release(entered) })
		notes = append(notes, more...)
	}
	if err == nil && d.Do == "" && c.next != nil {
		d, err = c.next.Decide(ctx, m)
	}
	d.Notes = append(notes, d.Notes...)
	return d, err
}

// recipientLimitStage counts the recipients that next accepts against the rate limits.
type recipientLimitStage struct {
	next  smtp.Stage
	rates *rules.RateTable
}

// Decide implements smtp.Stage.
func (r recipientLimitStage) Decide(ctx context.Context, m *smtp.StageInput) (smtp.Decision, error) {
	d, err := r.next.Decide(ctx, m)
	if err != nil || d.Do != policy.Accept && d.Do != policy.Hold {
		return d, err
	}
	above, _, notes, err := r.rates.Count(ctx, rules.Recipients, 1, m.Facts)
	d.Notes = append(d.Notes, notes...)
	if above.Do != "" {
		d.Decision = above
	}
	return d, err
}
