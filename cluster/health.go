package cluster

import (
	"context"
	"fmt"
	"sync/atomic"

	"go.opentelemetry.io/otel/metric"

	"quorumta/cluster/group"
	"quorumta/internal/errutil"
)

// failureState records whether the node has failed, and why.
type failureState struct {
	failed    atomic.Pointer[error] // why the node has stopped acknowledging writes
	ended     atomic.Pointer[error] // why the node shut itself down; returned by Run
	closePort atomic.Pointer[context.CancelFunc]
	clones    metric.Int64Counter // rejected clones of other members
}

// close closes the cluster port, which makes Run return.
func (h *failureState) close() {
	if closePort := h.closePort.Load(); closePort != nil {
		(*closePort)()
	}
}

// shutdownCause returns the error with which the node shut itself down, or nil.
func (h *failureState) shutdownCause() error {
	if err := h.ended.Load(); err != nil {
		return *err
	}
	return nil
}

// fatal marks the node's storage as untrustworthy and calls Options.Fatal. Nothing is acknowledged afterward.
// It closes the port first, because a process that cannot exit would keep it open.
func (n *Node) fatal(err error) {
	if !n.health.failed.CompareAndSwap(nil, &err) {
		return
	}
	n.health.close()
	n.o.Fatal(err)
}

// shutDown makes Run return err. The cluster continues without this node.
func (n *Node) shutDown(err error) {
	if !n.health.failed.CompareAndSwap(nil, &err) {
		return
	}
	n.o.Log.Error("the node is shutting down", "err", err)
	n.health.ended.Store(&err)
	n.health.close()
}

// failure returns an error wrapping ErrStopped once fatal or shutDown has been called, and nil before.
func (n *Node) failure() error {
	if err := n.health.failed.Load(); err != nil {
		return errutil.Mark(fmt.Errorf("this node has stopped: %w", *err), group.ErrStopped)
	}
	return nil
}

// Healthy reports whether the node can lead and deliver: its storage works, and disk writes complete within a
// second.
func (n *Node) Healthy() bool { return n.failure() == nil && !n.disk.Slow() }
