package inbound

import (
	"context"
	"net/netip"
	"slices"
	"time"

	"quorumta/config"
	"quorumta/policy"
	"quorumta/policy/applications"
	"quorumta/smtp"
	"quorumta/smtp/rules"
	"quorumta/toolchain/compile"
)

// Counters holds the state of rate limits and greylisting.
type Counters struct {
	Rates       rules.RateCounters
	Connections *rules.ConnectionCounter
	// Greylist returns the store for the named rule.
	Greylist func(rule string) rules.GreylistStore
	// IsKnownAddress, if not nil, reports whether any account has logged in from an address.
	IsKnownAddress func(context.Context, netip.Addr) bool
	// SkipsConnection, if not nil, reports whether the current connection is exempt from the limits.
	SkipsConnection func() bool
}

// addLimits adds the rate limits and greylisting of f to a policy. Connections are counted before the connect
// rules run, and recipients after they are accepted.
func (c *Counters) addLimits(p *smtp.Policy, f *config.File) (err error) {
	stage, _ := p.Rcpt.(smtp.Rules)
	for i := range stage {
		if wait := time.Duration(f.Policy.RCPT[i].Greylist); wait > 0 {
			stage[i].Greylist = &rules.Greylist{Delay: wait, Store: c.Greylist(stage[i].Name)}
		}
	}
	if len(f.Rates) == 0 && !slices.ContainsFunc(f.ApplicationSet().Entries(), (*applications.Entry).HasRateLimit) {
		return nil
	}
	p.Rates, err = compile.Rates(f, c.Rates, c.Connections)
	if err != nil {
		return err
	}
	if p.Rates.HasLimit(rules.Connections) || p.Rates.HasLimit(rules.FailedLogins) {
		logins := map[string]bool{}
		for _, l := range f.Listeners {
			logins[l.Name] = len(l.Logins) > 0
		}
		p.Connect = connectionLimitStage{p.Connect, p.Rates, c, logins}
	}
	if p.Rates.HasLimit(rules.Recipients) {
		p.Rcpt = recipientLimitStage{p.Rcpt, p.Rates}
	}
	return nil
}

// connectionLimitStage rejects clients that exceed a connection or failed-login limit.
type connectionLimitStage struct {
	next     smtp.Stage // nil if there are no connect rules
	rates    *rules.RateTable
	counters *Counters
	// offersAuth marks the listeners that offer AUTH.
	offersAuth map[string]bool
}

// Decide implements smtp.Stage. It applies the rate limits for failed logins and for connections, and then the next
// stage. The connection counts until the client disconnects.
func (c connectionLimitStage) Decide(ctx context.Context, m *smtp.StageInput) (d smtp.Decision, err error) {
	var logEntries []rules.LogEntry
	counts := c.counters.SkipsConnection == nil || !c.counters.SkipsConnection()
	if counts && c.offersAuth[m.Input.Listener] {
		d.Decision, _, logEntries, err = c.rates.Count(ctx, rules.FailedLogins, 0, m.Input)
		if d.Verdict != "" && c.counters.IsKnownAddress != nil && c.counters.IsKnownAddress(ctx, m.Input.ClientIP) {
			d.Decision = policy.Decision{} // the client may be exempt, which LoginGuard decides once it has the account
		}
	}
	if counts && err == nil && d.Verdict == "" {
		var connectionEntries []rules.LogEntry
		var receipt rules.RateReceipt
		d.Decision, receipt, connectionEntries, err = c.rates.Count(ctx, rules.Connections, 1, m.Input)
		m.OnDisconnect(func() { c.rates.Release(receipt) })
		logEntries = append(logEntries, connectionEntries...)
	}
	if err == nil && d.Verdict == "" && c.next != nil {
		d, err = c.next.Decide(ctx, m)
	}
	d.LogEntries = append(logEntries, d.LogEntries...)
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
	if err != nil || (d.Verdict != policy.Accept && d.Verdict != policy.Hold) {
		return d, err
	}
	overLimit, receipt, logEntries, err := r.rates.Count(ctx, rules.Recipients, 1, m.Input)
	d.RateReceipt = receipt
	d.LogEntries = append(d.LogEntries, logEntries...)
	if overLimit.Verdict != "" {
		d.Decision = overLimit
	}
	return d, err
}
