package availability

import (
	"context"
	"errors"
	"slices"
	"syscall"
	"time"

	"quorumta/bench/inject"
	"quorumta/internal/timeutil"
)

const (
	// bootTime is how long the first machine takes to return after a power cut.
	bootTime = 3 * time.Second
	// shutdownTime is the part of a reboot that precedes the outage. It is a node's default drain_grace.
	shutdownTime = 10 * time.Second
	// rebootOffset is the time between the beginnings of two reboots.
	rebootOffset = 5 * time.Second
)

// SurviveEvent is the name of the event in which an operator intervenes.
const SurviveEvent = "survive"

// event is something that happens to a relay. It always affects the machine that holds the address.
type event struct {
	name, description string
	// secondSite puts the address on the last machine, which is alone in the second site, instead of the first.
	secondSite bool
	// longTimeout lengthens the impatient client's timeout by the outage.
	longTimeout bool
	// extraDuration is how much longer than the outage the event lasts.
	extraDuration time.Duration
	// run causes the event, and repairs what can be repaired.
	run func(context.Context, *relay) error
}

// events lists all events. A lost site or a power cut discards unsynced writes. A kill or a freeze affects the mail
// server, but not keepalived. Postfix's health check is an SMTP session, and its planned restart stops keepalived
// first. Paused machines answer no packets.
var events = []event{
	{name: "restart", description: "Planned restart", run: restart},
	{name: "kill", description: "Server is killed", run: kill},
	{name: "freeze", description: "Server freezes", run: freeze},
	{name: "disk", description: "Disk is destroyed", run: destroyDisk},
	{name: "first-site", description: "First site is lost", run: loseFirstSite},
	{name: "second-site", description: "Second site is lost", run: loseSecondSite, secondSite: true},
	{name: "power", description: "Power cut, one machine returns", run: cutPower},
	{name: "pause", description: "All disks pause", run: pauseDisks, longTimeout: true},
	{name: "two-paused", description: "Two machines pause", run: pauseFirstSite},
	{name: "all-paused", description: "All machines pause", run: pauseAllMachines},
	{name: "reboots", description: "Two reboots overlap", run: rebootFirstSite, extraDuration: shutdownTime + rebootOffset},
	{name: "partition", description: "Brief partition", run: partition},
	{name: SurviveEvent, description: "First site is lost, and the operator runs `survive`", run: loseFirstSiteAndSurvive},
}

func restart(ctx context.Context, r *relay) error { return r.addressHolder.server.restart(ctx) }

func kill(ctx context.Context, r *relay) error {
	if err := r.addressHolder.processes.Kill(); err != nil {
		return err
	}
	if err := timeutil.SleepErr(ctx, r.o.Outage); err != nil {
		return err
	}
	return r.addressHolder.server.start()
}

func freeze(ctx context.Context, r *relay) error {
	signalGroup(r.addressHolder.processes, syscall.SIGSTOP)
	defer signalGroup(r.addressHolder.processes, syscall.SIGCONT)
	return timeutil.SleepErr(ctx, r.o.Outage)
}

// destroyDisk takes a machine away for good.
func destroyDisk(ctx context.Context, r *relay) error { return powerOff(ctx, r.addressHolder) }

// pauseDisks blocks writes on all machines, as shared storage does during a controller failover.
func pauseDisks(ctx context.Context, r *relay) error {
	err := concurrently(r.machines, func(m *machine) error { return m.disk.Freeze() })
	if err == nil {
		err = timeutil.SleepErr(ctx, r.o.Outage)
	}
	return errors.Join(err, concurrently(r.machines, func(m *machine) error { return m.disk.Thaw() }))
}

func pauseFirstSite(ctx context.Context, r *relay) error {
	return pauseMachines(ctx, r.o.Outage, r.firstSite())
}

func pauseAllMachines(ctx context.Context, r *relay) error {
	return pauseMachines(ctx, r.o.Outage, r.machines)
}

// pauseMachines suspends machines for a time, as a snapshot of virtual machines does.
func pauseMachines(ctx context.Context, duration time.Duration, machines []*machine) error {
	err := concurrently(machines, func(m *machine) error { return m.suspend(ctx) })
	if err == nil {
		err = timeutil.SleepErr(ctx, duration)
	}
	return errors.Join(err, concurrently(machines, func(m *machine) error { return m.resume(ctx) }))
}

// rebootFirstSite reboots the machines of the first site, without waiting for one to return before the next stops.
func rebootFirstSite(ctx context.Context, r *relay) error {
	return concurrently(r.firstSite(), func(m *machine) error {
		position := slices.Index(r.machines, m)
		if err := timeutil.SleepErr(ctx, time.Duration(position)*rebootOffset); err != nil {
			return err
		}
		end := time.Now().Add(shutdownTime + r.o.Outage)
		if err := m.server.shutDown(ctx); err != nil {
			return err
		}
		if err := m.syncDisk(ctx); err != nil {
			return err
		}
		return interrupt(ctx, time.Until(end), m)
	})
}

// partition drops all packets between the machines, including VRRP, for half of the outage. The client and the next
// hop still reach every machine.
func partition(ctx context.Context, r *relay) error {
	var ways []inject.Path
	var network inject.Lab // without the other relay, which has its own schedule
	for i, m := range r.machines {
		network.Hosts = append(network.Hosts, m.host)
		for _, peer := range r.machines[:i] {
			ways = append(ways, inject.PathsBetween(m.host, peer.host)...)
		}
	}
	end := time.Now().Add(r.o.Outage / 2)
	if err := network.Partition(ctx, ways...); err != nil {
		return err
	}
	if err := timeutil.SleepErr(ctx, time.Until(end)); err != nil {
		return err
	}
	return network.Heal(ctx)
}

func loseFirstSite(ctx context.Context, r *relay) error {
	return interrupt(ctx, r.o.Outage, r.firstSite()...)
}

// loseFirstSiteAndSurvive is loseFirstSite with an operator who reacts after a quarter of the outage.
func loseFirstSiteAndSurvive(ctx context.Context, r *relay) error {
	lost := make(chan error, 1)
	go func() { lost <- loseFirstSite(ctx, r) }()
	err := timeutil.SleepErr(ctx, r.o.Outage/4)
	if err == nil {
		err = r.secondSite().server.survive(ctx)
		r.commandEnded = time.Now()
	}
	return errors.Join(err, <-lost)
}

func loseSecondSite(ctx context.Context, r *relay) error {
	return interrupt(ctx, r.o.Outage, r.secondSite())
}

// cutPower turns all machines off. The one in the second site returns first.
func cutPower(ctx context.Context, r *relay) error {
	first := make(chan error, 1)
	go func() { first <- interrupt(ctx, bootTime, r.secondSite()) }()
	err := loseFirstSite(ctx, r)
	return errors.Join(err, <-first)
}

// interrupt turns machines off for a time.
func interrupt(ctx context.Context, duration time.Duration, machines ...*machine) error {
	end := time.Now().Add(duration)
	if err := powerOff(ctx, machines...); err != nil {
		return err
	}
	if err := timeutil.SleepErr(ctx, time.Until(end)); err != nil {
		return err
	}
	return concurrently(machines, func(m *machine) error { return m.powerOn(ctx) })
}

func powerOff(ctx context.Context, machines ...*machine) error {
	return concurrently(machines, func(m *machine) error { return m.powerOff(ctx) })
}
