package api

import (
	"slices"
	"strconv"
	"strings"
	"time"

	"quorumta/internal/netutil"
)

// WaitingMail is the mail that waits for delivery on all nodes, whether it has been tried or not. It includes mail that is
// being sent or is suspended, but not mail that is held or scheduled for later.
type WaitingMail struct {
	// Hops lists the next hops that have such mail, those with the most first. Omitted is the number omitted.
	Hops    []HopBacklog `json:"next_hops"`
	Omitted int          `json:"left_out,omitempty"`
	// Suspensions lists the suspensions that stop mail. SuspendedDue counts the due messages that are not sent for
	// that reason.
	Suspensions  []SuspensionBacklog `json:"suspensions,omitempty"`
	SuspendedDue uint64              `json:"suspended_due,omitempty"`
	// AsOf is when the mail was counted, which may be a while ago for a very large queue.
	AsOf *Time `json:"as_of,omitempty"`
	// Missing lists the shards that did not respond, and why. All counts are then lower bounds.
	Missing []string `json:"missing,omitempty"`
	// Unlocated counts the recipients whose MX hosts are not known yet. The counts of MX hosts are then lower bounds.
	Unlocated uint64 `json:"unlocated,omitempty"`
	// Unrouted counts the recipients whose routing has failed. The counts of all next hops are then lower bounds.
	Unrouted uint64 `json:"unrouted,omitempty"`
}

// HopBacklog is the mail that waits for one next hop. Mail that any of several upstreams may take counts for each.
type HopBacklog struct {
	// Key is the start of the keys of its destinations: the hosts, the transport and the TLS mode.
	Key        string `json:"key"`
	Messages   uint64 `json:"messages"`
	Recipients uint64 `json:"recipients"`
	// Oldest is when the oldest message was accepted.
	Oldest Time `json:"oldest"`
	// Domain is the recipients' domain if they all have the same.
	Domain string `json:"domain,omitempty"`
	// Configured means that a router or an operator has named the hosts.
	Configured bool `json:"configured,omitempty"`
	// Blocked means that the next hop is suspended, and that some of its mail has no other one.
	Blocked bool `json:"blocked,omitempty"`
}

// SuspensionBacklog counts the messages that a suspension stops.
type SuspensionBacklog struct {
	Subject  string `json:"subject"`
	Name     string `json:"name"`
	Messages uint64 `json:"messages"`
	// Held counts the other messages that it covers, which are held.
	Held uint64 `json:"held,omitempty"`
}

// WaitingCount is a number of waiting messages.
type WaitingCount struct {
	Messages uint64
	// AtLeast means that there may be more.
	AtLeast bool
	// Held counts further messages, which are held.
	Held uint64
}

// MayHaveMail reports whether any mail may be waiting.
func (a WaitingCount) MayHaveMail() bool { return a.Messages > 0 || a.AtLeast }

// String returns a clause such as "at least 2 messages wait".
func (a WaitingCount) String() string {
	return a.Describe(func(n uint64) string { return strconv.FormatUint(n, 10) })
}

// Describe is String with another format for numbers.
func (a WaitingCount) Describe(format func(uint64) string) string {
	var clauses []string
	add := func(n uint64, singular, plural string) {
		if n == 1 {
			clauses = append(clauses, "1 "+singular)
		} else if n > 1 {
			clauses = append(clauses, format(n)+" "+plural)
		}
	}
	add(a.Messages, "message waits", "messages wait")
	add(a.Held, "message is held", "messages are held")
	text := strings.Join(clauses, ", and ")
	switch {
	case text == "" && a.AtLeast:
		return "the amount of waiting mail is unknown"
	case text == "":
		return "no messages wait"
	case a.AtLeast:
		return "at least " + text
	}
	return text
}

// Hop returns the entry for the next hop of a destination, which is zero if there is none. w may be nil.
func (w *WaitingMail) Hop(key string) HopBacklog {
	if w != nil {
		key = netutil.NextHopKey(key)
		if i := slices.IndexFunc(w.Hops, func(h HopBacklog) bool { return h.Key == key }); i >= 0 {
			return w.Hops[i]
		}
	}
	return HopBacklog{}
}

// ForHop returns how much mail waits for the next hop of a destination. w may be nil. The count is a lower bound if a
// shard did not respond, the hop may have been omitted from the list, or some mail has no known next hop yet.
func (w *WaitingMail) ForHop(key string) WaitingCount {
	if w == nil {
		return WaitingCount{AtLeast: true}
	}
	h := w.Hop(key)
	omitted := h.Key == "" && w.Omitted > 0
	return WaitingCount{Messages: h.Messages, AtLeast: len(w.Missing) > 0 || omitted || w.Unrouted > 0 || (w.Unlocated > 0 && !h.Configured)}
}

// ForSuspension returns how much mail a suspension stops. w may be nil. The count is a lower bound if a shard did not
// respond, it predates the suspension, or mail with an unknown next hop may be affected.
func (w *WaitingMail) ForSuspension(suspension SiteSuspension) WaitingCount {
	if w == nil {
		return WaitingCount{AtLeast: true}
	}
	countedBefore := w.AsOf != nil && w.AsOf.Before(suspension.At.Time)
	count := WaitingCount{AtLeast: len(w.Missing) > 0 || countedBefore}
	if suspension.Subject == "site" {
		configured := slices.ContainsFunc(w.Hops, func(h HopBacklog) bool { return h.Configured && netutil.NextHopMatches(h.Key, suspension.Name) })
		count.AtLeast = count.AtLeast || w.Unrouted > 0 || (w.Unlocated > 0 && !configured)
	}
	for _, s := range w.Suspensions {
		if s.Subject == suspension.Subject && strings.EqualFold(s.Name, suspension.Name) {
			count.Messages += s.Messages
			count.Held += s.Held
		}
	}
	return count
}

// maxCountAge is the age from which the commands say when the waiting mail was counted.
const maxCountAge = 15 * time.Second

// AgeNote says when the mail was counted, or returns "" if that was shortly before now. w may be nil.
func (w *WaitingMail) AgeNote(now time.Time) string {
	if w == nil || w.AsOf == nil || now.Sub(w.AsOf.Time) < maxCountAge {
		return ""
	}
	return "the waiting mail was counted at " + w.AsOf.UTC().Format(time.RFC3339)
}

// WithWaitingHops returns the destinations, followed by one for each next hop in w that has mail, but that no node has
// used since it started. w may be nil.
func WithWaitingHops(sites []Site, w *WaitingMail) []Site {
	if w == nil {
		return sites
	}
	known := map[string]bool{}
	for i := range sites {
		known[netutil.NextHopKey(sites[i].Key)] = true
	}
	sites = slices.Clip(sites)
	for _, h := range w.Hops {
		if !known[h.Key] {
			sites = append(sites, Site{Key: h.Key, Hosts: []string{}, MailSuspended: h.Blocked, Recent: &SiteOutcomes{Configured: h.Configured}})
		}
	}
	return sites
}
