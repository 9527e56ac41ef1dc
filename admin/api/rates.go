package api

// Rates lists the inbound rate limit counters.
type Rates struct {
	Counts []RateCount `json:"counts"`
	// Unresponsive names the members that did not report their counters.
	Unresponsive string `json:"silent,omitempty"`
}

// RateCount is the state of one key: a counter of a configured rate limit, or an entry that is only
// remembered, as for greylisting.
type RateCount struct {
	Rate string `json:"rate"`
	// Unit is messages, recipients, bytes, connections or failed_logins, or "" for a remembered entry.
	Unit string `json:"what,omitempty"`
	Key  string `json:"key"`
	Used int64  `json:"used"`
	// Limit applies per PerSeconds, and is absent if there is none.
	Limit      *int64 `json:"limit,omitempty"`
	PerSeconds int64  `json:"per_seconds,omitempty"`
	// First is when a remembered entry was first seen.
	First *Time `json:"first,omitempty"`
	// Until is when the entry expires.
	Until Time `json:"until"`
}

// RatesRequest requests counters, optionally only those of one rate limit or key. Limit is the maximum number;
// 0 means 100.
type RatesRequest struct {
	Rate  string `json:"rate,omitempty"`
	Key   string `json:"key,omitempty"`
	Limit int    `json:"limit,omitempty"`
}

// RateResetRequest clears the counters of a key, optionally for only one rate limit.
type RateResetRequest struct {
	Rate string `json:"rate,omitempty"`
	Key  string `json:"key"`
	By   string `json:"by"`
}
