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

// A push may take itself back. Before its configuration is kept, an item of another name is, whose content is
// the configuration before, and whose label says until when it has to be confirmed. Every node watches that.
// To confirm it, or to take it back, is to keep another such item in its place, which only one can do. Whoever
// sees that it is to be taken back pushes the content.

const (
	unconfirmedItem = "configuration to confirm"
	// watchEvery is how often a node looks whether a push has to be taken back.
	watchEvery = 500 * time.Millisecond
	// orderBound is how long one step of that may take: the node that leads may have died.
	orderBound = 2 * time.Second
	// toldFor is for how long the status says that a push was taken back.
	toldFor = 24 * time.Hour
)

// What has become of a push that was to be confirmed.
const (
	stateOpen      = ""
	stateConfirmed = "confirmed"
	stateBack      = "back"
)

// probation is the label of such an item.
type probation struct {
	// Digest is that of the configuration, and After the number of the one before it; 0 for none.
	Digest string `json:"digest"`
	After  uint64 `json:"after"`
	// Since is when it was pushed, and Until by when it has to be confirmed, in Unix seconds.
	Since int64 `json:"since"`
	Until int64 `json:"until"`
	// Most are the shares beyond which it is taken back at once.
	Most  api.Shares `json:"most"`
	State string     `json:"state,omitempty"`
	// Why says why it is taken back.
	Why string `json:"why,omitempty"`
}

// watched is a push that was to be confirmed.
type watched struct {
	probation
	// item has the label, and pushed is its configuration; of number 0 where that was never kept.
	item, pushed cluster.Item
	// runs: no other configuration has been pushed since.
	runs bool
}

// watched is the newest one; the zero value where there is none.
func (r *Rollout) watched() (w watched) {
	m := r.o.Node.Map()
	if w.item = m.Newest(unconfirmedItem); w.item.Number == 0 || json.Unmarshal([]byte(w.item.Label), &w.probation) != nil {
		return watched{item: w.item}
	}
	for _, x := range m.Items {
		if x.Name == item && x.Number > w.After {
			if x.Label == w.Digest {
				w.pushed, w.runs = x, x.Number == m.Newest(item).Number
			}
			break
		}
	}
	return w
}

func (w *watched) open() bool { return w.runs && w.State == stateOpen }

// Unconfirmed is the push that waits to be confirmed, or the newest one if that is taken back; else nil.
func (r *Rollout) Unconfirmed() *api.Unconfirmed {
	w := r.watched()
	newest := r.o.Node.Map().Newest(item)
	back := w.State == stateBack && w.pushed.Number != 0 && (w.runs || newest.By == w.item.By && r.o.Now().Sub(time.Unix(newest.At, 0)) < toldFor)
	if !w.open() && !back {
		return nil
	}
	return &api.Unconfirmed{Number: w.pushed.Number, Until: api.Time{Time: time.Unix(w.Until, 0)}, Most: w.Most, TakenBack: w.Why}
}

// keepProbation keeps an item in the place of the one before.
func (r *Rollout) keepProbation(ctx context.Context, p probation, by string, content []byte, before cluster.Item) error {
	label, err := json.Marshal(p)
	if err != nil {
		return err
	}
	return r.o.Node.Keep(ctx, cluster.Item{Name: unconfirmedItem, Label: string(label), By: by}, content, before.Number, 1)
}

// prepare does what has to be on record before a configuration is kept in the place of another.
func (r *Rollout) prepare(ctx context.Context, q *api.PushRequest, text []byte, digest string, before cluster.Item) error {
	w := r.watched()
	switch {
	case q.ConfirmSeconds == 0 && w.item.Number != 0 && w.pushed.Number == 0 && w.State == stateOpen: // its push has failed
		w.State = stateConfirmed
		return r.keepProbation(ctx, w.probation, q.By, []byte(stateConfirmed), w.item)
	case q.ConfirmSeconds == 0:
		return nil
	case w.runs && w.State != stateConfirmed:
		return fmt.Errorf("configuration %d is still awaiting confirmation; first run quorumta cluster config confirm or quorumta cluster config rollback", w.pushed.Number)
	}
	var former []byte
	var err error
	if before.Number != 0 {
		_, former, err = r.text(ctx, before.Number)
	} else {
		var shared scope.Part
		_, shared, err = scope.Read(r.o.File)
		former = shared.Text
	}
	if err == nil {
		former, err = pack(former)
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
		Refused: mostShare(foretold.Before.Refused, foretold.After.Refused), Undelivered: mostShare(foretold.Before.Undelivered, foretold.After.Undelivered),
	}}
	return r.keepProbation(ctx, p, q.By, former, w.item)
}

// Confirm has the push stay that waits for that or, with Back, takes it back.
func (r *Rollout) Confirm(ctx context.Context, q api.ConfirmRequest) (*api.Unconfirmed, error) {
	w := r.watched()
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
		err = r.decideBack(ctx, w, told.TakenBack)
	} else {
		w.State = stateConfirmed
		err = r.keepProbation(ctx, w.probation, q.By, []byte(stateConfirmed), w.item)
	}
	if errors.Is(err, cluster.ErrOvertaken) {
		return nil, errors.New("the configuration was confirmed or rolled back at the same moment; run quorumta cluster config list to see the outcome")
	}
	return told, err
}

// decideBack puts on record that a push is to be taken back.
func (r *Rollout) decideBack(ctx context.Context, w watched, why string) error {
	former, err := r.o.Node.Content(ctx, w.item)
	if err != nil {
		return err
	}
	w.State, w.Why = stateBack, why
	return r.keepProbation(ctx, w.probation, fmt.Sprintf("%s, rolling back %d", r.o.Node.Name(), w.pushed.Number), former, w.item)
}

// takeBack pushes the configuration before.
func (r *Rollout) takeBack(ctx context.Context, w watched) error {
	former, err := r.o.Node.Content(ctx, w.item)
	if err != nil {
		return err
	}
	text, err := unpack(former)
	if err != nil {
		return err
	}
	shared, err := scope.Parse(text)
	if err != nil {
		return err
	}
	return r.o.Node.Keep(ctx, cluster.Item{Name: item, Label: shared.Digest, By: w.item.By}, former, w.pushed.Number, kept)
}

// watch takes pushes back that have to be, until ctx ends.
func (r *Rollout) watch(ctx context.Context) {
	said := ""
	for ctx.Err() == nil {
		changed := r.o.Node.MapChanged()
		w := r.watched()
		var again <-chan time.Time
		if r.counts.follow(w, r.running()); w.runs && w.State != stateConfirmed {
			again = time.After(watchEvery)
			err := r.look(ctx, w)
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

// look does the next step of taking a push back, if one is due.
func (r *Rollout) look(ctx context.Context, w watched) error {
	why := "it was not confirmed in time"
	if w.State == stateOpen && r.o.Now().Unix() < w.Until {
		if why = r.countAll(ctx, w.pushed.Number).beyond(w.Most); why == "" {
			return nil
		}
	}
	ctx, cancel := context.WithTimeout(ctx, orderBound)
	defer cancel()
	if w.State == stateBack {
		return r.takeBack(ctx, w)
	}
	err := r.decideBack(ctx, w, why)
	if err == nil {
		r.o.Log.Warn("rolling back configuration", "number", w.pushed.Number, "why", why)
		r.o.TakenBack(ctx, w.pushed.Number, why)
	}
	return err
}
