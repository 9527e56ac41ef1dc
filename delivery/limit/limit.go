package limit

import (
	"fmt"
	"sync"
	"time"
)

// Rule holds the configured limits for matching destinations. Zero means no limit.
type Rule struct {
	Name string
	// Connections is the cluster-wide limit, and PerNode the limit on each node.
	Connections, PerNode int
	// The rates are cluster-wide.
	MessagesPerMinute, MessagesPerHour, RecipientsPerMinute int
	// MessagesPerConnection and RecipientsPerMessage limit each connection and each transaction.
	MessagesPerConnection, RecipientsPerMessage int
	// Patterns configure adaptive throttling based on server replies.
	Patterns []Pattern
}

// Throttled returns a copy of r with adaptive throttling applied: limits are multiplied by factor if it is between 0
// and 1, and Connections is capped at connections unless that is 0. defaultConnections is the default connection limit,
// which is scaled if r has no cluster-wide limit.
func (r Rule) Throttled(connections int, factor float64, defaultConnections int) *Rule {
	if factor > 0 && factor < 1 {
		scale := func(n int) int {
			if n == 0 {
				return 0
			}
			return max(1, int(float64(n)*factor))
		}
		if r.Connections == 0 && !r.HasRateLimit() {
			r.Connections = defaultConnections
		}
		r.Connections = scale(r.Connections)
		r.PerNode = scale(r.PerNode)
		r.MessagesPerMinute = scale(r.MessagesPerMinute)
		r.MessagesPerHour = scale(r.MessagesPerHour)
		r.RecipientsPerMinute = scale(r.RecipientsPerMinute)
	}
	if connections > 0 && (r.Connections == 0 || connections < r.Connections) {
		r.Connections = connections
	}
	return &r
}

// Describe returns a phrase for each limit that r sets, such as "10 connections".
func (r *Rule) Describe() (words []string) {
	for _, x := range []struct {
		n    int
		text string
	}{
		{r.Connections, "connections"}, {r.PerNode, "connections per node"}, {r.MessagesPerMinute, "messages per minute"},
		{r.MessagesPerHour, "messages per hour"}, {r.RecipientsPerMinute, "recipients per minute"},
		{r.MessagesPerConnection, "messages per connection"}, {r.RecipientsPerMessage, "recipients per message"},
	} {
		if x.n > 0 {
			words = append(words, fmt.Sprintf("%d %s", x.n, x.text))
		}
	}
	return words
}

// IsShared reports whether r has a cluster-wide limit that the nodes must share.
func (r *Rule) IsShared() bool { return r.Connections > 0 || r.HasRateLimit() }

// HasRateLimit reports whether r sets a rate limit.
func (r *Rule) HasRateLimit() bool {
	return r.MessagesPerMinute > 0 || r.MessagesPerHour > 0 || r.RecipientsPerMinute > 0
}

// Destination describes a destination for matching against rules.
type Destination struct {
	// Key is the destination key, and Hosts are its host names.
	Key   string
	Hosts []string
	// Router and Domain come from the first message routed to the destination.
	Router, Domain string
	// Address is the source address, or "" if the system chooses.
	Address string
}

// Rules returns the rule for a destination and the rule for its source address. Either may be nil.
type Rules func(Destination) (site, address *Rule)

// NodeShare is this node's share of the cluster-wide rates: the fraction Share, with at most Nodes nodes sharing.
type NodeShare struct {
	Share float64
	Nodes int
}

// RateLimiter enforces the rate limits of one destination. It is safe for concurrent use.
type RateLimiter struct {
	mu                         sync.Mutex
	minute, hour, perRecipient bucket
}

// bucket is a token bucket. A message takes one token, or one per recipient. Reservations are deducted
// immediately, so tokens may be negative.
type bucket struct {
	tokens            float64
	filledAt, takenAt time.Time
}

// Reserve reserves capacity for a message with the given number of recipients, and returns how long it must wait.
// It reserves nothing and returns false if the wait would exceed maxWait or the node has no share.
func (p *RateLimiter) Reserve(r *Rule, share NodeShare, recipients int, now time.Time, maxWait time.Duration) (time.Duration, bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	rates := p.ratesLocked(r)
	var wait time.Duration
	for i := range rates {
		w, ok := rates[i].wait(share, recipients, now)
		if !ok {
			return 0, false
		}
		wait = max(wait, w)
	}
	if wait > maxWait {
		return 0, false
	}
	for i := range rates {
		rates[i].take(recipients)
		rates[i].bucket.takenAt = now.Add(wait)
	}
	return wait, true
}

// Release releases the capacity that Reserve reserved for a message that was not sent.
func (p *RateLimiter) Release(r *Rule, recipients int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, rate := range p.ratesLocked(r) {
		rate.take(-recipients)
	}
}

