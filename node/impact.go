package node

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"quorumta/admin/api"
	"quorumta/internal/errutil"
	"quorumta/internal/timeutil"
	"quorumta/node/rollout"
	"quorumta/policy/lookup"
	"quorumta/toolchain/compile"
	"quorumta/toolchain/preview"
)

const (
	// impactMessages is how many messages, and how many rejections, "quorumta apply" replays.
	impactMessages = 1000
	// impactQueries limits the SQL and LDAP queries of each configuration in that replay.
	impactQueries = 20
	// summaryPollInterval is how often that replay checks whether another one has ended.
	summaryPollInterval = 50 * time.Millisecond
)

// summarizeImpact replays the latest mail through a configuration that is about to be applied.
func (n *previewer) summarizeImpact(ctx context.Context, q api.ImpactRequest) (*api.ImpactResponse, error) {
	deadline := time.Now().Add(time.Duration(q.TimeLimitMS) * time.Millisecond)
	p, err := n.pushes.Propose(ctx, []byte(q.Text))
	if err != nil {
		return nil, err
	}
	isUnchanged := p.SameSettings && len(p.Local) == 0
	if isUnchanged && p.Version != 0 {
		return &api.ImpactResponse{}, nil
	}
	var gaps []string
	if differing := n.pushes.DifferingNodes(ctx, p, min(time.Until(deadline)/8, time.Second)); len(differing) > 0 {
		gaps = []string{"other settings are in effect on " + strings.Join(differing, ", ") + ", so the effect there is unknown"}
		if p.SameSettings && p.Version == 0 {
			return nil, errors.New("these settings have already been loaded, and the previous ones are not stored")
		}
	}
	if isUnchanged {
		return &api.ImpactResponse{}, nil
	}
	summary, err := n.replayLatest(ctx, p, deadline, gaps)
	if p.SameSettings && err != nil { // a change of tables or of the node's own settings needs no consent
		summary = api.UnknownImpact(err, false)
	} else if err != nil {
		return nil, err
	}
	if p.SameSettings {
		summary.Losses = nil
		summary.RejectedApplications = nil
		summary.Unfinished = false
	}
	return &api.ImpactResponse{Impact: summary, Version: p.Version}, nil
}

// replayLatest returns the effects of p on as much of the latest mail as it can replay before the deadline. gaps
// is as for preview.Summarize.
func (n *previewer) replayLatest(ctx context.Context, p *rollout.Proposal, deadline time.Time, gaps []string) (*api.Impact, error) {
	for !n.summaryMu.TryLock() {
		if time.Now().After(deadline) || !timeutil.Sleep(ctx, summaryPollInterval) {
			return nil, fmt.Errorf("%w while the node was previewing another change", api.ErrImpactTimeout)
		}
	}
	defer n.summaryMu.Unlock()
	n.summaryProgress.Store(&api.PreviewPart{})
	defer n.summaryProgress.Store(nil)
	o := preview.Options{
		Queue: n.queue, Rejections: n.rejections, Since: n.queue.HistoryStart(), Until: n.queue.Now(),
		Deadline: deadline, MaxRejections: impactMessages,
		OnProgress: func(part *api.PreviewPart) error {
			n.summaryProgress.Store(part)
			return nil
		},
	}
	comparison, err := n.pushes.CompareProposal(p)
	if err != nil {
		return nil, err
	}
	ids, err := n.queue.NewestIDs(ctx, o.Until, impactMessages)
	if err != nil {
		return nil, errutil.Mark(fmt.Errorf("cannot find the latest messages: %w", err), api.ErrImpactTimeout)
	}
	latest := &latestHistory{Queue: n.queue}
	// Start the replay at the oldest of these messages.
	if len(ids) > 0 && (len(ids) == impactMessages || ids[0].Time().Before(o.Since)) {
		o.Since = ids[0].Time()
		latest.first = ids[0]
		o.Queue = latest
	}
	if len(ids) == impactMessages && !p.SameSettings {
		complete, err := latest.sampleApplications(ctx, comparison.Running.Applications, deadline)
		if err != nil {
			return nil, errutil.Mark(fmt.Errorf("cannot find the latest messages of each application: %w", err), api.ErrImpactTimeout)
		}
		if !complete {
			gaps = append(gaps, "the earlier mail of some applications was not searched, so the effect on it is unknown")
		}
	}
	o.Changes = slices.Concat(comparison.Changes, p.Local)
	o.Current, err = n.newLimitedPreviewConfig(comparison.Running, lookup.NewBudget(impactQueries))
	if err != nil {
		return nil, fmt.Errorf("cannot load the current configuration: %w", err)
	}
	defer o.Current.Close()
	if time.Now().After(deadline) {
		return nil, api.ErrImpactTimeout
	}
	o.Proposed, err = n.newLimitedPreviewConfig(comparison.Other, lookup.NewBudget(impactQueries))
	if err != nil {
		return nil, err
	}
	defer o.Proposed.Close()
	o.Earlier = n.earlierConfigs(p.Current.Digest, lookup.NewBudget(impactQueries))
	result, err := preview.Replay(ctx, o)
	if err != nil {
		return nil, errutil.Mark(err, api.ErrImpactTimeout)
	}
	if result.TimedOut && result.Decisions == 0 {
		return nil, api.ErrImpactTimeout
	}
	gaps = append(gaps, result.Gaps()...)
	changesVerdicts := func(s compile.Setting) bool { return s.Section() == "policy" || s.Section() == "rates" }
	if compile.MayDiscard(comparison.Running) && slices.ContainsFunc(o.Changes, changesVerdicts) {
		gaps = append(gaps, "mail that the current rules discard cannot be replayed, so the effect on it is unknown")
	}
	summary := preview.Summarize(result.Preview, gaps)
	summary.Unfinished = result.TimedOut
	return summary, nil
}
