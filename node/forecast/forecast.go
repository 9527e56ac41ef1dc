// Package forecast plays the mail that is on record through the configuration in force and through another
// one, and says what would change. It is apart from package node, which gives it both, since it runs
// nothing and sends nothing.
package forecast

import (
	"context"
	"fmt"
	"io"
	"maps"
	"reflect"
	"slices"
	"strings"
	"time"

	"quorumta/internal/admin/api"
	"quorumta/internal/config"
	"quorumta/internal/mail"
	"quorumta/internal/policy"
	"quorumta/internal/refusals"
	"quorumta/queue"
	"quorumta/queue/event"
	"quorumta/queue/search/words"
	"quorumta/smtp"
)

// Options say what is played. All fields are needed but Details and Most.
type Options struct {
	Queue    *queue.Queue
	Refusals *refusals.Log
	// Today is the configuration in force, Tomorrow the other one.
	Today, Tomorrow *Configuration
	Since, Until    time.Time
	// Tell gets how far it is, every second; with Details, also the decisions that change or are unknown.
	Tell    func(*api.ForecastPart) error
	Details bool
	// Most is for how long mail is played; 0: all is.
	Most time.Duration
}

// recorded is mail on its way through both sides.
type recorded struct {
	smtp.Recorded
	// history is nil for a refusal. report is the message where we have written it ourselves.
	history *queue.History
	report  *event.Accepted
	// greylisted says of the keys that today's configuration asks for whether they were new.
	greylisted map[string]bool
}

// takenBy is the router that the history names for a recipient's delivery; "" where it has none.
func (m *recorded) takenBy(to mail.Address) string {
	if m.history == nil {
		return ""
	}
	all := slices.Clip(m.history.Accepted().Envelope.Recipients)
	for _, r := range m.history.Records {
		switch e := r.Event.(type) {
		case *event.Expanded:
			for i := range e.Into {
				all = append(all, e.Into[i].Recipient)
			}
		case *event.Edited:
			for i := range e.Add {
				all = append(all, e.Add[i].Recipient)
			}
		case *event.Delivered:
			if slices.ContainsFunc(e.Recipients, func(n uint32) bool { return int(n) < len(all) && all[n].Address == to }) {
				return e.Attempt.Router
			}
		}
	}
	return ""
}

// run is one forecast.
type run struct {
	Options
	sides [2]*side
	tally tally
	// now is the time of the mail at hand, which never goes back.
	now time.Time
	// began is when the run began, worked when it has last rested, told when it has last said how far it is.
	began, worked, told time.Time
	played              int
}

// Run plays the mail, and returns what would change.
func Run(ctx context.Context, o Options) (*api.Forecast, error) {
	r := &run{Options: o, began: time.Now(), worked: time.Now(), told: time.Now()}
	r.tally.keepsDetails = o.Details
	forgetOtherFilters(o.Today.File, o.Tomorrow)
	for i, c := range []*Configuration{o.Today, o.Tomorrow} {
		var err error
		if r.sides[i], err = newSide(c, i == 0); err != nil {
			return nil, err
		}
	}
	refused := o.Refusals.Read(words.Query{Terms: []words.Term{{Kind: words.Accepted, From: o.Since, Until: o.Until}}})
	refusal := func(one *refusals.Refusal) error { return r.refusal(ctx, one) }
	stale, err := o.Queue.Histories(ctx, queue.Span{From: queue.FirstID(o.Since), Before: queue.FirstID(o.Until)}, func(h *queue.History) error {
		if err := refused.Until(ctx, h.Records[0].At.Add(time.Millisecond), refusal); err != nil {
			return err
		}
		return r.message(ctx, h)
	})
	if err == nil && !r.late() {
		err = refused.Until(ctx, time.Time{}, refusal)
	}
	if err == queue.ErrEnough {
		err = nil
	}
	if err == nil && len(r.tally.details) > 0 {
		err = r.sendPart()
	}
	if err != nil {
		return nil, err
	}
	f := r.tally.forecast()
	f.Since, f.Until = api.Time{Time: o.Since}, api.Time{Time: o.Until}
	if len(stale) > 0 {
		f.Notes = append(f.Notes, "The newest mail may be missing: no leader is in reach for shards "+strings.Trim(fmt.Sprint(stale), "[]")+".")
	}
	for _, node := range slices.Sorted(maps.Keys(refused.Missing)) {
		f.Notes = append(f.Notes, "Missing: "+refused.Missing[node].Error()+".")
	}
	return f, nil
}

