package rollout

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"quorumta/admin/api"
	"quorumta/cluster/control"
	"quorumta/config"
)

// A trial ends in two steps: one node records the decision, and any node that sees a rejection then pushes the
// last confirmed configuration. No step depends on the node that started the trial.

const (
	// watchInterval is how often a node checks whether a push must be rolled back.
	watchInterval = 500 * time.Millisecond
	// rollbackStepTimeout limits one step of a rollback, since the leader may have died.
	rollbackStepTimeout = 2 * time.Second
	// maxTrialSetupSeconds is how many seconds a trial reserves the history for its configuration. A push gives up
	// after half of that.
	maxTrialSetupSeconds = 30
)

// storeTrial replaces the item before with one for the label. It fails if another node replaced it first.
func (r *Manager) storeTrial(ctx context.Context, l trialLabel, actor string, content []byte, before control.Item) error {
	label, err := json.Marshal(l)
	if err != nil {
		return err
	}
	return r.o.Node.StoreItem(ctx, control.Item{Name: trialItem, Label: string(label), By: actor}, content, before.Number, 1)
}

// pushOnTrial stores a trial, and then the configuration x that it describes. No other trial may be running.
func (r *Manager) pushOnTrial(ctx context.Context, h *history, q *api.PushRequest, x control.Item, shared config.Part) error {
	if t := &h.trial; t.After == h.last.Number && t.State == stateUnconfirmed && t.Digest != x.Label && r.o.Now().Unix() < t.SinceUnix+maxTrialSetupSeconds {
		// Replacing that trial would leave its configuration without a rollback.
		return fmt.Errorf("another push with --confirm is in progress or has just failed; try again in %d seconds", maxTrialSetupSeconds)
	}
	confirmed, err := r.textOf(ctx, r.prescribedConfig(h))
	if err == nil {
		confirmed, err = compress(confirmed)
	}
	if err != nil {
		return fmt.Errorf("cannot save the current configuration for rollback: %w", err)
	}
	predicted, newlyRejected, err := r.o.Preview(ctx, shared.Text)
	if err != nil {
		return fmt.Errorf("cannot replay recent mail through the new configuration: %w", err)
	}
	ctx, cancel := context.WithTimeout(ctx, maxTrialSetupSeconds*time.Second/2)
	defer cancel()
	now := r.o.Now().Unix()
	label := trialLabel{
		Digest: x.Label, After: h.last.Number, SinceUnix: now, UntilUnix: now + q.ConfirmSeconds, MaxAttributedRate: maxFailureRate(0, newlyRejected),
		MaxFailureRates: api.FailureRatios{
			Rejected:    maxFailureRate(predicted.Before.Rejected, predicted.After.Rejected),
			Undelivered: maxFailureRate(predicted.Before.Undelivered, predicted.After.Undelivered),
		},
	}
	if err := r.storeTrial(ctx, label, q.By, confirmed, h.trial.item); err != nil {
		return err
	}
	if err := r.syncMap(ctx); err != nil {
		return err
	}
	if r.history().trial.trialLabel != label { // StoreItem takes a concurrent trial by the same author for a retry
		return control.ErrVersionConflict
	}
	return r.storeConfig(ctx, x, shared.Text, h.last.Number)
}

// Confirm confirms the configuration on trial, or rolls it back if q.Rollback is set.
func (r *Manager) Confirm(ctx context.Context, q api.ConfirmRequest) (*api.UnconfirmedPush, error) {
	if err := r.refuseInFileMode(); err != nil {
		return nil, err
	}
	if err := r.syncMap(ctx); err != nil {
		return nil, err
	}
	h := r.history()
	t := h.trial
	switch u := r.Unconfirmed(); {
	case u != nil && u.RollbackReason != "":
		return nil, fmt.Errorf("configuration %d has already been rolled back: %s", u.Number, u.RollbackReason)
	case !h.isOnTrial() && q.Ensure && !q.Rollback && h.newest.Number != 0 && (q.Number == 0 || q.Number == h.newest.Number):
		return &api.UnconfirmedPush{Number: h.newest.Number, Unchanged: true}, nil
	case !h.isOnTrial():
		return nil, errors.New("no configuration is awaiting confirmation")
	case q.Number != 0 && q.Number != t.pushed.Number:
		return nil, fmt.Errorf("configuration %d is awaiting confirmation, not %d; review it with quorumta cluster config show", t.pushed.Number, q.Number)
	case !q.Rollback && !h.awaitsConfirmation(r.o.Now()):
		return nil, fmt.Errorf("configuration %d has already been rolled back: %s", t.pushed.Number, notConfirmedInTime)
	}
	var err error
	if q.Rollback {
		t.Reason = q.By + " requested it"
		err = r.rejectTrial(ctx, t, q.By+viaNode+r.o.Node.Name(), t.Reason)
	} else {
		t.State = stateConfirmed
		err = r.storeTrial(ctx, t.trialLabel, q.By, []byte(stateConfirmed), t.item)
	}
	if errors.Is(err, control.ErrVersionConflict) {
		return nil, errors.New("another operation has just confirmed or rolled back the configuration; run quorumta cluster config list to see the outcome")
	}
	if err == nil {
		_ = r.syncMap(ctx) // the decision stands, even if this node's status does not show it yet
	}
	return t.toAPI(), err
}

