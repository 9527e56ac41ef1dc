package api

import "context"

// ChartRequest asks for counts over time.
type ChartRequest struct {
	// Of is domain, host, client, login, sender or app, and Name says which one. Without them it is all mail.
	Of   string `json:"of,omitempty"`
	Name string `json:"name,omitempty"`
	// Last is hour (by the minute), day or week (by the hour); "" means day.
	Last string `json:"last,omitempty"`
}

// Chart has counts over time.
type Chart struct {
	StepSeconds int `json:"step_seconds"`
	// Points has one for each step, the oldest first. The last is not over: it is as of AsOf.
	Points []Point `json:"points"`
	AsOf   Time    `json:"as_of"`
	// Total is the sum of all points.
	Total Counts `json:"total"`
	// Partial: there were too many names to count them all, so that numbers may be too low.
	Partial bool `json:"partial,omitempty"`
}

// Point is the step that begins at a time.
type Point struct {
	At Time `json:"at"`
	Counts
	// Queue is how many messages were open; of an hour, in its fullest minute. nil: no node has looked.
	Queue *uint64 `json:"queue,omitempty"`
}

// Counts say what became of mail in some time.
type Counts struct {
	// Messages were accepted, for so many Recipients, with so many Bytes.
	Messages   uint64 `json:"messages"`
	Recipients uint64 `json:"recipients"`
	Bytes      uint64 `json:"bytes"`
	// Delivered, Deferred and Failed count recipients: Deferred each time, Failed with those that expired.
	Delivered uint64 `json:"delivered"`
	Deferred  uint64 `json:"deferred"`
	Failed    uint64 `json:"failed"`
	// Refused counts replies of 4yz and 5yz to clients.
	Refused uint64 `json:"refused"`
	// Bounces and Complaints came back about mail that was delivered.
	Bounces    uint64 `json:"bounces"`
	Complaints uint64 `json:"complaints"`
	// HalfWithinMS and MostWithinMS are the times in which 50 and 95 % of the deliveries arrived, rounded up
	// to 10 ms, 20 ms, 40 ms and so on.
	HalfWithinMS int64 `json:"half_within_ms,omitempty"`
	MostWithinMS int64 `json:"most_within_ms,omitempty"`
}

// TopRequest asks who had most mail.
type TopRequest struct {
	// By is login, client, sender, app, domain or host.
	By string `json:"by"`
	// Last is hour, day or week; "" means day.
	Last string `json:"last,omitempty"`
	// Order is recipients, messages, bytes, refused, deferred, failed, bounces, complaints or time; "" means
	// recipients.
	Order string `json:"order,omitempty"`
	// Limit is at most 1,000; 0 means 20.
	Limit int `json:"limit,omitempty"`
}

// Top is who had most mail.
type Top struct {
	Rows  []TopRow `json:"rows"`
	Since Time     `json:"since"`
	AsOf  Time     `json:"as_of"`
	// Names is how many were counted. Partial is as for a Chart.
	Names   int  `json:"names"`
	Partial bool `json:"partial,omitempty"`
}

// TopRow has the counts of a name, and those of the hour or day Before; of a week these are not kept.
type TopRow struct {
	Name string `json:"name"`
	Counts
	Before *Counts `json:"before,omitempty"`
}

// Chart asks for counts over time.
func (c *Client) Chart(ctx context.Context, q ChartRequest) (*Chart, error) {
	return call[Chart](ctx, c, "ChartShow", &q)
}

// Top asks who had most mail.
func (c *Client) Top(ctx context.Context, q TopRequest) (*Top, error) {
	return call[Top](ctx, c, "TopList", &q)
}
