package node

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"time"

	"go.opentelemetry.io/otel/metric"
	"go.opentelemetry.io/otel/metric/noop"

	"quorumta/delivery/route"
	"quorumta/internal/admin/api"
	"quorumta/internal/config"
	"quorumta/internal/policy"
	"quorumta/internal/policy/lookup"
	"quorumta/mail"
	"quorumta/node/applications"
	"quorumta/node/counting"
	"quorumta/node/forecast"
	"quorumta/node/internal/hostnames"
	"quorumta/node/rollout"
	"quorumta/node/rules"
	"quorumta/smtp"
)

// Before a push that needs confirmation, the mail of the last previewWindow is replayed for at most
// previewTimeLimit.
const (
	previewWindow    = time.Hour
	previewTimeLimit = 3 * time.Second
)

// previewImpact replays recorded mail through the current and a proposed configuration. Only one such request
// runs at a time.
func (n *node) previewImpact(ctx context.Context, q api.ForecastRequest, emit func(*api.ForecastPart) error) (*api.Forecast, error) {
	if !n.pushes.previewing.TryLock() {
		return nil, errors.New("this node is already running an impact preview; wait for it to finish or use another node")
	}
	defer n.pushes.previewing.Unlock()
	o := forecast.Options{Since: q.Since.Time, Until: n.queue.Time(), Tell: emit, Details: q.Details}
	if q.Until != nil && q.Until.Before(o.Until) {
		o.Until = q.Until.Time
	}
	result, err := n.runPreview(ctx, []byte(q.Text), o)
	if err != nil {
		return nil, err
	}
	return result.Forecast, nil
}

// previewBeforePush runs a short impact preview of a configuration that is about to be pushed.
func (n *node) previewBeforePush(ctx context.Context, text []byte) (f *api.Forecast, newlyRejected float64, err error) {
	now := n.queue.Time()
	result, err := n.runPreview(ctx, text, forecast.Options{Since: now.Add(-previewWindow), Until: now, Most: previewTimeLimit, Tell: func(*api.ForecastPart) error { return nil }})
	if err != nil {
		return nil, 0, err
	}
	return result.Forecast, result.NewlyRejected, nil
}

// runPreview compares the results of the running configuration and the one with text as its shared part.
func (n *node) runPreview(ctx context.Context, text []byte, o forecast.Options) (*forecast.Result, error) {
	diff, omitted, err := n.pushes.Describe(text)
	if err != nil {
		return nil, err
	}
	if o.Today, o.Tomorrow, o.Changes, err = n.compileForReplay(text); err != nil {
		return nil, err
	}
	defer o.Today.Close()
	defer o.Tomorrow.Close()
	o.Queue, o.Refusals, o.Earlier = n.queue, n.records.Rejections, n.earlierConfigs(n.pushes.Own().Digest, nil)
	f, err := forecast.Replay(ctx, o)
	if err != nil {
		return nil, err
	}
	f.Diff, f.Notes = diff, slices.Concat(f.Notes, omitted, n.previewCaveats(o.Today.File, o.Changes, o.Since))
	return f, nil
}

// compileForReplay compiles the running configuration and the one with text as its shared part. The caller must
// close both.
func (n *node) compileForReplay(text []byte) (running, other *forecast.Configuration, changes forecast.Changes, err error) {
	c, err := n.pushes.Compare(text)
	if err != nil {
		return nil, nil, nil, err
	}
	if running, err = n.newPreviewConfig(c.Running); err != nil {
		return nil, nil, nil, fmt.Errorf("cannot load this node's current configuration: %w", err)
	}
	if other, err = n.newPreviewConfig(c.Other); err != nil {
		running.Close()
		return nil, nil, nil, err
	}
	return running, other, c.Changes, nil
}

// newAttribution returns the Attribution for the running configuration, which is on trial.
func (n *node) newAttribution(lastGood []byte) (rollout.Attribution, error) {
	running, other, changes, err := n.compileForReplay(lastGood)
	if err != nil {
		return nil, err
	}
	a, err := forecast.NewAttribution(running, other, changes, n.queue)
	if err != nil {
		running.Close()
		other.Close()
		return nil, err
	}
	if all := n.pushes.List(); len(all) > 0 {
		a.Pushed = all[len(all)-1].At.Add(time.Second) // the time is truncated to seconds
	}
	return a, nil
}

