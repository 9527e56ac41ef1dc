package rollout

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"quorumta/cluster"
	"quorumta/cluster/jsoncall"
	"quorumta/internal/admin/api"
	"quorumta/internal/config/scope"
	"quorumta/node/rules"
)

// RPC methods. Their names and JSON may change only with the cluster's format version.
const (
	methodCheck = "configuration.check"
	methodState = "configuration.state"
)

const (
	// checkTimeout limits validation on the members, whose tables can be large.
	checkTimeout = 5 * time.Minute
	// applyTimeout is how long a push waits for the members to apply it.
	applyTimeout = 30 * time.Second
)

var errNothingShared = errors.New("nothing to push: the file contains no cluster-wide settings, such as policy or routers")

type (
	checkRequest struct {
		Text []byte `json:"text"`
	}
	checkResponse struct {
		Said  []string `json:"said"`
		Wrong bool     `json:"wrong"`
		Stops string   `json:"stops,omitempty"`
	}
	stateResponse struct {
		Digest string `json:"digest"`
		Error  string `json:"error"`
	}
)

// state returns the digest of the running configuration and the last error in applying a push.
func (r *Rollout) state() stateResponse {
	r.mu.Lock()
	defer r.mu.Unlock()
	s := stateResponse{Digest: r.runs}
	if r.failed != nil {
		s.Error = r.failed.Error()
	}
	return s
}

