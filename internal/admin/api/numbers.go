package api

import "context"

// BacklogRequest asks where mail waits.
type BacklogRequest struct {
	// Limit is how many domains are told, those with the most first; 0 means 100.
	Limit int `json:"limit,omitempty"`
}

// Backlog is where mail waits.
type Backlog struct {
	Domains []Waiting `json:"domains"`
	// Count is how many domains there are.
	Count int `json:"count"`
	// AsOf is as of when; it may be a while ago where very much waits.
	AsOf *Time `json:"as_of,omitempty"`
	// Missing says what did not answer, and why.
	Missing []string `json:"missing,omitempty"`
}

// Waiting is what waits for the recipients of a domain.
type Waiting struct {
	Domain string `json:"domain"`
	// Recipients are open; Held of them wait for somebody to release them.
	Recipients int `json:"recipients"`
	Held       int `json:"held,omitempty"`
	// Oldest is when the oldest message came, Next when one is tried next.
	Oldest Time  `json:"oldest"`
	Next   *Time `json:"next,omitempty"`
	// Host, Reply and Replied are the last answer: whose, what, and when.
	Host    string `json:"host,omitempty"`
	Reply   string `json:"reply,omitempty"`
	Replied *Time  `json:"replied,omitempty"`
}

// OutcomesRequest asks what attempts came to.
type OutcomesRequest struct {
	// Since and Until are rounded to hours; without them it is the last day.
	Since *Time `json:"since,omitempty"`
	Until *Time `json:"until,omitempty"`
	// Domain is that of the recipients; "" for all.
	Domain string `json:"domain,omitempty"`
	// Limit is of how many domains the sums are told, those with the most first; 0: none.
	Limit int `json:"limit,omitempty"`
}

// OutcomeList is what attempts came to, counted by recipients. It goes back as far as the history.
type OutcomeList struct {
	// Hours has each hour, also one in which nothing happened.
	Hours   []HourOutcomes   `json:"hours"`
	Domains []DomainOutcomes `json:"domains,omitempty"`
	// Missing says what did not answer, and why.
	Missing []string `json:"missing,omitempty"`
}

// Outcomes count recipients. Deferred counts each time that one was put off.
type Outcomes struct {
	Delivered uint64 `json:"delivered"`
	Deferred  uint64 `json:"deferred"`
	Failed    uint64 `json:"failed"`
	Expired   uint64 `json:"expired"`
}

// HourOutcomes are those of the hour that begins then.
type HourOutcomes struct {
	Hour Time `json:"hour"`
	Outcomes
}

// DomainOutcomes are those of a domain.
type DomainOutcomes struct {
	Domain string `json:"domain"`
	Outcomes
}

// Backlog asks where mail waits.
func (c *Client) Backlog(ctx context.Context, q BacklogRequest) (*Backlog, error) {
	return call[Backlog](ctx, c, "QueueBacklog", &q)
}

// Outcomes asks what attempts came to.
func (c *Client) Outcomes(ctx context.Context, q OutcomesRequest) (*OutcomeList, error) {
	return call[OutcomeList](ctx, c, "OutcomeList", &q)
}