// forgetOtherFilters marks the filters of a configuration that are others than those of their names today.
func forgetOtherFilters(today *config.File, c *Configuration) {
	for i, row := range c.File.Filters {
		same := func(old config.Filter) bool {
			old.If, old.OnError, old.Size, old.Timeout = row.If, row.OnError, row.Size, row.Timeout
			return reflect.DeepEqual(old, row)
		}
		if !slices.ContainsFunc(today.Filters, same) {
			c.SMTP.Policy.Looks.Filters[i].Filter = nil
		}
	}
}

// message plays one that was accepted.
func (r *run) message(ctx context.Context, h *queue.History) error {
	a := h.Accepted()
	if a.Resent.Of != "" {
		return nil // no rule has decided about it
	}
	m := &recorded{history: h, Recorded: smtp.Recorded{
		At: h.Records[0].At, Node: a.Submitter.Node, Client: a.Client, Stage: "data", From: a.Envelope.From.String(),
		To: make([]string, len(a.Envelope.Recipients)), Inputs: policy.Inputs(a.Inputs), Subject: a.Subject, Stored: a.Size,
	}}
	for i := range m.To {
		m.To[i] = a.Envelope.Recipients[i].Address.String()
	}
	r.tally.message(h)
	switch {
	case a.Inputs != "" && r.Queue.HasContent(h):
		m.Content = func(size int64) (io.Reader, error) { return r.Queue.Sent(ctx, h, size) }
	case a.Inputs != "":
	case a.Client.Listener == "":
		m.report = a
	default:
		r.tally.lacks(m, len(m.To), "what rules were shown, since the mail came before the last upgrade was finished")
		return r.rest(ctx)
	}
	return r.play(ctx, m)
}

// refusal plays one, unless no configuration would have changed it.
func (r *run) refusal(ctx context.Context, one *refusals.Refusal) error {
	if one.Inputs == "" {
		return nil
	}
	m := &recorded{Recorded: smtp.Recorded{
		At: one.At, Node: one.Node, Stage: one.Stage, From: one.From, To: one.To, Inputs: policy.Inputs(one.Inputs),
		Client: event.Client{IP: one.Client, Name: one.Name, Helo: one.Helo, Login: one.Login, Listener: one.Listener},
	}}
	m.Refused.Rule, m.Refused.Reply = one.Rule, one.Reply
	r.tally.refusal(one.Count)
	if one.Count > 1 {
		r.tally.lacks(m, one.Count-1, "the recipients of refusals that came in floods, and were only counted")
	}
	return r.play(ctx, m)
}

func (r *run) play(ctx context.Context, m *recorded) error {
	if m.At.Before(r.now) {
		m.At = r.now
	}
	r.now = m.At
	before, err := r.sides[0].play(ctx, m)
	if err != nil {
		return err
	}
	after, err := r.sides[1].play(ctx, m)
	if err != nil {
		return err
	}
	r.tally.add(m, before, after)
	return r.rest(ctx)
}

const (
	// stint is how many messages are played between two looks at the clock.
	stint = 64
	// easy is how long clients may wait for the queue before a forecast gives way to them. It rests at most
	// mostRest times as long as it has worked.
	easy     = 50 * time.Millisecond
	mostRest = 9
	// mostDetails is how many decisions wait to be told.
	mostDetails = 1000
)

// rest gives way to mail, and says how far the run is.
func (r *run) rest(ctx context.Context) error {
	if r.played++; r.played%stint != 0 && len(r.tally.details) < mostDetails {
		return nil
	}
	if r.late() {
		return queue.ErrEnough
	}
	if strain := r.Queue.Strain(); strain > easy {
		select {
		case <-time.After(min(time.Since(r.worked)*min(strain/easy, mostRest), time.Second)):
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	var err error
	if time.Since(r.told) >= time.Second || len(r.tally.details) >= mostDetails {
		err = r.sendPart()
	}
	r.worked = time.Now()
	return err
}

func (r *run) late() bool { return r.Most > 0 && time.Since(r.began) > r.Most }

func (r *run) sendPart() error {
	part := &api.ForecastPart{Reached: &api.Time{Time: r.now}, Decisions: r.tally.details}
	r.told, r.tally.details = time.Now(), nil
	return r.Tell(part)
}
