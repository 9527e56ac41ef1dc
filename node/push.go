package node

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"sync"

	"go.opentelemetry.io/otel/metric"

	"quorumta/internal/admin"
	"quorumta/internal/admin/audit"
	"quorumta/internal/config"
	"quorumta/node/rollout"
	"quorumta/node/rules"
)

// pushes holds the node's state for cluster-wide configuration pushes.
type pushes struct {
	*rollout.Rollout
	// reloadRequests asks the main goroutine to reload. Each request carries a channel for the result.
	reloadRequests chan chan error
	// forecasting is held during an operator's impact preview.
	forecasting sync.Mutex
}

// wirePushes sets up sending and receiving configuration pushes.
func (n *node) wirePushes() error {
	n.pushes.reloadRequests = make(chan chan error)
	n.pushes.Rollout = rollout.New(rollout.Options{
		Node: n.cluster, File: n.file.Path(), Data: n.file.Data, Check: n.checkPushedFile, Reload: n.reloadNow, Log: n.log,
		Now: n.queue.Time, Foretell: n.previewBeforePush, TakenBack: n.auditRollback,
	}, n.file.Digest())
	n.admin.OfferConfigurations(admin.Configurations{
		Push: n.pushes.Push, Show: n.pushes.Show, List: n.pushes.List, Forecast: n.previewImpact, Confirm: n.pushes.Confirm, Unconfirmed: n.pushes.Unconfirmed,
	})
	_, err := n.telemetry.Meter("config").Int64ObservableGauge("quorumta_config_differs",
		metric.WithDescription("1 if the node's configuration differs from the most recently pushed one"),
		metric.WithInt64Callback(func(_ context.Context, o metric.Int64Observer) error {
			differs := int64(0)
			if n.pushes.Differs() {
				differs = 1
			}
			o.Observe(differs)
			return nil
		}))
	return err
}

// auditRollback records an automatic configuration rollback in the audit log.
func (n *node) auditRollback(ctx context.Context, number uint64, why string) {
	n.admin.Audit(ctx, audit.Act{By: "quorumta", What: "cluster config back", Why: why, Touched: []string{fmt.Sprint("configuration ", number)}, Count: 1})
}

// checkPushedFile validates a file as the check command does, and reports whether it would stop all mail.
func (n *node) checkPushedFile(ctx context.Context, path string) rollout.Findings {
	var out bytes.Buffer
	err := Check(ctx, path, n.file.Node, true, &out)
	if err != nil && !errors.Is(err, ErrPrinted) {
		fmt.Fprintln(&out, err)
	}
	found := rollout.Findings{Said: out.String(), Wrong: err != nil}
	if err == nil && whyNoMailAccepted(n.file.Path(), n.file.Node) == "" {
		found.Stops = whyNoMailAccepted(path, n.file.Node)
	}
	return found
}

// whyNoMailAccepted returns why the configuration at path would accept no mail. It returns "" if it accepts
// some or cannot be loaded.
func whyNoMailAccepted(path, node string) string {
	f, err := config.Load(path, node)
	if err != nil {
		return ""
	}
	return rules.Shut(f)
}

// reloadNow has the main goroutine reload the configuration, and returns the result.
func (n *node) reloadNow(ctx context.Context) error {
	done := make(chan error, 1)
	select {
	case n.pushes.reloadRequests <- done:
		return <-done
	case <-ctx.Done():
		return ctx.Err()
	}
}
