package node

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"go.opentelemetry.io/otel/metric"
	"go.opentelemetry.io/otel/metric/noop"

	"quorumta/admin/api"
	"quorumta/admin/rejectlog"
	"quorumta/config"
	"quorumta/node/counters"
	"quorumta/node/rollout"
	"quorumta/policy/lookup"
	"quorumta/queue"
	"quorumta/toolchain/compile"
	"quorumta/toolchain/inbound"
	"quorumta/toolchain/preview"
)

// Before a push that needs confirmation, the mail of the last previewWindow is replayed for at most
// previewTimeLimit.
const (
	previewWindow    = time.Hour
	previewTimeLimit = 3 * time.Second
)

// previewer replays past mail through other configurations.
type previewer struct {
	pushes     *pushState
	queue      *queue.Queue
	rejections *rejectlog.Log
	retention  *retentionLimits
	listeners  *atomic.Pointer[listenerSet]
	// previewMu is held during an operator's impact preview.
	previewMu sync.Mutex
	// summaryMu is held during the brief preview of a change, and summaryProgress is set meanwhile.
	summaryMu       sync.Mutex
	summaryProgress atomic.Pointer[api.PreviewPart]
}

// previewImpact replays recorded mail through the current and a proposed configuration. Only one such request
// runs at a time.
func (n *previewer) previewImpact(ctx context.Context, q api.PreviewRequest, emit func(*api.PreviewPart) error) (*api.Preview, error) {
	if !n.previewMu.TryLock() {
		return nil, errors.New("this node is already running an impact preview; wait for it to finish or use another node")
	}
	defer n.previewMu.Unlock()
	o := preview.Options{Since: q.Since.Time, Until: n.queue.Now(), OnProgress: emit, Details: q.Details}
	if q.Until != nil && q.Until.Before(o.Until) {
		o.Until = q.Until.Time
	}
	result, err := n.runPreview(ctx, []byte(q.Text), o)
	if err != nil {
		return nil, err
	}
	result.Questions = preview.Summarize(result.Preview, nil).Questions()
	return result.Preview, nil
}

// previewBeforePush runs a short impact preview of a configuration that is about to be pushed.
func (n *previewer) previewBeforePush(ctx context.Context, text []byte) (f *api.Preview, newlyRejected float64, err error) {
	now := n.queue.Now()
	result, err := n.runPreview(ctx, text, preview.Options{
		Since: now.Add(-previewWindow), Until: now, MaxDuration: previewTimeLimit, OnProgress: func(*api.PreviewPart) error { return nil },
	})
	if err != nil {
		return nil, 0, err
	}
	return result.Preview, result.NewlyRejected, nil
}

// runPreview compares the results of the running configuration and the one with text as its shared part.
func (n *previewer) runPreview(ctx context.Context, text []byte, o preview.Options) (*preview.Result, error) {
	diff, omitted, err := n.pushes.Describe(text)
	if err != nil {
		return nil, err
	}
	o.Current, o.Proposed, o.Changes, err = n.compileForReplay(text)
	if err != nil {
		return nil, err
	}
	defer o.Current.Close()
	defer o.Proposed.Close()
	o.Queue = n.queue
	o.Rejections = n.rejections
	o.Earlier = n.earlierConfigs(n.pushes.LocalStatus().Digest, nil)
	f, err := preview.Replay(ctx, o)
	if err != nil {
		return nil, err
	}
	f.Diff = diff
	f.Notes = slices.Concat(f.Notes, omitted, n.previewCaveats(o.Current.File, o.Changes, o.Since))
	return f, nil
}

// compileForReplay compiles the running configuration and the one with text as its shared part. The caller must
// close both.
func (n *previewer) compileForReplay(text []byte) (running, other *preview.Configuration, changes preview.Changes, err error) {
	c, err := n.pushes.Compare(text)
	if err != nil {
		return nil, nil, nil, err
	}
	running, err = n.newPreviewConfig(c.Running)
	if err != nil {
		return nil, nil, nil, fmt.Errorf("cannot load this node's current configuration: %w", err)
	}
	other, err = n.newPreviewConfig(c.Other)
	if err != nil {
		running.Close()
		return nil, nil, nil, err
	}
	return running, other, c.Changes, nil
}

