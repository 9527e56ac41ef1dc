package api

// ChartRequest requests mail counts over time.
type ChartRequest struct {
	// Kind is domain, host, client, login, sender, application or api-key, and Name selects one. Omit both for all mail.
	Kind string `json:"of,omitempty"`
	Name string `json:"name,omitempty"`
	// Period is hour (by the minute), day or week (by the hour); "" means day. For all mail it may also be
	// PeriodLive.
	Period string `json:"last,omitempty"`
}

// PeriodLive selects the last 15 minutes, by the second. Its points count only recipients and rejections.
const PeriodLive = "15m"

// Chart holds mail counts over time.
type Chart struct {
	StepSeconds int `json:"step_seconds"`
	// Points has one entry per step, oldest first. The last is incomplete and ends at AsOf.
	Points []ChartPoint `json:"points"`
	AsOf   Time         `json:"as_of"`
	// Total is the sum of all points.
	Total Counts `json:"total"`
	// Partial means that there were too many names to keep them all, so counts may be too low.
	Partial bool `json:"partial,omitempty"`
	// CountedSince is set if the node started within the period, so that earlier counts may be too low. Only PeriodLive
	// has it.
	CountedSince Time `json:"counted_since,omitzero"`
}

// ChartPoint holds the counts of the step that starts at At.
type ChartPoint struct {
	At Time `json:"at"`
	Counts
	// Queue is the number of queued messages; for an hour, the maximum of its minutes. It is nil if there was
	// no sample.
	Queue *uint64 `json:"queue,omitempty"`
	// NewLeaders counts the shards that got a new leader. Only PeriodLive has it.
	NewLeaders uint64 `json:"new_leaders,omitempty"`
}

// Counts holds the mail statistics of one period.
type Counts struct {
	// Messages, Recipients and Bytes count accepted mail. An alias counts as its members.
	Messages   uint64 `json:"messages"`
	Recipients uint64 `json:"recipients"`
	Bytes      uint64 `json:"bytes"`
	// Delivered, Deferred and Failed count recipients. Deferred counts every deferral, and Failed includes
	// expiry and an operator's bounce.
	Delivered uint64 `json:"delivered"`
	Deferred  uint64 `json:"deferred"`
	Failed    uint64 `json:"failed"`
	// Rejected counts 4xx and 5xx replies to clients.
	Rejected uint64 `json:"refused"`
	// Bounces and Complaints count feedback on delivered mail.
	Bounces    uint64 `json:"bounces"`
	Complaints uint64 `json:"complaints"`
	// MedianMS and P95MS are the median and p95 delivery latency, rounded up to 10 ms, 20 ms, 40 ms
	// and so on.
	MedianMS int64 `json:"half_within_ms,omitempty"`
	P95MS    int64 `json:"most_within_ms,omitempty"`
}

// SlowestClassMS is the highest value of MedianMS and P95MS. It stands for any latency above half of it.
const SlowestClassMS = 10 << 25

// AddFlow adds the recipients and rejections of o to c.
func (c *Counts) AddFlow(o *Counts) {
	c.Recipients += o.Recipients
	c.Delivered += o.Delivered
	c.Deferred += o.Deferred
	c.Failed += o.Failed
	c.Rejected += o.Rejected
}

// TopRequest requests a ranking of senders or destinations.
type TopRequest struct {
	// GroupBy is application, login, client, sender, api-key, domain or host. In this API, app is another name for api-key.
	GroupBy string `json:"by"`
	// Period is hour, day or week; "" means day.
	Period string `json:"last,omitempty"`
	// Order is recipients, messages, bytes, delivered, refused, deferred, failed, bounces, complaints or time; ""
	// means recipients.
	Order string `json:"order,omitempty"`
	// Limit is at most 1,000; 0 means 20.
	Limit int `json:"limit,omitempty"`
}

// TopResponse is a ranking of senders or destinations.
type TopResponse struct {
	Rows  []TopRow `json:"rows"`
	Since Time     `json:"since"`
	AsOf  Time     `json:"as_of"`
	// NameCount is the number of names before the limit was applied. Partial is as in Chart.
	NameCount int  `json:"names"`
	Partial   bool `json:"partial,omitempty"`
	// Down lists the members that are unresponsive. Mail that only they have counted is not included.
	Down []string `json:"down,omitempty"`
}

// TopRow holds the counts of one name. Before covers the previous hour or day, and is absent for a week.
type TopRow struct {
	Name string `json:"name"`
	Counts
	Previous *Counts `json:"before,omitempty"`
}
