package api

import (
	"encoding/json"
	"strings"
)

// Sites is the state of destinations, both cluster-wide and on the responding node.
type Sites struct {
	// Suspensions lists operators' suspensions, and Throttles the adaptive throttling learned from replies. Both are
	// cluster-wide.
	Suspensions []SiteSuspension `json:"orders"`
	Throttles   []Throttle       `json:"lessons"`
	// Sites lists the responding node's destinations, and Cluster combines those of all responding nodes.
	Sites   []Site `json:"sites"`
	Cluster []Site `json:"cluster,omitempty"`
	// NextHops lists the next hops that the responding node's routers name, whether or not they have had mail. It is
	// set only if the request has no name.
	NextHops []ConfiguredHop `json:"configured_next_hops,omitempty"`
	// Reroutes lists the routing overrides for domains and next hops.
	Reroutes []Reroute `json:"reroutes,omitempty"`
	// WarmUps is the cluster-wide progress of IP addresses being warmed up.
	WarmUps []WarmUp `json:"warm_ups,omitempty"`
	// Waiting is the cluster's waiting mail.
	Waiting *WaitingMail `json:"waiting,omitempty"`
	// Stale lists the shards whose suspensions, routing overrides and throttling may be missing or out of date.
	Stale []uint16 `json:"stale,omitempty"`
}

// ConfiguredHop is a next hop that routers name.
type ConfiguredHop struct {
	// Key is as in HopBacklog.
	Key       string   `json:"key"`
	Routers   []string `json:"routers"`
	Suspended bool     `json:"suspended,omitempty"`
}

// WarmUp describes the latest day on which an IP address being warmed up had mail for a provider. It counts
// recipients across all nodes.
type WarmUp struct {
	Address  string `json:"address"`
	Provider string `json:"provider"`
	Date     string `json:"date"`
	// State is growing, held (replies are worse), stopped (for the rest of the day) or warm.
	State string `json:"state"`
	// Assigned recipients were given to the address, out of Limit. ReputationFailures ones were rejected because of our
	// sending rate, reputation or content.
	Limit              int `json:"limit"`
	Assigned           int `json:"assigned"`
	Delivered          int `json:"delivered"`
	ReputationFailures int `json:"blamed"`
}

// SiteSuspension is an operator's suspension of mail.
type SiteSuspension struct {
	// Subject is site, application, sender, domain or login, and Name selects one.
	Subject string `json:"subject"`
	Name    string `json:"name"`
	By      string `json:"by"`
	Reason  string `json:"why,omitempty"`
	At      Time   `json:"at"`
	Until   *Time  `json:"until,omitempty"`
	// Owner is the person whose pause or suspension of an application this is, as SuspendRequest.Owner names them.
	Owner string `json:"owner,omitempty"`
	// Pause is set if an application's team has made the suspension, and may therefore end it.
	Pause bool `json:"pause,omitempty"`
}

// State returns "paused" for a team's pause, and otherwise "suspended".
func (s *SiteSuspension) State() string {
	if s.Pause {
		return "paused"
	}
	return "suspended"
}

// Reroute is a routing override that sends mail to Hosts regardless of the routers. A request without hosts removes it.
type Reroute struct {
	// Domain selects the mail by its recipients. If it is "", NextHop selects the mail that the routers would send to a
	// configured next hop.
	Domain  string   `json:"domain"`
	NextHop string   `json:"next_hop,omitempty"`
	Hosts   []string `json:"hosts,omitempty"`
	By      string   `json:"by"`
	Reason  string   `json:"why,omitempty"`
	At      *Time    `json:"at,omitempty"`
	Until   *Time    `json:"until,omitempty"`
}

// Subject returns a phrase such as "domain example.com" or "next hop smtp.example.com".
func (r *Reroute) Subject() string {
	if r.NextHop != "" {
		return "next hop " + r.NextHop
	}
	return "domain " + r.Domain
}

// FirstHost returns the first of Hosts without a suffix such as "/mx", or "" if there is none.
func (r *Reroute) FirstHost() string {
	if len(r.Hosts) == 0 {
		return ""
	}
	host, _, _ := strings.Cut(r.Hosts[0], "/")
	return host
}

// SuspendedOutageAdvice is the advice for a destination that was failing when it was suspended.
const SuspendedOutageAdvice = "The destination is suspended, so it is not being tried and may have recovered. Resume it to find out."

// Throttle is an adaptive throttling entry for a destination. Its JSON has site, rule, pattern, reply, and one
// of suspend, connections and factor.
type Throttle struct {
	Details json.RawMessage `json:"lesson"`
	At      Time            `json:"at"`
	Until   *Time           `json:"until,omitempty"`
}

// Site is one node's state for a destination.
type Site struct {
	Key string `json:"key"`
	// BaseKey is the key without its source, if that differs from Key.
	BaseKey string   `json:"place,omitempty"`
	Hosts   []string `json:"hosts"`
	// Provider is the provider profile that matches the hosts.
	Provider string `json:"provider,omitempty"`
	// Limits describes the current limits, including adaptive throttling, such as "10 connections".
	Limits []string `json:"limits,omitempty"`
	// Connections counts those that are open or opening, and Limit is the current maximum.
	Connections int `json:"connections"`
	Limit       int `json:"limit"`
	// Waiting counts this node's jobs that are waiting for a connection. Sites.Waiting has all waiting mail.
	Waiting int `json:"waiting"`
	// Rules names the rules that apply. Share is this node's fraction of their rate limits, absent if none is
	// shared.
	Rules []string `json:"rules,omitempty"`
	Share *float64 `json:"share,omitempty"`
	// BackoffUntil is the end of the backoff after its hosts failed, and Reason the last error.
	BackoffUntil *Time  `json:"suspended,omitempty"`
	Reason       string `json:"why,omitempty"`
	// FailingSince is when the failures began. It remains set after the backoff until a connection succeeds.
	FailingSince *Time `json:"failing,omitempty"`
	// Hang describes the sessions that hang. In a combination of several nodes, it is set only if that is why the
	// destination is failing.
	Hang *SiteHang `json:"hang,omitempty"`
	// MailSuspended means that its mail is suspended by an operator or by adaptive throttling.
	MailSuspended bool `json:"ordered,omitempty"`
	// Recent is what it has recently done with recipients.
	Recent *SiteOutcomes `json:"recent,omitempty"`
}

// SitesRequest requests all destinations, or those whose key, host or provider is Name.
type SitesRequest struct {
	Name string `json:"name,omitempty"`
}

// SuspendRequest suspends or resumes mail. A caller who is limited to applications can only pause one of them, or end
// such a pause. Resuming counts the shared entries that it removes, and the node's destinations whose backoff ends.
type SuspendRequest struct {
	Subject string `json:"subject"`
	Name    string `json:"name"`
	// Resume resumes mail. For a destination it also ends adaptive throttling and backoff.
	Resume bool `json:"end,omitempty"`
	// Owner is the person whose pause or suspension of an application Resume ends. It defaults to the caller.
	Owner  string `json:"owner,omitempty"`
	Until  *Time  `json:"until,omitempty"`
	By     string `json:"by"`
	Reason string `json:"why,omitempty"`
}
