package node

import (
	"context"
	"net"
	"slices"
	"sync"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"

	"quorumta/internal/sendmail/maildrop"
	"quorumta/internal/sendmail/submit"
	"quorumta/smtp/caller"
)

// runInbound runs the SMTP server until ctx ends. It also forwards the mail that the sendmail command left in
// drop directories while no node was accepting it.
func (n *node) runInbound(ctx context.Context) error {
	deadline := time.Now().Add(catchUpTimeout)
	n.awaitLeaders(ctx)
	n.awaitConfiguration(ctx, deadline)
	ctx, cancel := context.WithCancel(ctx)
	var dropped sync.WaitGroup
	defer dropped.Wait()
	defer cancel()
	var forwarders []*maildrop.Forwarder
	seen := map[string]bool{"": true}
	for _, l := range slices.Concat(n.file.Listeners, n.localListeners) {
		dir := l.DropDir()
		if seen[dir] {
			continue
		}
		seen[dir] = true
		f := &maildrop.Forwarder{Dir: maildrop.Dir(dir), Sender: n.localSubmitter(l.Name), Log: n.log.With("listener", l.Name)}
		forwarders = append(forwarders, f)
		dropped.Go(func() { f.Run(ctx) })
	}
	if err := registerDropWaitMetric(n.telemetry.Meter("smtp"), forwarders); err != nil {
		return err
	}
	return n.smtp.Run(ctx)
}

// registerDropWaitMetric exports how long mail has been waiting in each drop directory.
func registerDropWaitMetric(m metric.Meter, forwarders []*maildrop.Forwarder) error {
	_, err := m.Float64ObservableGauge("quorumta_smtp_folder_waiting", metric.WithUnit("s"),
		metric.WithDescription("How long mail left by the sendmail command has been waiting in a drop directory; by folder"),
		metric.WithFloat64Callback(func(_ context.Context, o metric.Float64Observer) error {
			for _, f := range forwarders {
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
		return &submit.Sender{Host: n.file.Hostname, Nodes: []submit.Node{{
			Name: "this node",
			Dial: func(context.Context) (net.Conn, error) {
				return n.smtp.Connect(listener, caller.Known{Account: caller.Name(uid)})
			},
		}}}
	}
}
