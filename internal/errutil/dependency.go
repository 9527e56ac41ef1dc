package errutil

import (
	"context"
	"errors"
	"sync/atomic"
)

// DependencyKind is a class of services. Nodes exchange its values, so they never change.
type DependencyKind string

// The kinds of services.
const (
	DependencyFilter        DependencyKind = "filter"
	DependencyLookup        DependencyKind = "lookup"
	DependencyAuthBackend   DependencyKind = "authentication backend"
	DependencyPolicyService DependencyKind = "policy service"
	// DependencyResource is memory or file descriptors, without which a node refuses every client.
	DependencyResource DependencyKind = "resource"
)

// Dependency names a service as the configuration does. A policy service is named by its addresses.
type Dependency struct {
	Kind DependencyKind `json:"kind"`
	Name string         `json:"name"`
}

// String returns the kind and the name, such as "filter rspamd".
func (id Dependency) String() string { return string(id.Kind) + " " + id.Name }

// ErrDependencyNotConfigured means that the node's configuration does not have the service, or does not require it.
var ErrDependencyNotConfigured = errors.New("the service is not configured on this node")

// dependencyError is an error that a service caused.
type dependencyError struct {
	error
	id Dependency
}

// Unwrap returns the original error.
func (f *dependencyError) Unwrap() error { return f.error }

// WrapDependency returns err, with its text unchanged, as a failure of the service. It also notifies the DependencyRecorder of ctx.
func WrapDependency(ctx context.Context, id Dependency, err error) error {
	if r, ok := ctx.Value(recorderKey{}).(*DependencyRecorder); ok {
		r.last.Store(&id)
	}
	return &dependencyError{err, id}
}

// FailedDependency returns the service that was blamed for err, if there is one.
func FailedDependency(err error) (Dependency, bool) {
	if f, ok := errors.AsType[*dependencyError](err); ok {
		return f.id, true
	}
	return Dependency{}, false
}

// DependencyRecorder finds the cause of a failure in code that reduces errors to text, as routers do.
type DependencyRecorder struct{ last atomic.Pointer[Dependency] }

type recorderKey struct{}

// RecordDependencies returns a context whose calls of WrapDependency are noted by the DependencyRecorder.
func RecordDependencies(ctx context.Context) (context.Context, *DependencyRecorder) {
	r := &DependencyRecorder{}
	return context.WithValue(ctx, recorderKey{}, r), r
}

// Last returns the service that was blamed last, if any was.
func (r *DependencyRecorder) Last() (Dependency, bool) {
	if id := r.last.Load(); id != nil {
		return *id, true
	}
	return Dependency{}, false
}
