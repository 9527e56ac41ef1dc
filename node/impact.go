package node

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"quorumta/admin/api"
	"quorumta/mail"
	"quorumta/node/compile"
	"quorumta/node/preview"
	"quorumta/node/rollout"
	"quorumta/policy/lookup"
	"quorumta/queue/query"
)

const (
	// impactMessages is how many messages, and how many rejections, "quorumta apply" replays.
	impactMessages = 1000
	// impactQueries limits the SQL and LDAP queries of each configuration in that replay.
	impactQueries = 20
)

// summarizeImpact replays the latest mail through a configuration that is about to be applied.
func (n *node) summarizeImpact(ctx context.Context, q api.ImpactRequest) (*api.ImpactResponse, error) {
	deadline := time.Now().Add(time.Duration(q.TimeLimitMS) * time.Millisecond)
	p, err := n.pushes.Propose(ctx, []byte(q.Text))
	if err != nil {
		return nil, err
	}
	var gaps []string
	if differing := n.pushes.DifferingNodes(ctx, p, time.Until(deadline)/8); len(differing) > 0 {
		gaps = []string{"other settings are in effect on " + strings.Join(differing, ", ") + ", so the effect there is unknown"}
		if p.SameSettings && p.Version == 0 {
			return nil, errors.New("these settings have already been loaded, and the previous ones are not stored")
		}
	}
	if p.SameSettings && len(p.Local) == 0 {
		return &api.ImpactResponse{}, nil
	}
	if !n.pushes.summaryMu.TryLock() {
		return nil, errors.New("the node is still previewing another change")
	}
	defer n.pushes.summaryMu.Unlock()
	summary, err := n.replayLatest(ctx, p, deadline, gaps)
	if err != nil {
		return nil, err
	}
	if p.SameSettings { // a change of tables alone needs no consent
		summary.Losses = nil
	}
	return &api.ImpactResponse{Impact: summary, Version: p.Version}, nil
}

// replayLatest returns the effects of p on as much of the latest mail as it can replay before the deadline. gaps
// is as for preview.Summarize.
func (n *node) replayLatest(ctx context.Context, p *rollout.Proposal, deadline time.Time, gaps []string) (*api.Impact, error) {
	o := preview.Options{
		Queue: n.queue, Rejections: n.records.Rejections, Since: n.queue.HistoryStart(), Until: n.queue.Now(),
		OnProgress: func(*api.PreviewPart) error { return nil }, Deadline: deadline, MaxRejections: impactMessages,
	}
	ids, err := n.queue.NewestIDs(ctx, o.Until, impactMessages)
	if err != nil {
		return nil, fmt.Errorf("cannot find the latest messages: %w", err)
	}
	// Start the replay at the oldest of these messages.
	if len(ids) > 0 && (len(ids) == impactMessages || ids[0].Time().Before(o.Since)) {
		o.Since = ids[0].Time()
		o.Queue = historyFrom{n.queue, ids[0]}
	}
	comparison, err := n.pushes.CompareProposal(p)
	if err != nil {
		return nil, err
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
		return nil, err
	}
	if result.TimedOut && result.Decisions == 0 {
		return nil, api.ErrImpactTimeout
	}
	gaps = append(gaps, result.Gaps()...)
	changesVerdicts := func(s compile.Setting) bool { return s.Section() == "policy" || s.Section() == "rates" }
	if compile.MayDiscard(comparison.Running) && slices.ContainsFunc(o.Changes, changesVerdicts) {
		gaps = append(gaps, "mail that the current rules discard cannot be replayed, so the effect on it is unknown")
	}
	return preview.Summarize(result.Preview, gaps), nil
}

// historyFrom is the history from one message onward.
type historyFrom struct {
	preview.History
	first mail.MessageID
}

// EachHistory implements preview.History.
func (h historyFrom) EachHistory(ctx context.Context, s query.Span, f func(*query.History) error) ([]uint16, error) {
	s.From = max(s.From, h.first)
	return h.History.EachHistory(ctx, s, f)
}
