// Package forecast plays the mail that is on record through the configuration in force and through another
// one, and says what would change. It is apart from package node, which gives it both, since it runs
// nothing and sends nothing.
package forecast

import (
	"context"
	"reflect"
	"slices"
	"time"

	"quorumta/internal/admin/api"
	"quorumta/internal/admin/rejectlog"
	"quorumta/internal/config"
	"quorumta/internal/system/panics"
	"quorumta/mail"
	"quorumta/queue"
	"quorumta/queue/event"
	"quorumta/smtp"
)

// Options say what is played. All fields are needed but Details and Most.
type Options struct {
	Queue    *queue.Queue
	Refusals *rejectlog.Log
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
	// count is for how many refusals it stands. unplayable says that what rules were shown is not on record.
	count      int
	unplayable bool
	// fates are what the sides make of it: today's, and the other one.
	fates [2][]fate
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

// run is one forecast. The record is read, played through today's configuration, and played through the
// other one and added up: each by a goroutine, which hands the mail on in batches.
type run struct {
	Options
	sides [2]*side
	// tally and told, which is when the run has last said how far it is, belong to the last goroutine.
	tally tally
	told  time.Time
}

// Run plays the mail, and returns what would change.
func Run(ctx context.Context, o Options) (*api.Forecast, error) {
	r := &run{Options: o, told: time.Now()}
	r.tally.keepsDetails = o.Details
	forgetOtherFilters(o.Today.File, o.Tomorrow)
	for i, c := range []*Configuration{o.Today, o.Tomorrow} {
		var err error
		if r.sides[i], err = newSide(c, i == 0); err != nil {
			return nil, err
		}
	}
	var missing []string
	read, played := make(chan []*recorded, ahead), make(chan []*recorded, ahead)
	err := together(ctx,
		func(ctx context.Context) (err error) {
			defer close(read)
			missing, err = (&reader{Options: o, out: read}).read(ctx)
			return err
		},
		func(ctx context.Context) error {
			defer close(played)
			return r.playToday(ctx, read, played)
		},
		func(ctx context.Context) error { return r.playTomorrow(ctx, played) },
	)
	if err != nil {
		return nil, err
	}
	f := r.tally.forecast()
	f.Since, f.Until, f.Notes = api.Time{Time: o.Since}, api.Time{Time: o.Until}, append(f.Notes, missing...)
	return f, nil
}

// together runs the steps beside each other. The first that fails or panics ends the others.
func together(ctx context.Context, steps ...func(context.Context) error) error {
	ctx, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	var all panics.Group
	for _, step := range steps {
		all.Go(func() {
			err := context.Canceled // unless the step returns
			defer func() {
				if err != nil {
					stop(err)
				}
			}()
			err = step(ctx)
		})
	}
	all.Wait()
	return context.Cause(ctx)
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

// playToday plays the first side. It comes first since the other one learns from it what greylisting knew.
func (r *run) playToday(ctx context.Context, in <-chan []*recorded, out chan<- []*recorded) (err error) {
	for batch := range in {
		for _, m := range batch {
			if m.fates[0], err = r.sides[0].play(ctx, m); err != nil {
				return err
			}
		}
		if err := handOn(ctx, out, batch); err != nil {
			return err
		}
	}
	return nil
}

// mostDetails is how many decisions wait to be told.
const mostDetails = 1000

// playTomorrow plays the second side, adds up, and says how far the run is.
func (r *run) playTomorrow(ctx context.Context, in <-chan []*recorded) (err error) {
	var reached time.Time
	for batch := range in {
		due := time.Since(r.told) >= time.Second
		for _, m := range batch {
			if m.fates[1], err = r.sides[1].play(ctx, m); err != nil {
				return err
			}
			r.tally.add(m)
			if reached = m.At; due || len(r.tally.details) >= mostDetails {
				if due, err = false, r.sendPart(reached); err != nil {
					return err
				}
			}
		}
	}
	if len(r.tally.details) > 0 && ctx.Err() == nil {
		return r.sendPart(reached)
	}
	return nil
}

func (r *run) sendPart(reached time.Time) error {
	part := &api.ForecastPart{Reached: &api.Time{Time: reached}, Decisions: r.tally.details}
	r.told, r.tally.details = time.Now(), nil
	return r.Tell(part)
}

func handOn(ctx context.Context, out chan<- []*recorded, batch []*recorded) error {
	select {
	case out <- batch:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}
