package api

// SiteOutcomes is what a destination has recently done with its recipients.
type SiteOutcomes struct {
	// At is the time of this report.
	At Time `json:"at,omitzero"`
	// DeliveredAt is the time of the last delivery.
	DeliveredAt *Time `json:"delivered,omitempty"`
	// Undelivered counts the recipients that were deferred or rejected after that, the first of them at Since.
	// Domains lists a few of their domains.
	Undelivered int      `json:"undelivered,omitempty"`
	Since       *Time    `json:"since,omitempty"`
	Domains     []string `json:"domains,omitempty"`
	// Times holds the times of the last few of those recipients on one node, oldest first.
	Times []Time `json:"times,omitempty"`
	// WaitingSince is when mail last began to wait for the destination on one node, after none had.
	WaitingSince *Time `json:"waiting_since,omitempty"`
	// Replies holds the latest failures of each kind, newest first.
	Replies []SiteReply `json:"replies,omitempty"`
	// Error is the kind of the error in Site.Why.
	Error string `json:"error,omitempty"`
	// Stale means that the last attempt failed but no longer matters: its mail has left the queue or now goes
	// elsewhere.
	Stale bool `json:"stale,omitempty"`
	// Configured means that a router names the hosts, as opposed to an MX record.
	Configured bool `json:"configured,omitempty"`
	// Listed means that a current router lists the hosts as they are, without a table or a routing override.
	Listed bool `json:"listed,omitempty"`
	// Refusing means that a configured host refuses the node's address, account or certificate.
	Refusing bool `json:"refusing,omitempty"`
	// Limited means that Site.Reason only reports a limit on our rate or connections.
	Limited bool `json:"limited,omitempty"`
}

// SiteReply is the last of Count similar failures at a destination.
type SiteReply struct {
	Host  string `json:"host,omitempty"`
	Reply string `json:"reply"`
	// Error is the kind of error. Permanent is set for a rejection.
	Error     string `json:"error,omitempty"`
	Permanent bool   `json:"permanent,omitempty"`
	At        Time   `json:"at"`
	Count     int    `json:"count"`
	// Summary is Reply without addresses and words from the message's subject. Ordinary means that working hosts
	// cause such failures too.
	Summary  string `json:"summary,omitempty"`
	Ordinary bool   `json:"ordinary,omitempty"`
	// IsRateLimit means that it reports a limit on our rate or connections.
	IsRateLimit bool `json:"limit,omitempty"`
}

// SiteHang describes the sessions in which a destination has been silent for unusually long, but that have not timed
// out yet.
type SiteHang struct {
	Host string `json:"host"`
	// Error is the kind of error that a timeout would be.
	Error    string `json:"error"`
	Sessions int    `json:"sessions"`
	// Since is when the first of them began to wait, and NoticedAt when the last one had waited too long.
	Since     Time `json:"since"`
	NoticedAt Time `json:"noticed"`
}
