package api

// BacklogRequest requests the queued mail by recipient domain.
type BacklogRequest struct {
	// Limit is the number of domains returned, largest first; 0 means 100.
	Limit int `json:"limit,omitempty"`
	// NextHops also requests Backlog.Waiting, Backlog.Totals and DomainBacklog.NextHops.
	NextHops bool `json:"next_hops,omitempty"`
}

// Backlog is the queued mail by recipient domain.
type Backlog struct {
	Domains []DomainBacklog `json:"domains"`
	// Count is the total number of domains.
	Count int `json:"count"`
	// AsOf is when the backlog was counted, which may be a while ago for a very large queue.
	AsOf *Time `json:"as_of,omitempty"`
	// Missing lists the shards that did not respond, and why.
	Missing []string `json:"missing,omitempty"`
	// Waiting is the same mail by next hop.
	Waiting *WaitingMail `json:"waiting,omitempty"`
	// Totals was counted together with Waiting. It is nil unless all shards have counted it.
	Totals *QueueTotals `json:"totals,omitempty"`
}

// DomainBacklog is the backlog of one recipient domain.
type DomainBacklog struct {
	Domain string `json:"domain"`
	// Recipients counts the queued recipients, and Held those among them that await release.
	Recipients int `json:"recipients"`
	Held       int `json:"held,omitempty"`
	// Oldest is when the oldest message was accepted, and NextAttempt the time of the next attempt.
	Oldest      Time  `json:"oldest"`
	NextAttempt *Time `json:"next,omitempty"`
	// Host, Reply and RepliedAt are the source, text and time of the last reply.
	Host      string `json:"host,omitempty"`
	Reply     string `json:"reply,omitempty"`
	RepliedAt *Time  `json:"replied,omitempty"`
	// Error is the kind of the last failure. Deferred counts the recipients that have failed and will be
	// retried, which excludes held and suspended ones.
	Error    string `json:"error,omitempty"`
	Deferred int    `json:"deferred,omitempty"`
	// Suspended counts the recipients that have failed and are suspended.
	Suspended int `json:"suspended,omitempty"`
	// NextHops holds the keys of the next hops that its mail waits for.
	NextHops []string `json:"next_hops,omitempty"`
}

// IsStopped reports whether operators have suspended or held all of the domain's mail that has failed. Its errors may
// then be outdated.
func (d DomainBacklog) IsStopped() bool {
	return d.Deferred == 0 && (d.Suspended > 0 || (d.Held > 0 && d.Held == d.Recipients))
}

// OutcomesRequest requests counts of delivery outcomes.
type OutcomesRequest struct {
	// Since and Until are rounded down to hours. The default period is the last day.
	Since *Time `json:"since,omitempty"`
	Until *Time `json:"until,omitempty"`
	// Domain restricts the counts to one recipient domain.
	Domain string `json:"domain,omitempty"`
	// Limit is the number of per-domain totals returned, largest first; 0 means none.
	Limit int `json:"limit,omitempty"`
}

// OutcomeList holds delivery outcomes, counted by recipient. It goes back as far as the history.
type OutcomeList struct {
	// Hours has an entry for every hour, even an empty one.
	Hours   []HourOutcomes   `json:"hours"`
	Domains []DomainOutcomes `json:"domains,omitempty"`
	// Missing lists the shards that did not respond, and why.
	Missing []string `json:"missing,omitempty"`
}

// Outcomes counts recipients by outcome. Deferred counts every deferral.
type Outcomes struct {
	Delivered uint64 `json:"delivered"`
	Deferred  uint64 `json:"deferred"`
	Failed    uint64 `json:"failed"`
	Expired   uint64 `json:"expired"`
}

// HourOutcomes holds the outcomes of the hour that starts at Hour.
type HourOutcomes struct {
	Hour Time `json:"hour"`
	Outcomes
}

// DomainOutcomes holds the outcomes of one recipient domain.
type DomainOutcomes struct {
	Domain string `json:"domain"`
	Outcomes
}
