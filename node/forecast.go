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
	"quorumta/mail"
	"quorumta/node/applications"
	"quorumta/node/counting"
	"quorumta/node/forecast"
	"quorumta/node/rules"
	"quorumta/smtp"
)

// previewedKeys are the configuration keys whose changes an impact preview covers.
var previewedKeys = []string{"nets", "lists", "limits", "filters", "policy", "rates", "priorities", "lookups", "logins", "routers", "rewrites", "srs", "batv", "postmaster"}

// Before a push that needs confirmation, the mail of the last previewWindow is replayed for at most
// previewTimeLimit.
const (
	previewWindow    = time.Hour
	previewTimeLimit = 3 * time.Second
)

// previewImpact replays recorded mail through the current and a proposed configuration. Only one such request
// runs at a time.
func (n *node) previewImpact(ctx context.Context, q api.ForecastRequest, tell func(*api.ForecastPart) error) (*api.Forecast, error) {
	if !n.pushes.forecasting.TryLock() {
		return nil, errors.New("this node is already running an impact preview; wait for it to finish or use another node")
	}
	defer n.pushes.forecasting.Unlock()
	o := forecast.Options{Since: q.Since.Time, Until: n.queue.Time(), Tell: tell, Details: q.Details}
	if q.Until != nil && q.Until.Before(o.Until) {
		o.Until = q.Until.Time
	}
	return n.runPreview(ctx, []byte(q.Text), o)
}

// previewBeforePush runs a short impact preview of a configuration that is about to be pushed.
func (n *node) previewBeforePush(ctx context.Context, text []byte) (*api.Forecast, error) {
	now := n.queue.Time()
	return n.runPreview(ctx, text, forecast.Options{Since: now.Add(-previewWindow), Until: now, Most: previewTimeLimit, Tell: func(*api.ForecastPart) error { return nil }})
}

// runPreview loads the current configuration and the one with text as its shared part, and compares their
// results.
func (n *node) runPreview(ctx context.Context, text []byte, o forecast.Options) (*api.Forecast, error) {
	today, tomorrow, diff, err := n.pushes.Beside(text)
	if err != nil {
		return nil, err
	}
	var done [2]func()
	if o.Today, done[0], err = n.newPreviewConfig(today); err != nil {
		return nil, fmt.Errorf("cannot load this node's current configuration: %w", err)
	}
	defer done[0]()
	if o.Tomorrow, done[1], err = n.newPreviewConfig(tomorrow); err != nil {
		return nil, err
	}
	defer done[1]()
	o.Queue, o.Refusals = n.queue, n.records.Refusals
	f, err := forecast.Run(ctx, o)
	if err != nil {
		return nil, err
	}
	f.Diff, f.Notes = diff, append(f.Notes, n.previewCaveats(today, tomorrow, o.Since)...)
	return f, nil
}

// previewCaveats returns notes about what an impact preview does not cover.
func (n *node) previewCaveats(today, tomorrow *config.File, since time.Time) (notes []string) {
	all := changedKeys(today, tomorrow)
	if keys := slices.DeleteFunc(slices.Clone(all), func(key string) bool { return slices.Contains(previewedKeys, key) }); len(keys) > 0 {
		notes = append(notes, "The preview does not cover changes to these keys: "+strings.Join(keys, ", ")+".")
	}
	if slices.Contains(all, "rates") || slices.Contains(all, "limits") {
		notes = append(notes, "Rate limit counters start at zero in the preview. Limits on connections, failed logins and delivery failures are not simulated.")
	}
	if rules.Discards(today) {
		notes = append(notes, "Messages that policy rules discarded for all recipients were not recorded and are not included.")
	}
	if begins := n.queue.HistoryBegins(); since.Before(begins) {
		notes = append(notes, "The message history is complete only from "+begins.UTC().Format(time.RFC3339)+" onward.")
	}
	if kept := time.Duration(n.file.Keep.Refused); n.queue.Time().Sub(since) > kept {
		notes = append(notes, "Records of rejected mail do not cover the whole period (see keep.refused).")
	}
	if today.Digest() != n.pushes.Own().Digest {
		notes = append(notes, "This node's configuration file has changed since it was last loaded. The preview uses the file on disk.")
	}
	return notes
}

// newPreviewConfig compiles f for a replay, with its own lookup tables. done closes them.
func (n *node) newPreviewConfig(f *config.File) (c *forecast.Configuration, done func(), err error) {
	m := &ruleBuilder{}
	around := buildEnv{log: slog.New(slog.DiscardHandler), meter: func(string) metric.Meter { return noop.Meter{} }}
	made, err := m.build(f, around)
	if m.resolver != nil {
		m.resolver.Close() // a replay makes no DNS queries
	}
	if err != nil {
		return nil, nil, err
	}
	done = made.discard
	p, err := compilePolicy(f)
	if err == nil {
		p.Looks.Filters, err = rules.Filters(f, around.log)
	}
	if err != nil {
		done()
		return nil, nil, err
	}
	made.logins.Lend()
	p.Logins = m.logins
	o := smtp.Options{Hostname: f.Hostname, Limits: smtpLimits(f), Policy: p, Postmaster: mail.Address(f.Postmaster), Listeners: applications.Listener(f)}
	for _, l := range slices.Concat(f.Listeners, n.localListeners) {
		o.Listeners = append(o.Listeners, toSMTPListener(f, &l))
	}
	c = &forecast.Configuration{File: f, SMTP: o, Tables: made.opened.Tables, Sources: func(routers *route.Table) policy.Sources {
		return newPolicySources(m.resolver, p.Rewrites, func() *route.Table { return routers }, &callouts{}, around.log)
	}}
	c.Bound = func(p *smtp.Policy, now func() time.Time) error {
		counters, err := counting.AloneAt(now)
		if err == nil {
			err = counting.Bound(p, f, counters)
		}
		p.Rcpt = n.acceptLocalPrograms(p.Rcpt)
		return err
	}
	return c, done, nil
}
