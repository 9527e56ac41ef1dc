package api

// Upgrade is the response to "cluster upgrade status". A level is a format version, which determines the kinds
// of events that may be written.
type Upgrade struct {
	// FormatVersion is the enabled format version, CommonFormatVersion the newest that all members support, and NewestFormatVersion the newest
	// that any member supports.
	FormatVersion       int             `json:"level"`
	CommonFormatVersion int             `json:"ready"`
	NewestFormatVersion int             `json:"newest"`
	Members             []MemberVersion `json:"members"`
	// Waiting explains why the node has not raised an old format version yet. Missing names the members that it waits for.
	Waiting string   `json:"waiting,omitempty"`
	Missing []string `json:"missing,omitempty"`
}

// FinishUpgradeRequest finalizes an upgrade. With Without, it only makes a cluster that is waiting to leave an old format
// version proceed without these members.
type FinishUpgradeRequest struct {
	Without []string `json:"without,omitempty"`
}

// MemberVersion is the software version and format version of a member.
type MemberVersion struct {
	Node          string `json:"node"`
	Version       string `json:"version"`
	FormatVersion int    `json:"level"`
}

// SkipRequest makes all replicas of a shard skip a log entry. Unless Force is set, a replica must have stopped at
// that entry.
type SkipRequest struct {
	Shard uint16 `json:"shard"`
	Index uint64 `json:"index"`
	// Force skips the entry even if no responding replica has stopped at it.
	Force bool `json:"force,omitempty"`
}

// BackupRequest requests a backup at no more than Rate bytes per second; 0 means no limit.
type BackupRequest struct {
	BytesPerSecond int64 `json:"rate,omitempty"`
	// Secrets includes the secrets of the node that no stored configuration has.
	Secrets bool `json:"secrets,omitempty"`
}

// BackupPart is a chunk of the backup file or a progress report.
type BackupPart struct {
	Data     []byte          `json:"data,omitempty"`
	Progress *BackupProgress `json:"progress,omitempty"`
	// Omitted, in the last part, names what the backup leaves out.
	Omitted *[]string `json:"omitted,omitempty"`
}

// BackupProgress reports the shard being copied, its position (Position of ShardCount) and its size in bytes.
type BackupProgress struct {
	Shard      uint16 `json:"shard"`
	Position   int    `json:"nth"`
	ShardCount int    `json:"of"`
	Bytes      int64  `json:"bytes"`
	// Node is the node whose replica is copied.
	Node string `json:"node"`
}

// FinishUpgradeResponse is the status after an upgrade has been finalized.
type FinishUpgradeResponse struct {
	Upgrade
	// Changed is 0 if the format version was already enabled, and otherwise 1.
	Changed int `json:"changed"`
}