// newAttribution returns an Attribution, which tells whether the running configuration has caused a failure by replaying
// the mail with lastGood. The running configuration is on trial, which means that its push is not yet confirmed.
func (n *previewer) newAttribution(lastGood []byte) (rollout.Attribution, error) {
	running, other, changes, err := n.compileForReplay(lastGood)
	if err != nil {
		return nil, err
	}
	a, err := preview.NewAttribution(running, other, changes, n.queue)
	if err != nil {
		running.Close()
		other.Close()
		return nil, err
	}
	if all := n.pushes.List(); len(all) > 0 {
		a.PushedAt = all[len(all)-1].At.Add(time.Second) // the time is truncated to seconds
	}
	return a, nil
}

// earlierConfigs returns the retained configurations that differ from the one with the digest running, with the
// periods in which they were in effect. They share the budget, which may be nil.
func (n *previewer) earlierConfigs(running string, budget *lookup.Budget) (all []preview.EarlierConfig) {
	var previous api.StoredConfiguration // the zero value stands for the file that the first push replaced
	// The extra entry ends the period of the newest configuration.
	for _, next := range append(n.pushes.List(), api.StoredConfiguration{At: api.Time{Time: n.queue.Now()}}) {
		if previous.Number == 0 && next.By == api.BaselineAuthor { // it was in effect before it was stored
			previous = api.StoredConfiguration{Number: next.Number, Digest: next.Digest}
			continue
		}
		// Both numbers are 0 only if nothing has ever been pushed.
		if number := previous.Number; previous.Digest != running && number+next.Number > 0 {
			rolledBack := strings.HasSuffix(next.By, api.RollbackAuthor("", number))
			all = append(all, preview.EarlierConfig{
				From: previous.At.Time, Until: next.At.Time, RolledBack: rolledBack, Open: func(ctx context.Context) (*preview.Configuration, error) {
					f, err := n.pushes.LoadEarlier(ctx, number)
					if err != nil {
						return nil, err
					}
					return n.newLimitedPreviewConfig(f, budget)
				},
			})
		}
		previous = next
	}
	return all
}

// previewCaveats returns notes about the mail that an impact preview does not cover.
func (n *previewer) previewCaveats(current *config.File, changes preview.Changes, since time.Time) (caveats []string) {
	isRateLimit := func(s compile.Setting) bool {
		return s.Section() == "rates" || s.Key == "applications.messages" || s.Key == "applications.recipients"
	}
	if slices.ContainsFunc(changes, isRateLimit) {
		caveats = append(caveats, "Rate limit counters start at zero in the preview.")
	}
	if compile.MayDiscard(current) {
		caveats = append(caveats, "Messages that policy rules discarded for all recipients cannot be replayed and are not included.")
	}
	if historyStart := n.queue.HistoryStart(); since.Before(historyStart) {
		caveats = append(caveats, "The message history is complete only from "+historyStart.UTC().Format(time.RFC3339)+" onward.")
	}
	if retention, _ := n.retention.rejectionRetention(); n.queue.Now().Sub(since) > retention {
		caveats = append(caveats, "Records of rejected mail do not cover the whole period (see keep.refused).")
	}
	if n.pushes.LocalStatus().ReloadPending {
		caveats = append(caveats, "This node's configuration file has changed since it was last loaded. The preview compares with the running configuration.")
	}
	return caveats
}

// newPreviewConfig compiles f for a replay, with its own lookup tables. The caller must close the result.
func (n *previewer) newPreviewConfig(f *config.File) (*preview.Configuration, error) {
	return n.newLimitedPreviewConfig(f, nil)
}

// newLimitedPreviewConfig is like newPreviewConfig, with a budget for SQL and LDAP queries, which may be nil.
func (n *previewer) newLimitedPreviewConfig(f *config.File, budget *lookup.Budget) (*preview.Configuration, error) {
	f.Env().BindHostnames(newHostnameSet(n.queue))
	directories, err := compile.NewTableCache(noop.Meter{})
	if err != nil {
		return nil, err
	}
	directories.Budget = budget
	m := &ruleBuilder{tables: directories}
	env := buildEnv{log: slog.New(slog.DiscardHandler), meter: func(string) metric.Meter { return noop.Meter{} }}
	built, err := m.build(f, env)
	if m.resolver != nil {
		m.resolver.Close() // a replay makes no DNS queries
	}
	if err != nil {
		return nil, err
	}
	built.logins.ActivateTemporarily()
	return &preview.Configuration{
		File: f, Listeners: n.listeners.Load().ListenerSet, Tables: built.tables.Tables, Budget: budget, Logins: m.logins, Outgoing: built.Outgoing,
		Close: built.discard,
		NewCounters: func(now func() time.Time) (*inbound.Counters, error) {
			standalone, err := counters.NewStandalone(now)
			return standalone.ForInbound(), err
		},
	}, nil
}
