package api

// Upgrade is the answer of "cluster upgrade status". A level is a set of kinds
// of events.
type Upgrade struct {
	// Level is the newest that may be written, Ready the newest that all members
	// know, Newest what some member knows.
	Level   int       `json:"level"`
	Ready   int       `json:"ready"`
	Newest  int       `json:"newest"`
	Members []Release `json:"members"`
}

// Release is the program of a member.
type Release struct {
	Node    string `json:"node"`
	Version string `json:"version"`
	Level   int    `json:"level"`
}

// SkipRequest asks that no replica folds an entry.
type SkipRequest struct {
	Shard uint16 `json:"shard"`
	Index uint64 `json:"index"`
	// Force skips it although no replica that answers has stopped there.
	Force bool `json:"force,omitempty"`
}

// BackupRequest asks for a backup, of at most Rate bytes a second; 0 means no
// bound.
type BackupRequest struct {
	Rate int64 `json:"rate,omitempty"`
}

// BackupPart is a piece of the file, or a word about it.
type BackupPart struct {
	Data     []byte    `json:"data,omitempty"`
	Progress *Progress `json:"progress,omitempty"`
}

// Progress says how far a backup is: the shard that is copied, its number
// among how many, and its length in bytes.
type Progress struct {
	Shard uint16 `json:"shard"`
	Nth   int    `json:"nth"`
	Of    int    `json:"of"`
	Bytes int64  `json:"bytes"`
	// Node is whose replica it is.
	Node string `json:"node"`
}
