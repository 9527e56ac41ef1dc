package api

import "context"

// Rates is what is counted of what comes in.
type Rates struct {
	Counts []RateCount `json:"counts"`
	// Silent says which members did not tell what they have counted.
	Silent string `json:"silent,omitempty"`
}

// RateCount is what is counted under a key: by a rate of the configuration, or by what is
// remembered beside them, as greylisting is.
type RateCount struct {
	Rate string `json:"rate"`
	// What is messages, recipients, bytes, connections or failed_logins; "" for what is only
	// remembered.
	What string `json:"what,omitempty"`
	Key  string `json:"key"`
	Used int64  `json:"used"`
	// Limit is absent where there is none; it holds for PerSeconds.
	Limit      *int64 `json:"limit,omitempty"`
	PerSeconds int64  `json:"per_seconds,omitempty"`
	// First is when it was first seen, if it is only remembered.
	First *Time `json:"first,omitempty"`
	// Until is when all of it is forgotten.
	Until Time `json:"until"`
}

// RatesRequest asks for counts: of one rate, under one key, or all for "". Limit is how many at
// most; 0 means 100.
type RatesRequest struct {
	Rate  string `json:"rate,omitempty"`
	Key   string `json:"key,omitempty"`
	Limit int    `json:"limit,omitempty"`
}

// RateResetRequest has counts forgotten: all under a key, or those of one rate.
type RateResetRequest struct {
	Rate string `json:"rate,omitempty"`
	Key  string `json:"key"`
	By   string `json:"by"`
}

// Rates asks for counts, those that have used most of their limit first.
func (c *Client) Rates(ctx context.Context, q RatesRequest) (*Rates, error) {
	return call[Rates](ctx, c, "RateList", &q)
}

// ResetRate has counts forgotten, and says how many.
func (c *Client) ResetRate(ctx context.Context, q RateResetRequest) (int, error) {
	return count(call[Done](ctx, c, "RateReset", &q))
}