// Own returns this node's configuration state for the cluster status.
func (r *Rollout) Own() *api.Configuration {
	s, unread := r.state(), r.fileDiffersFromRunning()
	c := &api.Configuration{Digest: s.Digest, Unread: unread, Error: s.Error}
	for _, x := range r.o.Node.Map().Items {
		if x.Name == configItem && x.Label == s.Digest {
			c.Number = x.Number
		}
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	c.Restart = r.restart
	return c
}

// List returns the configurations stored in the cluster, oldest first.
func (r *Rollout) List() []api.Pushed {
	all := []api.Pushed{}
	for _, x := range r.o.Node.Map().Items {
		if x.Name == configItem {
			all = append(all, toAPIPushed(x))
		}
	}
	return all
}

// toAPIPushed converts a stored configuration's item to its API form.
func toAPIPushed(x cluster.Item) api.Pushed {
	return api.Pushed{Number: x.Number, Digest: x.Label, By: x.By, At: api.Time{Time: time.Unix(x.At, 0)}}
}

// loadStored returns a stored configuration's item and text. Number 0 means the newest.
func (r *Rollout) loadStored(ctx context.Context, number uint64) (x cluster.Item, text []byte, err error) {
	x = r.o.Node.Map().Newest(configItem)
	for _, other := range r.o.Node.Map().Items {
		if other.Name == configItem && other.Number == number {
			x = other
		}
	}
	if x.Number == 0 || number != 0 && x.Number != number {
		return x, nil, fmt.Errorf("configuration %d does not exist; run quorumta cluster config list to see the retained configurations", number)
	}
	content, err := r.o.Node.Content(ctx, x)
	if err != nil {
		return x, nil, err
	}
	text, err = decompress(content)
	return x, text, err
}

// Show returns a stored configuration with its secrets hidden. Number 0 means the newest, or this node's file
// if none has been pushed.
func (r *Rollout) Show(ctx context.Context, number uint64) (*api.ShownConfiguration, error) {
	out := &api.ShownConfiguration{}
	x, text, err := r.loadStored(ctx, number)
	if number == 0 && x.Number == 0 {
		var shared scope.Part
		_, shared, err = scope.Read(r.o.File)
		text = shared.Text
	}
	if err != nil {
		return nil, err
	}
	if x.Number != 0 {
		out.Pushed = toAPIPushed(x)
	}
	text, err = rules.Conceal(text)
	out.Text = string(text)
	return out, err
}

// Push validates a configuration on all reachable members and, if none finds an error, stores it and waits for
// them to apply it.
func (r *Rollout) Push(ctx context.Context, q api.PushRequest) (*api.PushAnswer, error) {
	before, text := r.o.Node.Map().Newest(configItem), []byte(q.Text)
	if q.Number != 0 {
		var err error
		if _, text, err = r.loadStored(ctx, q.Number); err != nil {
			return nil, err
		}
	}
	shared, err := scope.Parse(text)
	if err != nil {
		return nil, err
	}
	if len(shared.Text) == 0 {
		return nil, errNothingShared
	}
	text = shared.Text // members that run an older version can read this form
	content, err := compress(text)
	if err != nil {
		return nil, err
	}
	out := &api.PushAnswer{Nodes: r.checkOnMembers(ctx, text)}
	for _, n := range out.Nodes {
		if n.Wrong || q.Check || n.Stops != "" && !q.Force {
			return out, nil
		}
	}
	x := cluster.Item{Name: configItem, Label: shared.Digest, By: q.By}
	if err = r.prepareRollback(ctx, &q, text, shared.Digest, before); err == nil {
		err = r.o.Node.Keep(ctx, x, content, before.Number, retainedConfigs)
	}
	if err != nil {
		if errors.Is(err, cluster.ErrOvertaken) {
			return nil, errors.New("another configuration was pushed at the same time; review it with quorumta cluster config show, then push again")
		}
		return nil, err
	}
	r.awaitApplied(ctx, shared.Digest, before.Number, out)
	for _, x := range r.pushedAfter(before.Number) {
		if x.Label == shared.Digest && out.Pushed.Number == 0 {
			out.Pushed = toAPIPushed(x)
		}
	}
	if q.ConfirmSeconds > 0 {
		out.Unconfirmed = r.Unconfirmed()
	}
	return out, nil
}

// pushedAfter returns the configurations with a higher number.
func (r *Rollout) pushedAfter(number uint64) (later []cluster.Item) {
	for _, x := range r.o.Node.Map().Items {
		if x.Name == configItem && x.Number > number {
			later = append(later, x)
		}
	}
	return later
}

// checkOnMembers validates text on all live members concurrently.
func (r *Rollout) checkOnMembers(ctx context.Context, text []byte) []api.PushedNode {
	ctx, cancel := context.WithTimeout(ctx, checkTimeout)
	defer cancel()
	nodes := []api.PushedNode{}
	members := r.o.Node.Nodes()
	for _, x := range members {
		nodes = append(nodes, api.PushedNode{Name: x.Name, Away: !x.Alive})
	}
	var asking sync.WaitGroup
	for i := range nodes {
		n := &nodes[i]
		if n.Away {
			continue
		}
		asking.Go(func() {
			var c checkResponse
			err := jsoncall.Call(r.o.Node.Call).Do(ctx, n.Name, methodCheck, checkRequest{text}, &c)
			switch {
			case errors.Is(err, cluster.ErrNoMethod):
				n.Wrong, n.Error = true, "this node runs an older version that does not support configuration pushes; upgrade it first"
			case errors.Is(err, cluster.ErrUnreachable):
				n.Away = true
			case err != nil:
				n.Wrong, n.Error = true, err.Error()
			default:
				n.Said, n.Wrong, n.Stops = c.Said, c.Wrong, c.Stops
			}
		})
	}
	asking.Wait()
	return nodes
}

// awaitApplied waits until the responsive members run the push with this digest, which follows number before.
// A later push or applyTimeout ends the wait.
func (r *Rollout) awaitApplied(ctx context.Context, digest string, before uint64, out *api.PushAnswer) {
	ctx, cancel := context.WithTimeout(ctx, applyTimeout)
	defer cancel()
	tick := time.NewTicker(100 * time.Millisecond)
	defer tick.Stop()
	for {
		waits := false
		for i := range out.Nodes {
			n := &out.Nodes[i]
			if n.Away || n.Runs {
				continue
			}
			var s stateResponse
			err := jsoncall.Call(r.o.Node.Call).Do(ctx, n.Name, methodState, struct{}{}, &s)
			if n.Runs, n.Error = err == nil && s.Digest == digest, s.Error; n.Runs {
				n.Error = ""
			}
			waits = waits || !n.Runs
		}
		if pushes := len(r.pushedAfter(before)); !waits && pushes > 0 || pushes > 1 {
			return
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			return
		}
	}
}
