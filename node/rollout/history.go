package rollout

import (
	"encoding/json"
	"fmt"
	"time"

	"quorumta/admin/api"
	"quorumta/cluster/control"
)

// The history consists of two cluster items, whose names and labels older versions also read and write.
//
//   - configItem has a version for each push and rollback. Its label is the configuration's digest.
//   - trialItem describes the latest trial in its label, and has the last confirmed configuration as its
//     content. It is stored before the configuration that it describes. Confirming or rejecting the trial
//     replaces it, which only one node can do.
//
// A trial that is not confirmed is always followed by a rollback, even if another push ends it. Every
// configuration except the one on trial and those that precede a rollback is therefore known to be good.
const (
	configItem      = "configuration"
	retainedConfigs = 50
	trialItem       = "configuration to confirm"
)

// States of a trial.
const (
	stateUnconfirmed = ""
	stateConfirmed   = "confirmed"
	stateRejected    = "back"
)

// trialLabel is the label of a trialItem.
type trialLabel struct {
	// Digest identifies the pushed configuration. After is the number of its predecessor, or 0.
	Digest string `json:"digest"`
	After  uint64 `json:"after"`
	// SinceUnix is the time of the push and UntilUnix the confirmation deadline, in Unix seconds.
	SinceUnix int64 `json:"since"`
	UntilUnix int64 `json:"until"`
	// MaxFailureRates holds the failure rates above which it is rolled back immediately. Most.Refused is for older
	// versions, which count all rejections. MaxAttributedRate limits the rejections that the configuration causes.
	MaxFailureRates   api.FailureRatios `json:"most"`
	MaxAttributedRate float64           `json:"most_caused,omitempty"`
	State             string            `json:"state,omitempty"`
	// Reason is the reason for the rollback.
	Reason string `json:"why,omitempty"`
}

// trial is a push that needs or needed confirmation.
type trial struct {
	trialLabel
	// item carries the label. pushed is the configuration, with number 0 if it was never stored.
	item, pushed control.Item
}

// limits returns the failure rates above which the configuration is rolled back immediately.
func (t *trial) limits() api.FailureRatios {
	if t.MaxAttributedRate == 0 { // an older version started the trial
		return t.MaxFailureRates
	}
	return api.FailureRatios{Rejected: t.MaxAttributedRate, Undelivered: t.MaxFailureRates.Undelivered}
}

// toAPI converts the trial to its API form.
func (t *trial) toAPI() *api.UnconfirmedPush {
	return &api.UnconfirmedPush{Number: t.pushed.Number, Until: api.Time{Time: time.Unix(t.UntilUnix, 0)}, Limits: t.limits(), RollbackReason: t.Reason}
}

// history is the configuration history in one version of the cluster map.
type history struct {
	// configs holds the retained configurations, oldest first. newest is the last of them, or has number 0.
	configs []control.Item
	newest  control.Item
	// last is the item that the next one must follow: newest, or a baseline whose push has not been stored.
	last control.Item
	// trial is the latest trial, or the zero value.
	trial trial
	// outdated is set if the nodes' files have replaced newest. See outdatedItem.
	outdated bool
}

// history returns the configuration history as this node knows it.
func (r *Manager) history() *history { return historyOf(r.o.Node.Map()) }

// historyOf returns the configuration history in a cluster map.
func historyOf(m control.Map) *history {
	h := &history{}
	for _, x := range m.Items {
		if x.Name != configItem {
			continue
		}
		// A baseline counts only once the push for which it was stored follows it.
		if x.By != api.BaselineAuthor {
			if h.last.By == api.BaselineAuthor {
				h.configs = append(h.configs, h.last)
			}
			h.configs = append(h.configs, x)
			h.newest = x
		}
		h.last = x
	}
	outdatedMarker := m.NewestItem(outdatedItem)
	h.outdated = outdatedMarker.Number > h.newest.Number && outdatedMarker.Label == h.newest.Label
	t := &h.trial
	t.item = m.NewestItem(trialItem)
	if t.item.Number == 0 || json.Unmarshal([]byte(t.item.Label), &t.trialLabel) != nil {
		t.trialLabel = trialLabel{}
		return h
	}
	// Restoring a backup renumbers the items but keeps their order, so the first test does not rely on After.
	if n := len(h.configs); h.newest.Label == t.Digest && !h.endsWithTrialRollback() && (n == 1 || h.configs[n-2].Number < t.item.Number) {
		t.pushed = h.newest
	} else if next := h.successor(t.After); next.Label == t.Digest {
		t.pushed = next
	}
	return h
}

