package rollout

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"quorumta/cluster"
	"quorumta/internal/admin/api"
	"quorumta/internal/config/scope"
)

// Automatic rollback. Before a push that needs confirmation is stored, an item named unconfirmedItem is stored
// with the previous configuration as its content and the deadline in its label. Every node watches it.
// Confirming or rolling back replaces that item, which only one node can do. Any node that sees the rollback
// decision then pushes the content.

const (
	unconfirmedItem = "configuration to confirm"
	// watchInterval is how often a node checks whether a push must be rolled back.
	watchInterval = 500 * time.Millisecond
	// rollbackStepTimeout limits one step of a rollback, since the leader may have died.
	rollbackStepTimeout = 2 * time.Second
	// rollbackNoticeTTL is how long the status reports a rollback.
	rollbackNoticeTTL = 24 * time.Hour
)

// States of a push that needs confirmation.
const (
	stateOpen      = ""
	stateConfirmed = "confirmed"
	stateBack      = "back"
)

// probation is the label of an unconfirmedItem.
type probation struct {
	// Digest identifies the pushed configuration. After is the number of its predecessor, or 0.
	Digest string `json:"digest"`
	After  uint64 `json:"after"`
	// Since is the time of the push and Until the confirmation deadline, in Unix seconds.
	Since int64 `json:"since"`
	Until int64 `json:"until"`
	// Most holds the failure rates above which it is rolled back immediately.
	Most  api.Shares `json:"most"`
	State string     `json:"state,omitempty"`
	// Why is the reason for the rollback.
	Why string `json:"why,omitempty"`
}

// provisionalPush is a push that needs or needed confirmation.
type provisionalPush struct {
	probation
	// item carries the label. pushed is the configuration, with number 0 if it was never stored.
	item, pushed cluster.Item
	// current is set if no other configuration has been pushed since.
	current bool
}

// latestProvisionalPush returns the latest push that needed confirmation, or the zero value.
func (r *Rollout) latestProvisionalPush() (w provisionalPush) {
	m := r.o.Node.Map()
	if w.item = m.Newest(unconfirmedItem); w.item.Number == 0 || json.Unmarshal([]byte(w.item.Label), &w.probation) != nil {
		return provisionalPush{item: w.item}
	}
	for _, x := range m.Items {
		if x.Name == configItem && x.Number > w.After {
			if x.Label == w.Digest {
				w.pushed, w.current = x, x.Number == m.Newest(configItem).Number
			}
			break
		}
	}
	return w
}

// awaitsConfirmation reports whether the push is current and neither confirmed nor rolled back.
func (w *provisionalPush) awaitsConfirmation() bool { return w.current && w.State == stateOpen }

// Unconfirmed returns the push that awaits confirmation or was recently rolled back, or nil.
func (r *Rollout) Unconfirmed() *api.Unconfirmed {
	w := r.latestProvisionalPush()
	newest := r.o.Node.Map().Newest(configItem)
	back := w.State == stateBack && w.pushed.Number != 0 && (w.current || newest.By == w.item.By && r.o.Now().Sub(time.Unix(newest.At, 0)) < rollbackNoticeTTL)
	if !w.awaitsConfirmation() && !back {
		return nil
	}
	return &api.Unconfirmed{Number: w.pushed.Number, Until: api.Time{Time: time.Unix(w.Until, 0)}, Most: w.Most, TakenBack: w.Why}
}

// storeProbation replaces the item before with one for p. It fails if another node replaced it first.
func (r *Rollout) storeProbation(ctx context.Context, p probation, by string, content []byte, before cluster.Item) error {
	label, err := json.Marshal(p)
	if err != nil {
		return err
	}
	return r.o.Node.Keep(ctx, cluster.Item{Name: unconfirmedItem, Label: string(label), By: by}, content, before.Number, 1)
}

// prepareRollback stores the rollback item for a push that needs confirmation. For other pushes, it clears an
// item left by a failed push.
func (r *Rollout) prepareRollback(ctx context.Context, q *api.PushRequest, text []byte, digest string, before cluster.Item) error {
	w := r.latestProvisionalPush()
	switch {
	case q.ConfirmSeconds == 0 && w.item.Number != 0 && w.pushed.Number == 0 && w.State == stateOpen: // left by a failed push
		w.State = stateConfirmed
		return r.storeProbation(ctx, w.probation, q.By, []byte(stateConfirmed), w.item)
	case q.ConfirmSeconds == 0:
		return nil
	case w.current && w.State != stateConfirmed:
		return fmt.Errorf("configuration %d is still awaiting confirmation; first run quorumta cluster config confirm or quorumta cluster config rollback", w.pushed.Number)
	}
	var former []byte
	var err error
	if before.Number != 0 {
		_, former, err = r.loadStored(ctx, before.Number)
	} else {
		var shared scope.Part
		_, shared, err = scope.Read(r.o.File)
		former = shared.Text
	}
	if err == nil {
		former, err = compress(former)
	}
	if err != nil {
		return fmt.Errorf("cannot save the current configuration for rollback: %w", err)
	}
	foretold, err := r.o.Foretell(ctx, text)
	if err != nil {
		return fmt.Errorf("cannot replay recent mail through the new configuration: %w", err)
	}
	now := r.o.Now()
	p := probation{Digest: digest, After: before.Number, Since: now.Unix(), Until: now.Unix() + q.ConfirmSeconds, Most: api.Shares{
		Refused: maxFailureRate(foretold.Before.Refused, foretold.After.Refused), Undelivered: maxFailureRate(foretold.Before.Undelivered, foretold.After.Undelivered),
	}}
	return r.storeProbation(ctx, p, q.By, former, w.item)
}

