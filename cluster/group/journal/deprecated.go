package journal

// Journal is the former name of LogStore.
//
// Deprecated: Use [LogStore].
type Journal = LogStore

// Mark is the former name of HighWaterMark.
//
// Deprecated: Use [HighWaterMark].
type Mark = HighWaterMark

// Labels is the former name of SnapshotMetadata.
//
// Deprecated: Use [SnapshotMetadata].
type Labels = SnapshotMetadata

// ErrRests is the former name of ErrLowDiskSpace.
//
// Deprecated: Use [ErrLowDiskSpace].
var ErrRests = ErrLowDiskSpace
