package counters

import (
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"
	"time"

	"quorumta/internal/timeutil"
)

// Member is a node of the cluster.
type Member struct {
	Name string
	// Boot distinguishes the node's runs; 0 if unknown.
	Boot uint64
	// Alive is set if the node has responded recently.
	Alive bool
}

const (
	// An unresponsive member is skipped for minBackoff, which doubles with each further failure up to
	// maxBackoff.
	minBackoff, maxBackoff = 2 * time.Second, 30 * time.Second
	// logInterval is the minimum time between two log messages about the same member.
	logInterval = time.Minute
)

// membership is an immutable snapshot of the cluster's membership.
type membership struct {
	// usable lists the usable members, including this node.
	usable []Member
	// memberCount is the number of all members, usable or not.
	memberCount int
	// order lists the usable members for each bucket, owner first.
	order [numBuckets][]Member
}

// rendezvousHash returns the sort key that gives each bucket its own order of members.
func rendezvousHash(name string, bucket int) string {
	sum := sha256.Sum256(fmt.Append(nil, bucket, " ", name))
	return string(sum[:])
}

// newMembership computes the order of the members for every bucket. It must be cheap, because an overloaded cluster rebuilds
// its membership snapshot after RPC timeouts.
func newMembership(all []Member, size int) *membership {
	v := &membership{usable: all, memberCount: size}
	hashes := make(map[string]string, len(all))
	for i := range v.order {
		for _, m := range all {
			hashes[m.Name] = rendezvousHash(m.Name, i)
		}
		v.order[i] = slices.Clone(all)
		slices.SortFunc(v.order[i], func(a, b Member) int {
			return strings.Compare(hashes[a.Name], hashes[b.Name])
		})
	}
	return v
}

// partner returns the member to which self sends its changes to a bucket: the owner or, if self is the owner,
// the holder of the copy.
func (v *membership) partner(bucket int, self string) (Member, bool) {
	for _, m := range v.order[bucket] {
		if m.Name != self {
			return m, true
		}
	}
	return Member{}, false
}

// isHolder reports whether the member is the bucket's owner or holds its copy.
func (v *membership) isHolder(bucket int, name string) bool {
	first := v.order[bucket]
	return slices.ContainsFunc(first[:min(2, len(first))], func(m Member) bool { return m.Name == name })
}

// backoff records how long one run of a member is skipped.
type backoff struct {
	boot            uint64
	duration        time.Duration
	until, loggedAt time.Time
}

// refreshMembership rebuilds c.membership if the set of usable members has changed.
func (c *Counters) refreshMembership() {
	c.mu.Lock()
	defer c.mu.Unlock()
	members := c.o.Members()
	now := time.Now()
	usable := slices.DeleteFunc(slices.Clone(members), func(m Member) bool {
		x := c.backoffs[m.Name]
		return m.Name != c.o.Node && (!m.Alive || (x.boot == m.Boot && now.Before(x.until)))
	})
	if !slices.ContainsFunc(usable, func(m Member) bool { return m.Name == c.o.Node }) {
		usable = append(usable, Member{Name: c.o.Node, Boot: c.o.Boot, Alive: true})
	}
	slices.SortFunc(usable, func(a, b Member) int { return strings.Compare(a.Name, b.Name) })
	if old := c.membership.Load(); old == nil || !slices.Equal(old.usable, usable) || old.memberCount != len(members) {
		c.membership.Store(newMembership(usable, max(len(members), 1)))
	}
}

// backOffMember excludes a member from the view for a while after a failed RPC.
func (c *Counters) backOffMember(node string, err error) {
	c.mu.Lock()
	x := c.backoffs[node]
	now := time.Now()
	if i := slices.IndexFunc(c.membership.Load().usable, func(m Member) bool { return m.Name == node }); i >= 0 {
		x.boot = c.membership.Load().usable[i].Boot
	}
	switch {
	case now.Before(x.until): // a concurrent RPC has already failed
	case now.Sub(x.until) < x.duration:
		x.duration = timeutil.Backoff{Min: minBackoff, Max: maxBackoff}.Next(x.duration)
	default:
		x.duration = minBackoff
	}
	x.until = now.Add(x.duration)
	shouldLog := now.Sub(x.loggedAt) > logInterval
	if shouldLog {
		x.loggedAt = now
	}
	c.backoffs[node] = x
	c.mu.Unlock()
	c.refreshMembership()
	if shouldLog {
		c.o.Log.Warn("a member is not responding; inbound rate limits are counted without it", "member", node, "error", err)
	}
}
