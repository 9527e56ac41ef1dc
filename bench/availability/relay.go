package availability

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"quorumta/bench/inject"
	"quorumta/bench/sink"
	"quorumta/internal/timeutil"
)

const (
	// margin is how long the client sends before the event and after its repair.
	margin = 5 * time.Second
	// hopMargin is how long the next hop is down before and after the event begins, so that mail is queued.
	hopMargin = 3 * time.Second
)

// relay is a set of machines behind one address, with its client and its next hop.
type relay struct {
	o            Options
	dir          string
	startServers func(context.Context, *relay) error
	machines     []*machine
	client       *inject.Host
	hop          *sink.Sink
	// addressHolder has the address before the event. Its keepalived has been running since checksBegan.
	addressHolder *machine
	checksBegan   time.Time
	// commandEnded is when the operator's command returned, or zero if the event has none.
	commandEnded time.Time
	tally        Tally
}

func (r *relay) firstSite() []*machine { return r.machines[:len(r.machines)-1] }

func (r *relay) secondSite() *machine { return r.machines[len(r.machines)-1] }

// start starts the servers, and gives the address to the machine that the event affects.
func (r *relay) start(ctx context.Context, e event) error {
	if err := r.startServers(ctx, r); err != nil {
		return err
	}
	r.addressHolder = r.machines[0]
	if e.secondSite {
		r.addressHolder = r.secondSite()
	}
	if err := r.addressHolder.startKeepalived(); err != nil {
		return err
	}
	r.checksBegan = time.Now()
	if err := await(ctx, r.addressHolder.host.Name+" to take the address", func() bool { return r.addressHolder.holdsAddress(ctx) }); err != nil {
		return err
	}
	return concurrently(r.machines, func(m *machine) error {
		// A power cut must not undo the installation.
		if err := m.syncDisk(ctx); err != nil || m == r.addressHolder {
			return err
		}
		return m.startKeepalived()
	})
}

// measure sends mail during an event, and sets r.tally.
func (r *relay) measure(ctx context.Context, e event) error {
	// The event falls between two health checks and between two messages, at the same point for both relays.
	start := r.checksBegan.Add(time.Since(r.checksBegan).Truncate(checkInterval) + checkInterval*3/2)
	eventTime := start.Add(margin - sendInterval/2)
	if err := timeutil.SleepErr(ctx, time.Until(start)); err != nil {
		return err
	}
	timeout := shortClientTimeout
	if e.longTimeout {
		timeout += r.o.Outage
	}
	var sent []submission
	var hopErr error
	var background sync.WaitGroup
	background.Go(func() { sent = r.sendFor(ctx, 2*margin+r.o.Outage+e.extraDuration) })
	background.Go(func() { hopErr = r.interruptHop(ctx, eventTime) })
	err := r.runEventAt(ctx, e, eventTime)
	background.Wait()
	if err := errors.Join(err, hopErr, r.logRefusals(sent, eventTime, timeout)); err != nil {
		return err
	}
	if sent[0].err != nil {
		return fmt.Errorf("%s refused mail before the event: %w", r.addressHolder.host.Name, sent[0].err)
	}
	return r.waitForDelivery(ctx, sent, timeout)
}

// runEventAt runs the event at the given time.
func (r *relay) runEventAt(ctx context.Context, e event, at time.Time) error {
	if err := timeutil.SleepErr(ctx, time.Until(at)-checkInterval); err != nil {
		return err
	}
	if !r.addressHolder.holdsAddress(ctx) {
		return fmt.Errorf("%s lost the address before the event; the host may be overloaded", r.addressHolder.host.Name)
	}
	if err := timeutil.SleepErr(ctx, time.Until(at)); err != nil {
		return err
	}
	return e.run(ctx, r)
}

// interruptHop closes the next hop's port around the given time.
func (r *relay) interruptHop(ctx context.Context, around time.Time) error {
	if err := timeutil.SleepErr(ctx, time.Until(around)-hopMargin); err != nil {
		return err
	}
	if err := r.hop.SetMode(sink.Mode{Action: sink.Refuse}); err != nil {
		return err
	}
	if err := timeutil.SleepErr(ctx, 2*hopMargin); err != nil {
		return err
	}
	return r.hop.SetMode(sink.Mode{})
}

// logRefusals writes the errors, and the replies that came after the timeout, to refused.log in the holder's directory.
func (r *relay) logRefusals(sent []submission, eventTime time.Time, timeout time.Duration) error {
	var log []byte
	for _, s := range sent {
		if !s.failsWithin(timeout) {
			continue
		}
		outcome := "accepted"
		if s.err != nil {
			outcome = s.err.Error()
		}
		log = fmt.Appendf(log, "%+.1f s %s: after %.1f s: %s\n", s.started.Sub(eventTime).Seconds(), s.id, s.duration.Seconds(), outcome)
	}
	return os.WriteFile(filepath.Join(r.addressHolder.dir, "refused.log"), log, 0o644)
}

// waitForDelivery updates r.tally until all mail has arrived and no queue can hold a duplicate, or Options.Settle has passed.
// It fails rather than count queued mail as lost.
func (r *relay) waitForDelivery(ctx context.Context, sent []submission, timeout time.Duration) error {
	deadline := time.Now().Add(r.o.Settle)
	for {
		expired := time.Now().After(deadline)
		// The queues are checked before the arrivals are counted, so that the count includes all mail that has left them.
		queuesEmpty := (expired || r.tally.Lost == 0) && r.queuesAreEmpty(ctx)
		if err := timeutil.SleepErr(ctx, time.Second); err != nil {
			return err
		}
		arrived := map[string]sink.Arrival{}
		err := r.hop.Each(func(s sink.Arrival) error {
			arrived[s.ID] = s
			return nil
		})
		r.tally = newTally(sent, arrived, timeout)
		r.tally.countAfterCommand(sent, r.commandEnded, timeout)
		if err != nil || (queuesEmpty && (expired || r.tally.Lost == 0)) {
			return err
		}
		if expired {
			return fmt.Errorf("%s or its peers still have queued mail after %v; try a longer --settle", r.addressHolder.host.Name, r.o.Settle)
		}
	}
}

// queuesAreEmpty reports whether no running machine has queued mail.
func (r *relay) queuesAreEmpty(ctx context.Context) bool {
	return !slices.ContainsFunc(r.machines, func(m *machine) bool { return !m.poweredOff && !m.server.isEmpty(ctx) })
}
