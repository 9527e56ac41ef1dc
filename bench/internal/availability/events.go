package availability

import (
	"context"
	"errors"
	"syscall"
	"time"

	"quorumta/internal/system/ctxtime"
)

// bootTime is how long the first machine takes to return after a power cut.
const bootTime = 3 * time.Second

// event is something that happens to a relay. It always affects the machine that holds the address.
type event struct {
	name, description string
	// secondSite puts the address on the last machine, which is alone in the second site, instead of the first.
	secondSite bool
	// patientClient lengthens the client's timeout by the outage.
	patientClient bool
	// run causes the event, and repairs what can be repaired.
	run func(context.Context, *relay) error
}

var events = []event{
	{name: "restart", description: "Planned restart", run: restart},
	{name: "kill", description: "Server is killed", run: kill},
	{name: "freeze", description: "Server freezes", run: freeze},
	{name: "disk", description: "Disk is destroyed", run: destroyDisk},
	{name: "first-site", description: "First site is lost", run: loseFirstSite},
	{name: "second-site", description: "Second site is lost", run: loseSecondSite, secondSite: true},
	{name: "power", description: "Power cut, one machine returns", run: cutPower},
	{name: "pause", description: "All disks pause", run: pauseDisks, patientClient: true},
}

func restart(ctx context.Context, r *relay) error { return r.holder.server.restart(ctx) }

func kill(ctx context.Context, r *relay) error {
	if err := r.holder.processes.Kill(); err != nil {
		return err
	}
	if err := ctxtime.Wait(ctx, r.o.Outage); err != nil {
		return err
	}
	return r.holder.server.start()
}

func freeze(ctx context.Context, r *relay) error {
	r.holder.signalServer(syscall.SIGSTOP)
	defer r.holder.signalServer(syscall.SIGCONT)
	return ctxtime.Wait(ctx, r.o.Outage)
}

// destroyDisk takes a machine away for good.
func destroyDisk(ctx context.Context, r *relay) error { return powerOff(ctx, r.holder) }

// pauseDisks blocks writes on all machines, as shared storage does during a controller failover.
func pauseDisks(ctx context.Context, r *relay) error {
	err := concurrently(r.machines, func(m *machine) error { return m.disk.Freeze() })
	if err == nil {
		err = ctxtime.Wait(ctx, r.o.Outage)
	}
	return errors.Join(err, concurrently(r.machines, func(m *machine) error { return m.disk.Thaw() }))
}

func loseFirstSite(ctx context.Context, r *relay) error {
	return interrupt(ctx, r.o.Outage, r.firstSite()...)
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
	if err := ctxtime.Wait(ctx, time.Until(end)); err != nil {
		return err
	}
	return concurrently(machines, func(m *machine) error { return m.powerOn(ctx) })
}

func powerOff(ctx context.Context, machines ...*machine) error {
	return concurrently(machines, func(m *machine) error { return m.powerOff(ctx) })
}
