package api

import "context"

// CountRequest asks how many messages are open, or how many of those that are chosen.
type CountRequest struct {
	Selection
	// By has their recipients counted by age, too, and by "domain", "host" (the one that was tried
	// last) or "sender".
	By string `json:"by,omitempty"`
	// Limit is how many of these are told, those with the most recipients first; 0 means 100.
	Limit int `json:"limit,omitempty"`
}

// Totals are the counts over all shards.
type Totals struct {
	Total uint64 `json:"total"`
	// Due may be some seconds old where there are very many.
	Due      uint64 `json:"due"`
	Deferred uint64 `json:"deferred"`
	Held     uint64 `json:"held"`
	InFlight uint64 `json:"in_flight"`
	// Restored come from a backup and wait to be let go; they count as held.
	Restored uint64 `json:"restored,omitempty"`
	// Suspended are the shards that have such messages.
	Suspended []Suspension `json:"suspended,omitempty"`
	// Stale names shards that answered without their leader: what they have
	// accepted last may be missing.
	Stale []uint16 `json:"stale,omitempty"`
	// Ages is absent unless the request has By.
	Ages *Ages `json:"ages,omitempty"`
}

// Ages count open recipients by how old their messages are.
type Ages struct {
	By string `json:"by"`
	// Minutes are the ages up to which recipients are counted together.
	Minutes []int `json:"minutes"`
	// Recipients counts all, by age: one number for each of Minutes, and one for what is older.
	Recipients []uint64 `json:"recipients"`
	// Groups have those with the most recipients first; LeftOut is how many there are beside them.
	Groups  []AgeGroup `json:"groups"`
	LeftOut int        `json:"left_out,omitempty"`
}

// AgeGroup is a domain, a host or a sender.
type AgeGroup struct {
	Name       string   `json:"name"`
	Recipients []uint64 `json:"recipients"`
}

// Suspension is why messages of a shard wait that was restored from a backup.
type Suspension struct {
	Shard uint16 `json:"shard"`
	// At is when it was restored, By whom, from a Backup of what time.
	At     Time   `json:"at"`
	By     string `json:"by"`
	Backup Time   `json:"backup"`
}

// Count asks for the totals.
func (c *Client) Count(ctx context.Context, q CountRequest) (*Totals, error) {
	return call[Totals](ctx, c, "QueueCount", &q)
}
