package rollout

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"quorumta/admin/api"
	"quorumta/cluster/control"
	"quorumta/cluster/health"
	"quorumta/cluster/wire"
	"quorumta/config"
)

const (
	// checkTimeout limits validation on the members, whose tables can be large, and likewise their switch to a configuration.
	checkTimeout = 5 * time.Minute
	// applyTimeout is how long a push waits for the members to apply it while none of them is working on it.
	applyTimeout = 30 * time.Second
)

// errConcurrentPush rejects a push that would discard another one.
var errConcurrentPush = errors.New("another configuration was pushed at the same time; review it with quorumta cluster config show, then repeat the command")

type (
	checkRequest struct {
		Text []byte `json:"text"`
		// Strict adds the checks that deployments have never had to pass.
		Strict bool `json:"strict,omitempty"`
		// Author names the node from whose directory Text comes, if any. The others leave out their rejected edits.
		Author string `json:"author,omitempty"`
		// Proposed is set unless Text is a stored version, whose defects are not judged again.
		Proposed bool `json:"proposed,omitempty"`
		// ProtectsEdits asks whether Text would overwrite settings that the node has reloaded.
		ProtectsEdits bool `json:"protects_edits,omitempty"`
	}
	checkResponse struct {
		Output       []string  `json:"said"`
		Invalid      bool      `json:"wrong"`
		NoMailReason string    `json:"stops,omitempty"`
		Files        Inventory `json:"files,omitempty"`
		// Questions lists the reasons why the configuration needs consent. The latest release knows only Hazards, their texts.
		Questions []api.Question `json:"questions,omitempty"`
		Hazards   []string       `json:"hazards,omitempty"`
		Defects   Defects        `json:"defects,omitzero"`
	}
	stateResponse struct {
		Digest string `json:"digest"`
		Error  string `json:"error"`
		// Replaced is the number of the newest configuration if the node's file has replaced it, and otherwise 0.
		Replaced uint64 `json:"replaced"`
		// Switching means that the node is still updating its directory, and Stuck that Error prevents this.
		Switching bool `json:"switching,omitempty"`
		Stuck     bool `json:"stuck,omitempty"`
		// Applying means that the node is downloading or loading a configuration.
		Applying bool `json:"applying,omitempty"`
		// Applied is the digest of the last version installed, and KeptEdits is set if that has left edited settings.
		Applied   string `json:"applied,omitempty"`
		KeptEdits bool   `json:"kept_edits,omitempty"`
	}
)

// state returns the digest of the running configuration and the last error in applying a push.
func (r *Manager) state() stateResponse {
	r.mu.Lock()
	defer r.mu.Unlock()
	s := stateResponse{Digest: r.running.Digest}
	if r.applyErr != nil {
		s.Error = r.applyErr.Error()
	}
	return s
}

