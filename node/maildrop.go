package node

import (
	"context"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"

	"quorumta/config/value"
	"quorumta/sendmail"
	"quorumta/sendmail/submit"
	"quorumta/smtp"
	"quorumta/toolchain/inbound"
)

// runInbound runs the SMTP server until ctx ends. It also forwards the mail that the sendmail command left in
// drop directories while no node was accepting it.
func (n *node) runInbound(ctx context.Context) error {
	deadline := time.Now().Add(catchUpTimeout)
	n.awaitLeaders(ctx)
	n.configGate.awaitConfiguration(ctx, deadline)
	name := hostnamePublisher{Queue: n.queue, Hostname: n.startConfig.Hostname, Log: n.log}
	name.Publish(ctx) // before any mail for this name is accepted
	drops := n.drops.directories
	if err := registerDropWaitMetric(n.telemetry.Meter("smtp"), drops); err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(ctx)
	var following sync.WaitGroup
	defer following.Wait()
	defer cancel()
	following.Go(func() { name.Run(ctx) })
	following.Go(func() {
		defer n.forwardDropped(ctx, drops, nil)
		n.fallbackGate.awaitConfiguredOrSurviving(ctx)
		for ctx.Err() == nil {
			n.forwardDropped(ctx, drops, n.listeners.Load().All())
			select {
			case <-n.listenersChanged:
			case <-ctx.Done():
			}
		}
	})
	return n.smtp.Run(ctx)
}

// dropDirectories holds the running forwarders by directory. Only forwardDropped stores a map, and it never
// modifies a stored one.
type dropDirectories struct {
	running atomic.Pointer[map[string]dropForwarder]
}

// dropForwarder submits the mail in a drop directory to a listener.
type dropForwarder struct {
	*submit.Forwarder
	*component
	listener string
	// domain qualifies the listener's addresses.
	domain string
}

// current returns the running forwarders.
func (d *dropDirectories) current() map[string]dropForwarder {
	if running := d.running.Load(); running != nil {
		return *running
	}
	return nil
}

// forwardDropped starts and stops forwarders, so that each drop directory feeds the first listener that names
// it.
func (n *node) forwardDropped(ctx context.Context, drops *dropDirectories, listeners []value.Listener) {
	wanted := map[string]value.Listener{}
	for _, l := range slices.Backward(listeners) {
		wanted[l.DropDir()] = l
	}
	delete(wanted, "")
	next := map[string]dropForwarder{}
	for dir, f := range drops.current() {
		if wanted[dir].Name != f.listener {
			f.stop()
			continue
		}
		next[dir] = f
	}
	for dir, l := range wanted {
		forwarder, running := next[dir]
		if !running {
			f := &submit.Forwarder{Dir: submit.DropDir(dir), Sender: n.localSubmitter(l.Name), ReadCall: sendmail.ReadCall, Log: n.log.With("listener", l.Name)}
			forwarder = dropForwarder{Forwarder: f, listener: l.Name}
			forwarder.component = startComponent(ctx, nil, "drop directory", func(ctx context.Context) error { f.Run(ctx); return nil })
		}
		forwarder.domain = inbound.Submission(n.startConfig, l.Submission).Domain
		next[dir] = forwarder
	}
	drops.running.Store(&next)
}

// registerDropWaitMetric exports how long mail has been waiting in each drop directory.
func registerDropWaitMetric(m metric.Meter, drops *dropDirectories) error {
	_, err := m.Float64ObservableGauge("quorumta_smtp_folder_waiting", metric.WithUnit("s"),
		metric.WithDescription("How long mail left by the sendmail command has been waiting in a drop directory; by folder"),
		metric.WithFloat64Callback(func(_ context.Context, o metric.Float64Observer) error {
			for _, f := range drops.current() {
				o.Observe(f.BacklogAge(time.Now()).Seconds(), metric.WithAttributes(attribute.String("folder", string(f.Dir))))
			}
			return nil
		}))
	return err
}

// localSubmitter returns a function that makes an in-process sender to a listener, authenticated as the given
// UID.
func (n *node) localSubmitter(listener string) func(uid uint32) *submit.Sender {
	return func(uid uint32) *submit.Sender {
		return &submit.Sender{Host: n.startConfig.Hostname, Nodes: []submit.Node{{
			Name: "this node",
			Dial: func(context.Context) (net.Conn, error) {
				return n.smtp.Connect(listener, smtp.AuthenticatedConn{Account: smtp.AccountName(uid)})
			},
		}}}
	}
}