// Confirm confirms the pending push, or rolls it back if q.Back is set.
func (r *Rollout) Confirm(ctx context.Context, q api.ConfirmRequest) (*api.Unconfirmed, error) {
	w := r.latestProvisionalPush()
	switch told := r.Unconfirmed(); {
	case told != nil && told.TakenBack != "":
		return nil, fmt.Errorf("configuration %d has already been rolled back: %s", told.Number, told.TakenBack)
	case told == nil:
		return nil, errors.New("no configuration is awaiting confirmation")
	case q.Number != 0 && q.Number != told.Number:
		return nil, fmt.Errorf("configuration %d is awaiting confirmation, not %d; review it with quorumta cluster config show", told.Number, q.Number)
	}
	told := &api.Unconfirmed{Number: w.pushed.Number, Until: api.Time{Time: time.Unix(w.Until, 0)}, Most: w.Most}
	var err error
	if q.Back {
		told.TakenBack = q.By + " requested it"
		err = r.commitRollbackDecision(ctx, w, told.TakenBack)
	} else {
		w.State = stateConfirmed
		err = r.storeProbation(ctx, w.probation, q.By, []byte(stateConfirmed), w.item)
	}
	if errors.Is(err, cluster.ErrOvertaken) {
		return nil, errors.New("the configuration was confirmed or rolled back at the same moment; run quorumta cluster config list to see the outcome")
	}
	return told, err
}

// commitRollbackDecision records in the cluster that a push must be rolled back.
func (r *Rollout) commitRollbackDecision(ctx context.Context, w provisionalPush, why string) error {
	former, err := r.o.Node.Content(ctx, w.item)
	if err != nil {
		return err
	}
	w.State, w.Why = stateBack, why
	return r.storeProbation(ctx, w.probation, fmt.Sprintf("%s, rolling back %d", r.o.Node.Name(), w.pushed.Number), former, w.item)
}

// pushPrevious performs a rollback by pushing the saved configuration.
func (r *Rollout) pushPrevious(ctx context.Context, w provisionalPush) error {
	former, err := r.o.Node.Content(ctx, w.item)
	if err != nil {
		return err
	}
	text, err := decompress(former)
	if err != nil {
		return err
	}
	shared, err := scope.Parse(text)
	if err != nil {
		return err
	}
	return r.o.Node.Keep(ctx, cluster.Item{Name: configItem, Label: shared.Digest, By: w.item.By}, former, w.pushed.Number, retainedConfigs)
}

// runRollbackWatcher rolls back pushes when necessary, until ctx ends.
func (r *Rollout) runRollbackWatcher(ctx context.Context) {
	said := ""
	for ctx.Err() == nil {
		changed := r.o.Node.MapChanged()
		w := r.latestProvisionalPush()
		var again <-chan time.Time
		if r.counts.track(w, r.runningDigest()); w.current && w.State != stateConfirmed {
			again = time.After(watchInterval)
			err := r.stepRollback(ctx, w)
			if err != nil && !errors.Is(err, cluster.ErrOvertaken) && ctx.Err() == nil && err.Error() != said {
				said = err.Error()
				r.o.Log.Warn("configuration rollback failed; retrying", "number", w.pushed.Number, "error", err)
			}
		}
		select {
		case <-changed:
		case <-again:
		case <-ctx.Done():
		}
	}
}

// stepRollback performs the next step of a rollback if the deadline has passed, a failure rate is exceeded, or
// a rollback has been decided.
func (r *Rollout) stepRollback(ctx context.Context, w provisionalPush) error {
	why := "it was not confirmed in time"
	if w.State == stateOpen && r.o.Now().Unix() < w.Until {
		if why = r.clusterOutcomes(ctx, w.pushed.Number).exceededLimit(w.Most); why == "" {
			return nil
		}
	}
	ctx, cancel := context.WithTimeout(ctx, rollbackStepTimeout)
	defer cancel()
	if w.State == stateBack {
		return r.pushPrevious(ctx, w)
	}
	err := r.commitRollbackDecision(ctx, w, why)
	if err == nil {
		r.o.Log.Warn("rolling back configuration", "number", w.pushed.Number, "why", why)
		r.o.TakenBack(ctx, w.pushed.Number, why)
	}
	return err
}