// Wait returns how long a message with one recipient would have to wait. ok is false if the node has no share
// of the rates. It changes nothing.
func (p *RateLimiter) Wait(r *Rule, share NodeShare, now time.Time) (wait time.Duration, ok bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	snapshot := RateLimiter{minute: p.minute, hour: p.hour, perRecipient: p.perRecipient}
	return snapshot.refillLocked(r, share, now)
}

// refillLocked refills the buckets, and returns the results of Wait.
func (p *RateLimiter) refillLocked(r *Rule, share NodeShare, now time.Time) (wait time.Duration, ok bool) {
	for _, rate := range p.ratesLocked(r) {
		w, ok := rate.wait(share, 1, now)
		if !ok {
			return 0, false
		}
		wait = max(wait, w)
	}
	return wait, true
}

// Ready reports whether a message with one recipient could be sent within the given time.
func (p *RateLimiter) Ready(r *Rule, share NodeShare, now time.Time, timeout time.Duration) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	wait, ok := p.refillLocked(r, share, now)
	return ok && wait <= timeout
}

// rate is one rate limit with its token bucket.
type rate struct {
	bucket *bucket
	limit  int
	period time.Duration
	// perRecipient is set if the limit counts recipients instead of messages.
	perRecipient bool
}

// ratesLocked returns the rate limits that r sets, each with its bucket.
func (p *RateLimiter) ratesLocked(r *Rule) []rate {
	all := [3]rate{
		{&p.minute, r.MessagesPerMinute, time.Minute, false},
		{&p.hour, r.MessagesPerHour, time.Hour, false},
		{&p.perRecipient, r.RecipientsPerMinute, time.Minute, true},
	}
	var active []rate
	for _, x := range all {
		if x.limit > 0 {
			active = append(active, x)
		}
	}
	return active
}

// burstFraction is the part of a limit that may be sent at once.
const burstFraction = 0.03

// burst returns the cluster-wide burst size: 3% of the limit or one per node, but at most half the limit.
func (r rate) burst(nodes int) float64 {
	whole := float64(r.limit)
	if r.isEvenlySpaced(nodes) {
		return 1
	}
	return min(max(whole*burstFraction, float64(nodes)), whole/2)
}

// isEvenlySpaced reports whether a single node sends one message at a time. The interval between messages then
// enforces the limit, and no message needs to be set aside for a burst.
func (r rate) isEvenlySpaced(nodes int) bool {
	return nodes == 1 && !r.perRecipient && float64(r.limit)*burstFraction < 1
}

// perSecond returns the cluster-wide rate at which tokens are added.
func (r rate) perSecond(nodes int) float64 {
	if r.isEvenlySpaced(nodes) {
		return float64(r.limit) * (1 - burstFraction) / r.period.Seconds()
	}
	return (float64(r.limit) - r.burst(nodes)) / r.period.Seconds()
}

// reservedTokens returns how much of the burst each node may keep regardless of its share. This preserves the
// message that a node had almost earned when its share moved to another node.
func (r rate) reservedTokens(nodes int) float64 { return min(1, r.burst(nodes)/float64(nodes)) }

// wait refills the bucket and returns the time until it has enough tokens for a message. It returns false if
// the node has no share.
func (r rate) wait(share NodeShare, recipients int, now time.Time) (time.Duration, bool) {
	b := r.bucket
	own := r.reservedTokens(share.Nodes)
	// A node that was idle for a whole period regains its reserve, even without a share. The exception is a
	// recipient debt, since one message may have used the tokens of many periods.
	idle := now.Sub(b.takenAt).Seconds() >= r.period.Seconds()*(1+burstFraction) // allows for the time to connect
	if idle && (b.tokens >= 0 || !r.perRecipient) {
		b.tokens = max(b.tokens, own)
	}
	if share.Share <= 0 { // tokens beyond the reserve now belong to other nodes
		b.tokens = min(b.tokens, own)
		b.filledAt = now
		return 0, false
	}
	burst := r.burst(share.Nodes)
	perSecond := r.perSecond(share.Nodes) * share.Share
	capacity := max(1, own+(burst-own*float64(share.Nodes))*share.Share)
	if b.filledAt.IsZero() {
		b.tokens = 1
	} else {
		b.tokens = min(capacity, b.tokens+perSecond*now.Sub(b.filledAt).Seconds())
	}
	b.filledAt = now
	need := 1.0
	if r.perRecipient { // a message that exceeds the bucket's capacity is sent when the bucket is full
		need = min(float64(recipients), capacity)
	}
	if b.tokens >= need {
		return 0, true
	}
	return time.Duration((need - b.tokens) / perSecond * float64(time.Second)), true
}

// take deducts the tokens for one message with the given number of recipients. A negative number refunds them.
func (r rate) take(recipients int) {
	b := r.bucket
	switch {
	case r.perRecipient:
		b.tokens -= float64(recipients)
	case recipients < 0:
		b.tokens++
	default:
		b.tokens--
	}
}