// earlierConfigs returns the retained configurations that differ from the one with the digest running, with the
// periods in which they were in effect. They share the budget, which may be nil.
func (n *node) earlierConfigs(running string, budget *lookup.Budget) (all []forecast.Earlier) {
	var previous api.Pushed // the zero value stands for the file that the first push replaced
	for _, next := range append(n.pushes.List(), api.Pushed{At: api.Time{Time: n.queue.Time()}}) {
		if previous.Number == 0 && next.By == api.BaselineAuthor { // it was in effect before it was stored
			previous = api.Pushed{Number: next.Number, Digest: next.Digest}
			continue
		}
		if number := previous.Number; previous.Digest != running && number+next.Number > 0 {
			rolledBack := strings.HasSuffix(next.By, api.RollbackAuthor("", number))
			all = append(all, forecast.Earlier{From: previous.At.Time, Until: next.At.Time, RolledBack: rolledBack, Open: func(ctx context.Context) (*forecast.Configuration, error) {
				f, err := n.pushes.LoadEarlier(ctx, number)
				if err != nil {
					return nil, err
				}
				return n.newLimitedPreviewConfig(f, budget)
			}})
		}
		previous = next
	}
	return all
}

// previewCaveats returns notes about the mail that an impact preview does not cover.
func (n *node) previewCaveats(current *config.File, changes forecast.Changes, since time.Time) (caveats []string) {
	if slices.ContainsFunc(changes, func(s rules.Setting) bool { return s.Section() == "rates" }) {
		caveats = append(caveats, "Rate limit counters start at zero in the preview.")
	}
	if rules.Discards(current) {
		caveats = append(caveats, "Messages that policy rules discarded for all recipients cannot be replayed and are not included.")
	}
	if begins := n.queue.HistoryBegins(); since.Before(begins) {
		caveats = append(caveats, "The message history is complete only from "+begins.UTC().Format(time.RFC3339)+" onward.")
	}
	if retention, _ := n.rejectionRetention(); n.queue.Time().Sub(since) > retention {
		caveats = append(caveats, "Records of rejected mail do not cover the whole period (see keep.refused).")
	}
	if n.pushes.Own().ReloadPending {
		caveats = append(caveats, "This node's configuration file has changed since it was last loaded. The preview compares with the running configuration.")
	}
	return caveats
}

// newPreviewConfig compiles f for a replay, with its own lookup tables. The caller must close the result.
func (n *node) newPreviewConfig(f *config.File) (*forecast.Configuration, error) {
	return n.newLimitedPreviewConfig(f, nil)
}

// newLimitedPreviewConfig is like newPreviewConfig, with a budget for SQL and LDAP queries, which may be nil.
func (n *node) newLimitedPreviewConfig(f *config.File, budget *lookup.Budget) (*forecast.Configuration, error) {
	f.Env().BindHostnames(hostnames.New(n.queue))
	directories, err := rules.NewDirectories(noop.Meter{})
	if err != nil {
		return nil, err
	}
	directories.Budget = budget
	m := &ruleBuilder{directories: directories}
	env := buildEnv{log: slog.New(slog.DiscardHandler), meter: func(string) metric.Meter { return noop.Meter{} }}
	built, err := m.build(f, env)
	if m.resolver != nil {
		m.resolver.Close() // a replay makes no DNS queries
	}
	if err != nil {
		return nil, err
	}
	p, err := compilePolicy(f)
	if err == nil {
		p.Looks.Filters, err = rules.Filters(f, env.log)
	}
	if err != nil {
		built.discard()
		return nil, err
	}
	built.logins.ActivateTemporarily()
	p.Logins = m.logins
	o := smtp.Options{Hostname: f.Hostname, Limits: smtpLimits(f), Policy: p, Postmaster: mail.Address(f.Postmaster), Listeners: applications.Listener(f)}
	listeners := n.listeners.Load()
	for _, l := range listeners.all() {
		o.Listeners = append(o.Listeners, toSMTPListener(f, &l))
	}
	c := &forecast.Configuration{File: f, SMTP: o, Tables: built.opened.Tables, Logins: m.logins.Logins, Outgoing: built.Outgoing, Close: built.discard}
	c.Budget = budget
	c.Sources = func(routers *route.Table) policy.Sources {
		return newPolicySources(m.resolver, p.Rewrites, func() *route.Table { return routers }, &callouts{}, env.log)
	}
	c.Bound = func(p *smtp.Policy, now func() time.Time) error {
		counters, err := counting.Alone(now)
		if err == nil {
			err = counting.Bound(p, f, counters)
		}
		p.Rcpt = listeners.acceptLocalPrograms(p.Rcpt)
		return err
	}
	return c, nil
}