// viaNode joins the names of a user and a node in the author of a rollback that the user requested.
const viaNode = " via "

// rejectTrial records in the cluster that a trial must be rolled back. by ends with this node's name.
func (r *Manager) rejectTrial(ctx context.Context, t trial, actor, reason string) error {
	confirmed, err := r.o.Node.Content(ctx, t.item)
	if err != nil {
		return err
	}
	t.State = stateRejected
	t.Reason = reason
	return r.storeTrial(ctx, t.trialLabel, api.RollbackAuthor(actor, t.pushed.Number), confirmed, t.item)
}

// pushLastGood completes the rollback of a rejected trial.
func (r *Manager) pushLastGood(ctx context.Context, t trial) error {
	confirmed, err := r.loadItem(ctx, t.item)
	if err != nil {
		return err
	}
	return r.storeConfig(ctx, control.Item{Name: configItem, Label: confirmed.Digest, By: t.item.By}, confirmed.Text, t.pushed.Number)
}

// endTrial rolls back the configuration on trial, and returns the resulting history.
func (r *Manager) endTrial(ctx context.Context, h *history, reason string) (*history, error) {
	for number := h.newest.Number; h.isOnTrial() && h.newest.Number == number; h = r.history() {
		var err error
		if h.trial.State == stateUnconfirmed {
			err = r.rejectTrial(ctx, h.trial, r.o.Node.Name(), reason)
		} else {
			err = r.pushLastGood(ctx, h.trial)
		}
		if err == nil || errors.Is(err, control.ErrVersionConflict) { // another node may have taken the step
			err = r.syncMap(ctx)
		}
		if err != nil {
			return nil, err
		}
	}
	if h.isOnTrial() {
		return nil, control.ErrVersionConflict
	}
	return h, nil
}

// watchTrials rolls back trials when necessary, until ctx ends.
func (r *Manager) watchTrials(ctx context.Context) {
	logged := ""
	for ctx.Err() == nil {
		changed := r.o.Node.MapChanged()
		var retry <-chan time.Time
		if h := r.history(); h.isOnTrial() && !r.isRestrictedWitness() {
			retry = time.After(watchInterval)
			err := r.stepRollback(ctx, h)
			if err != nil && !errors.Is(err, control.ErrVersionConflict) && ctx.Err() == nil && err.Error() != logged {
				logged = err.Error()
				r.o.Log.Warn("configuration rollback failed; retrying", "number", h.newest.Number, "error", err)
			}
		}
		select {
		case <-changed:
		case <-retry:
		case <-ctx.Done():
		}
	}
}

// notConfirmedInTime is the reason for a rollback at the deadline.
const notConfirmedInTime = "it was not confirmed in time"

// stepRollback performs the next step of a rollback if the deadline has passed, a failure rate is exceeded, or
// the trial has been rejected.
func (r *Manager) stepRollback(ctx context.Context, h *history) error {
	t := h.trial
	reason := notConfirmedInTime
	if h.awaitsConfirmation(r.o.Now()) {
		reason = r.clusterOutcomes(ctx, t.pushed.Number).exceededLimit(t.limits())
		if reason == "" {
			return nil
		}
	}
	ctx, cancel := context.WithTimeout(ctx, rollbackStepTimeout)
	defer cancel()
	if t.State == stateRejected {
		return r.pushLastGood(ctx, t)
	}
	err := r.rejectTrial(ctx, t, r.o.Node.Name(), reason)
	if err == nil {
		r.o.Log.Warn("rolling back configuration", "number", t.pushed.Number, "why", reason)
		r.o.OnRollback(ctx, t.pushed.Number, reason)
	}
	return err
}