// LocalStatus returns this node's configuration state for the cluster status.
func (r *Manager) LocalStatus() *api.Configuration {
	s := r.state()
	unread := r.fileDiffersFromRunning()
	c := &api.Configuration{Digest: s.Digest, ReloadPending: unread, Error: s.Error, ManagedBy: string(r.configuredMode()), NoPushes: r.isRestrictedWitness()}
	edits := r.Edits()
	c.Edits = api.NewEdits(edits.EditedNames(), edits.Saved, edits.Ignored)
	c.OutOfDate = r.isOutOfDate()
	for _, x := range r.history().configs {
		if x.Label == s.Digest {
			c.Number = x.Number
		}
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	c.Restart = r.restartKeys
	return c
}

// Push validates a configuration on all reachable members and, if none finds an error and no question is open, stores
// it and waits for them to apply it. A configuration that equals the newest one is not stored again.
func (r *Manager) Push(ctx context.Context, q api.PushRequest) (*api.PushResponse, error) {
	if err := r.refuseInFileMode(); err != nil {
		return nil, err
	}
	if q.Discard && !q.CheckOnly {
		return r.discardEdits(ctx)
	}
	if err := r.syncMap(ctx); err != nil {
		return nil, err
	}
	h := r.history()
	if q.ExpectedNumber != nil && *q.ExpectedNumber != h.newest.Number {
		return nil, errConcurrentPush
	}
	node, shared, err := r.requestedConfig(ctx, h, &q)
	if err == nil && q.KeepUsers {
		shared, err = r.keepUsers(ctx, h, shared)
	}
	if err == nil {
		err = r.checkFilesPushable(shared)
	}
	if err != nil {
		return nil, err
	}
	if h.undoesLatestChange(&q) { // it only takes away what that change has added
		q.Accept = append(slices.Clone(q.Accept), api.QuestionDamageTable, api.QuestionRemoveKey, api.QuestionReplaceShared)
	}
	// q.Number names the stored version to roll back to, and is 0 for a new configuration.
	isApply := q.FromNodeDirectory && q.Interactive
	request := checkRequest{Text: shared.Text, Strict: isApply, Proposed: q.Number == 0, ProtectsEdits: isPushFromOutside(&q) && q.PreviewMS > 0}
	if q.FromNodeDirectory && (!q.Partial || h.newest.Number == 0) { // a standalone node reloads all its files
		request.Author = r.o.Node.Name()
	}
	nodes, defects := r.checkOnMembers(ctx, request, &q)
	out := &api.PushResponse{Nodes: nodes}
	reportNewDefects(&q, defects, out)
	out.Notes, err = r.unappliedChangeNotes(node, shared, pushKind{reloads: isApply, trial: q.ConfirmSeconds > 0})
	if err != nil {
		return nil, err
	}
	v := &review{r: r, h: h, q: &q, node: node, shared: shared}
	v.runClusterChecks(ctx, out)
	v.addQuestions(ctx, out)
	var edited edits
	if isApply && (!q.Partial || h.newest.Number == 0) {
		edited = r.findEdits()
		out.Edited = edited.names()
	}
	if isApply && slices.ContainsFunc(out.Nodes, func(n api.NodePushResult) bool { return n.Invalid }) {
		out.LoadedEdits = r.loadedEdits(r.findEdits())
	}
	if out.HasObjections(&q) || len(out.Questions) > 0 {
		return out, nil
	}
	if err := r.requireStored(shared, out.Nodes); err != nil && q.Number == 0 { // a majority already has an earlier version
		return nil, err
	}
	if q.CheckOnly {
		return out, h.checkTrialAllows(&q, shared.Digest, r.o.Now())
	}
	if err := r.commit(ctx, h.newest.Number, &q, shared, edited, out); errors.Is(err, control.ErrVersionConflict) {
		return nil, errConcurrentPush
	} else if err != nil {
		return nil, err
	}
	if err := v.recordPush(ctx, out.Pushed.Number); err != nil {
		out.Notes = append(out.Notes, "The next push may take this one for a change on a node, because it could not be recorded: "+err.Error()+".")
	}
	r.awaitApplied(ctx, out, q.Partial)
	if u := r.Unconfirmed(); u != nil && u.Number == out.Pushed.Number {
		out.Unconfirmed = u
	}
	return out, nil
}

// requestedConfig returns the node-specific and the shared part of the configuration that q asks for.
func (r *Manager) requestedConfig(ctx context.Context, h *history, q *api.PushRequest) (node, shared config.Part, err error) {
	if q.Number == 0 {
		return r.splitPushed([]byte(q.Text))
	}
	x, err := h.find(q.Number)
	if err != nil {
		return node, shared, err
	}
	if (h.isUnconfirmed(x) || r.failedEarlierTrial(h, x)) && !q.Accepts(api.QuestionUnconfirmed) {
		return node, shared, fmt.Errorf("configuration %d was never confirmed; choose another number from quorumta cluster config list, or %s",
			x.Number, api.ConsentAdvice(api.QuestionUnconfirmed))
	}
	shared, err = r.loadItem(ctx, x)
	return node, shared, err
}

// failedEarlierTrial reports whether x was rolled back while on trial. The history describes only the latest
// trial, but the rollback of a trial is stored under a name that ends with that of a node, and any other under that of a user.
func (r *Manager) failedEarlierTrial(h *history, x control.Item) bool {
	actor := api.RolledBackBy(h.successor(x.Number).By)
	return actor != "" && slices.ContainsFunc(r.o.Node.Nodes(), func(n health.NodeStatus) bool {
		return n.Name == actor || strings.HasSuffix(actor, viaNode+n.Name)
	})
}

// wouldEndTrial reports whether a push of the configuration with this digest replaces one on trial.
func (h *history) wouldEndTrial(digest string, now time.Time) bool {
	return h.isOnTrial() && (!h.awaitsConfirmation(now) || digest != h.newest.Label)
}

// checkTrialAllows returns an error if the push q, of the configuration with this digest, must wait for the end of a trial.
// A partial change is built on the configuration on trial.
func (h *history) checkTrialAllows(q *api.PushRequest, digest string, now time.Time) error {
	if h.wouldEndTrial(digest, now) && (q.Partial || (q.ConfirmSeconds > 0 && h.awaitsConfirmation(now))) {
		return fmt.Errorf("configuration %d is still awaiting confirmation; first run quorumta cluster config confirm or quorumta cluster config rollback",
			h.newest.Number)
	}
	return nil
}

// commit makes shared the newest configuration, and describes it in out. previousNumber is the number of the newest one
// when the push began, and edited holds the local edits that it applies.
func (r *Manager) commit(ctx context.Context, previousNumber uint64, q *api.PushRequest, shared config.Part, edited edits, out *api.PushResponse) (err error) {
	if err := r.syncMap(ctx); err != nil { // validation can take minutes
		return err
	}
	h := r.history()
	item := control.Item{Name: configItem, Label: shared.Digest, By: q.By, Reason: q.Reason}
	// The push is a rollback to a stored version.
	if q.Number != 0 {
		item.By = api.RollbackAuthor(q.By, previousNumber)
	}
	if h.newest.Number != previousNumber {
		return control.ErrVersionConflict
	}
	now := r.o.Now()
	if err := h.checkTrialAllows(q, shared.Digest, now); err != nil {
		return err
	}
	if h.wouldEndTrial(shared.Digest, now) {
		h, err = r.endTrial(ctx, h, q.By+" replaced it")
		if err != nil {
			return err
		}
	}
	if item.Label == h.newest.Label && (q.Partial || !h.outdated) {
		if !q.Partial {
			r.reapplyOnMembers(ctx, out.Nodes)
		}
		out.Pushed = toAPIPushed(h.newest)
		out.Unchanged = h.newest.Number == previousNumber
		return nil
	}
	var b baseline
	if q.Number == 0 {
		h, b, err = r.storeBaseline(ctx, h, shared)
		if err != nil {
			return fmt.Errorf("nothing was changed, because the current configuration cannot be stored for a rollback: %w", err)
		}
	}
	if q.Interactive && !r.o.Witness {
		if err := r.recordRevocations(ctx, h, q.By, shared); err != nil && !q.Force {
			return fmt.Errorf("nothing was changed, because the revoked credentials cannot be recorded: %w", err)
		}
	}
	if q.ConfirmSeconds > 0 {
		err = r.pushOnTrial(ctx, h, q, item, shared)
	} else {
		err = r.pushWithoutTrial(ctx, h, item, shared)
	}
	if err != nil {
		return err
	}
	if err := r.syncMap(ctx); err != nil {
		return fmt.Errorf("the configuration was stored, but this node cannot tell whether the members have applied it: %w", err)
	}
	out.Pushed = toAPIPushed(r.history().successor(h.last.Number))
	out.Previous = r.prescribedConfig(h).Number
	out.Irreversible = r.irreversibleEdits(ctx, edited, r.prescribedConfig(h), b, shared)
	return nil
}

// pushWithoutTrial stores the configuration x without a trial.
func (r *Manager) pushWithoutTrial(ctx context.Context, h *history, x control.Item, shared config.Part) error {
	if t := h.trial; t.State == stateUnconfirmed && t.Digest == x.Label { // left by a failed push, and would claim this one
		t.State = stateConfirmed
		if err := r.storeTrial(ctx, t.trialLabel, x.By, []byte(stateConfirmed), t.item); err != nil {
			return err
		}
	}
	return r.storeConfig(ctx, x, shared.Text, h.last.Number)
}

// reapplyOnMembers asks the responsive members to apply the newest configuration again.
func (r *Manager) reapplyOnMembers(ctx context.Context, nodes []api.NodePushResult) {
	ctx, cancel := context.WithTimeout(ctx, applyTimeout)
	defer cancel()
	for _, n := range nodes {
		if !n.Down {
			_, _ = methodReapply.Call(ctx, r.failWhenDown(r.o.Node.Call), n.Name, struct{}{}) // awaitApplied reports failures
		}
	}
}

// checkOnMembers validates a configuration on all live members concurrently. push has the answers to their questions.
// The results have the same indexes.
func (r *Manager) checkOnMembers(ctx context.Context, q checkRequest, push *api.PushRequest) ([]api.NodePushResult, []Defects) {
	var live []string
	nodes := []api.NodePushResult{}
	members := r.pushTargets()
	for _, x := range members {
		nodes = append(nodes, api.NodePushResult{Name: x.Name, Down: !x.Alive})
		if x.Alive {
			live = append(live, x.Name)
		}
	}
	inventories := make([]Inventory, len(nodes))
	defects := make([]Defects, len(nodes))
	for _, result := range methodCheck.CallAll(ctx, r.failWhenDown(r.o.Node.Call), live, checkTimeout, q) {
		i := slices.IndexFunc(nodes, func(n api.NodePushResult) bool { return n.Name == result.Node })
		n := &nodes[i]
		c := result.Response
		switch err := result.Err; {
		case errors.Is(err, wire.ErrUnreachable):
			n.Down = true
		case err != nil:
			n.Invalid = true
			n.Error = err.Error()
		default:
			n.Output = c.Output
			n.Invalid = c.Invalid
			n.StopsMail = c.NoMailReason
			inventories[i] = c.Files
			if c.Questions == nil {
				c.Questions = api.NewQuestions("", c.Hazards...)
			}
			addObjections(n, c.Questions, push)
			defects[i] = c.Defects
		}
	}
	reportMissingFiles(nodes, members, inventories, push.Accepts(api.QuestionMissingFile))
	return nodes, defects
}
