package fold

// Folded is the former name of Response.
//
// Deprecated: Use [Response].
type Folded = Response

// Labelled is the former name of MetadataSink.
//
// Deprecated: Use [MetadataSink].
type Labelled = MetadataSink

// Broken is the former name of Failures.
//
// Deprecated: Use [FSM.Failures].
func (f *FSM) Broken() <-chan error { return f.Failures() }

// Mend is the former name of ClearFailure.
//
// Deprecated: Use [FSM.ClearFailure].
func (f *FSM) Mend() { f.ClearFailure() }

// Newest is the former name of LatestConfiguration.
//
// Deprecated: Use [FSM.LatestConfiguration].
func (f *FSM) Newest() *Configuration { return f.LatestConfiguration() }
