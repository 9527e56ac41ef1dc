// Package dependency identifies the external services that a node needs to accept mail, and attributes errors to
// them.
package dependency

import (
	"context"
	"errors"
	"sync/atomic"
)

// Kind is a class of services. Nodes exchange its values, so they never change.
type Kind string

// The kinds of services.
const (
	Filter        Kind = "filter"
	Lookup        Kind = "lookup"
	Login         Kind = "authentication backend"
	PolicyService Kind = "policy service"
	// Resource is memory or file descriptors, without which a node refuses every client.
	Resource Kind = "resource"
)

// ID names a service as the configuration does. A policy service is named by its addresses.
type ID struct {
	Kind Kind   `json:"kind"`
	Name string `json:"name"`
}

// String returns the kind and the name, such as "filter rspamd".
func (id ID) String() string { return string(id.Kind) + " " + id.Name }

// ErrNotConfigured means that the node's configuration does not have the service, or does not require it.
var ErrNotConfigured = errors.New("the service is not configured on this node")

// failure is an error that a service caused.
type failure struct {
	error
	id ID
}

// Unwrap returns the original error.
func (f *failure) Unwrap() error { return f.error }

// Blame returns err, with its text unchanged, as a failure of the service. It also notifies the Recorder of ctx.
func Blame(ctx context.Context, id ID, err error) error {
	if r, ok := ctx.Value(recorderKey{}).(*Recorder); ok {
		r.last.Store(&id)
	}
	return &failure{err, id}
}

// Cause returns the service that was blamed for err, if there is one.
func Cause(err error) (ID, bool) {
	if f, ok := errors.AsType[*failure](err); ok {
		return f.id, true
	}
	return ID{}, false
}

// Recorder finds the cause of a failure in code that reduces errors to text, as routers do.
type Recorder struct{ last atomic.Pointer[ID] }

type recorderKey struct{}

// Record returns a context whose calls of Blame are noted by the Recorder.
func Record(ctx context.Context) (context.Context, *Recorder) {
	r := &Recorder{}
	return context.WithValue(ctx, recorderKey{}, r), r
}

// Last returns the service that was blamed last, if any was.
func (r *Recorder) Last() (ID, bool) {
	if id := r.last.Load(); id != nil {
		return *id, true
	}
	return ID{}, false
}
