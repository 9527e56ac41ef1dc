package reconcile

// Facts is the former name of ObservedState.
//
// Deprecated: Use [ObservedState].
type Facts = ObservedState