// endsWithTrialRollback reports whether the newest configuration is the rollback of the latest trial.
func (h *history) endsWithTrialRollback() bool {
	return h.trial.State == stateRejected && h.newest.By == h.trial.item.By
}

// successor returns the first configuration with a higher number, or the zero value.
func (h *history) successor(number uint64) control.Item {
	for _, x := range h.configs {
		if x.Number > number {
			return x
		}
	}
	return control.Item{}
}

// find returns the configuration with the given number. Number 0 means the newest.
func (h *history) find(number uint64) (control.Item, error) {
	for _, x := range h.configs {
		if x.Number == number || (number == 0 && x.Number == h.newest.Number) {
			return x, nil
		}
	}
	return control.Item{}, fmt.Errorf("configuration %d does not exist; run quorumta cluster config list to see the retained configurations", number)
}

// findConfig is history.find, but does not deny a number that this node may have missed.
func (r *Manager) findConfig(h *history, number uint64) (control.Item, error) {
	if number > h.newest.Number && r.o.Node.Leader(controlGroup) == "" {
		return control.Item{}, fmt.Errorf("configuration %d is unknown to this node, and %w", number, noQuorumError{})
	}
	return h.find(number)
}

// isUnconfirmed reports whether x was pushed on trial and has not been confirmed.
func (h *history) isUnconfirmed(x control.Item) bool {
	return x.Number != 0 && x.Number == h.trial.pushed.Number && h.trial.State != stateConfirmed
}

// isOnTrial reports whether the newest configuration is unconfirmed.
func (h *history) isOnTrial() bool { return h.isUnconfirmed(h.newest) }

// awaitsConfirmation reports whether the newest configuration is on trial and can still be confirmed. Only then
// may a node run an unconfirmed configuration.
func (h *history) awaitsConfirmation(now time.Time) bool {
	return h.isOnTrial() && h.trial.State == stateUnconfirmed && now.Unix() < h.trial.UntilUnix
}

// rollbackNoticeTTL is how long the status reports a rollback.
const rollbackNoticeTTL = 24 * time.Hour

// Unconfirmed returns the push that awaits confirmation or was recently rolled back, or nil.
func (r *Manager) Unconfirmed() *api.UnconfirmedPush {
	h := r.history()
	t := &h.trial
	justRolledBack := t.pushed.Number != 0 && h.endsWithTrialRollback() && r.o.Now().Sub(time.Unix(h.newest.At, 0)) < rollbackNoticeTTL
	if !h.isOnTrial() && !justRolledBack {
		return nil
	}
	return t.toAPI()
}

// List returns the configurations stored in the cluster, oldest first.
func (r *Manager) List() []api.StoredConfiguration {
	all := []api.StoredConfiguration{}
	h := r.history()
	for _, x := range h.configs {
		p := toAPIPushed(x)
		if x.Number == h.trial.pushed.Number && h.trial.State == stateConfirmed {
			p.ConfirmedBy = h.trial.item.By
		}
		if text, ok := r.summaries.Load(x.Number); ok {
			p.Changes = text.(string)
		}
		all = append(all, p)
	}
	return all
}

// toAPIPushed converts a stored configuration's item to its API form.
func toAPIPushed(x control.Item) api.StoredConfiguration {
	return api.StoredConfiguration{Number: x.Number, Digest: x.Label, By: x.By, Reason: x.Reason, At: api.Time{Time: time.Unix(x.At, 0)}}
}
