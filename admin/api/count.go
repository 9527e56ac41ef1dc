package api

// CountRequest counts all queued messages, or the selected ones.
type CountRequest struct {
	Selection
	// GroupBy also counts recipients by age, grouped by "domain", "host" (the last one tried), "sender" or
	// "application".
	GroupBy string `json:"by,omitempty"`
	// WithDrops also searches the drop directories of all nodes.
	WithDrops bool `json:"drop_directories,omitempty"`
	// Limit is the number of groups returned, largest first; 0 means 100.
	Limit int `json:"limit,omitempty"`
}

// QueueTotals are the counts over all shards.
type QueueTotals struct {
	Total uint64 `json:"total"`
	// Due may be a few seconds out of date if the queue is very large.
	Due      uint64 `json:"due"`
	Deferred uint64 `json:"deferred"`
	Held     uint64 `json:"held"`
	InFlight uint64 `json:"in_flight"`
	// Restored counts messages from a backup that await release. They also count as held.
	Restored uint64 `json:"restored,omitempty"`
	// Suspended lists the shards that have such messages.
	Suspended []RestoreSuspension `json:"suspended,omitempty"`
	// Stale lists shards that responded without a leader, so their newest messages may be missing.
	Stale []uint16 `json:"stale,omitempty"`
	// Drops is the selected mail that is not in the queue yet, if the request has WithDrops.
	Drops *DropReport `json:"drop_directories,omitempty"`
	// Ages is absent unless the request has By.
	Ages *Ages `json:"ages,omitempty"`
}

// Ages counts queued recipients by the age of their messages.
type Ages struct {
	GroupBy string `json:"by"`
	// Minutes holds the upper bounds of the age classes.
	Minutes []int `json:"minutes"`
	// Recipients holds the total for each class in Minutes, and one more for older mail.
	Recipients []uint64 `json:"recipients"`
	// Groups lists the largest groups first, and Omitted is the number omitted.
	Groups  []AgeGroup `json:"groups"`
	Omitted int        `json:"left_out,omitempty"`
}

// AgeGroup is the age distribution of one domain, host, sender or application.
type AgeGroup struct {
	Name       string   `json:"name"`
	Recipients []uint64 `json:"recipients"`
}

// RestoreSuspension describes a shard whose messages are suspended after a restore.
type RestoreSuspension struct {
	Shard uint16 `json:"shard"`
	// At and By say when and by whom it was restored, and Backup is the time of the backup.
	At     Time   `json:"at"`
	By     string `json:"by"`
	Backup Time   `json:"backup"`
}
