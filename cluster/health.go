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
	storageErr     atomic.Pointer[error] // why the node has stopped acknowledging writes
	shutdownErr    atomic.Pointer[error] // why the node shut itself down; returned by Run
	stoodDownErr   atomic.Pointer[error] // why the node has stood down
	stoodDown      chan struct{}         // closed after stoodDownErr is set
	closePort      atomic.Pointer[context.CancelFunc]
	rejectedClones metric.Int64Counter // rejected clones of other members
}

// close closes the cluster port, which makes Run return.
func (h *failureState) close() {
	if closePort := h.closePort.Load(); closePort != nil {
		(*closePort)()
	}
}

// shutdownCause returns the error with which the node shut itself down, or nil.
func (h *failureState) shutdownCause() error {
	if err := h.shutdownErr.Load(); err != nil {
		return *err
	}
	return nil
}

// fatal marks the node's storage as untrustworthy and calls Options.OnFatal. Nothing is acknowledged afterward.
// It closes the port first, because a process that cannot exit would keep it open.
func (n *Node) fatal(err error) {
	if !n.failures.storageErr.CompareAndSwap(nil, &err) {
		return
	}
	n.failures.close()
	n.o.OnFatal(err)
}

// shutDown makes Run return err. The cluster continues without this node.
func (n *Node) shutDown(err error) {
	if !n.failures.storageErr.CompareAndSwap(nil, &err) {
		return
	}
	n.o.Log.Error("the node is shutting down", "err", err)
	n.failures.shutdownErr.Store(&err)
	n.failures.close()
}

// failure returns an error wrapping ErrStopped once fatal, shutDown or standDown has been called, and nil before.
func (n *Node) failure() error {
	if err := n.failures.storageErr.Load(); err != nil {
		return errutil.Mark(fmt.Errorf("this node has stopped: %w", *err), group.ErrStopped)
	}
	return nil
}

// Healthy reports whether the node can lead and deliver: its storage works, and disk writes complete within a
// second.
func (n *Node) Healthy() bool { return n.failure() == nil && !n.disk.IsSlow() }
