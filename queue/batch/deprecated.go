package batch

// Far is the former name of PipelineRoundTrip.
//
// Deprecated: Use [PipelineRoundTrip].
const Far = PipelineRoundTrip

// MostGroups is the former name of MaxGroups.
//
// Deprecated: Use [MaxGroups].
const MostGroups = MaxGroups

// Waiting is the former name of PendingGroup.
//
// Deprecated: Use [PendingGroup].
type Waiting = PendingGroup

// ErrNoOffice is the former name of ErrNoLeader.
//
// Deprecated: Use [ErrNoLeader].
var ErrNoOffice = ErrNoLeader

// ErrRepeats is the former name of ErrDuplicatePending.
//
// Deprecated: Use [ErrDuplicatePending].
var ErrRepeats = ErrDuplicatePending
