package counters

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"quorumta/cluster/wire"
)

// Member is a node of the cluster.
type Member struct {
	Name string
	// Boot tells one run of it from the next; 0 where that is not known.
	Boot uint64
	// Alive: it has answered lately.
	Alive bool
}

const (
	// rest is for how long a member that has not answered is passed over: twice as long each
	// time that it fails again, up to longestRest. One with an older program has longest rests.
	rest, longestRest = 2 * time.Second, 30 * time.Second
	// quiet is for how long the log is not told of a member again.
	quiet = time.Minute
)

// view is how a node sees the cluster. It does not change.
type view struct {
	// all are the members that can be asked, this one among them.
	all []Member
	// size counts those as well that cannot.
	size int
	// order has them for each bucket, its home first.
	order [buckets][]Member
}

// order is a hash by which members are put into an order that differs from bucket to bucket.
func order(name string, bucket int) string {
	sum := sha256.Sum256(fmt.Append(nil, bucket, " ", name))
	return string(sum[:])
}

func newView(all []Member, size int) *view {
	v := &view{all: all, size: size}
	for i := range v.order {
		v.order[i] = slices.Clone(all)
		slices.SortFunc(v.order[i], func(a, b Member) int {
			return strings.Compare(order(a.Name, i), order(b.Name, i))
		})
	}
	return v
}

// partner is who is told first of what a node has counted: the home, or, if it is that itself,
// the member with the copy.
func (v *view) partner(bucket int, self string) (Member, bool) {
	for _, m := range v.order[bucket] {
		if m.Name != self {
			return m, true
		}
	}
	return Member{}, false
}

// wants reports whether a member is the home of a bucket, or has its copy.
func (v *view) wants(bucket int, name string) bool {
	first := v.order[bucket]
	return slices.ContainsFunc(first[:min(2, len(first))], func(m Member) bool { return m.Name == name })
}

// silence is for how long a run of a member is passed over.
type silence struct {
	boot        uint64
	rest        time.Duration
	until, told time.Time
}

// look takes notice of who is alive.
func (c *Counters) look() {
	c.mu.Lock()
	defer c.mu.Unlock()
	members, now := c.o.Members(), time.Now()
	all := slices.DeleteFunc(slices.Clone(members), func(m Member) bool {
		x := c.silent[m.Name]
		return m.Name != c.o.Node && (!m.Alive || x.boot == m.Boot && now.Before(x.until))
	})
	if !slices.ContainsFunc(all, func(m Member) bool { return m.Name == c.o.Node }) {
		all = append(all, Member{Name: c.o.Node, Boot: c.o.Boot, Alive: true})
	}
	slices.SortFunc(all, func(a, b Member) int { return strings.Compare(a.Name, b.Name) })
	if old := c.view.Load(); old == nil || !slices.Equal(old.all, all) || old.size != len(members) {
		c.view.Store(newView(all, max(len(members), 1)))
	}
}

// passOver has a member that could not be asked rest for a while.
func (c *Counters) passOver(node string, err error) {
	old := errors.Is(err, wire.ErrNoMethod)
	c.mu.Lock()
	x, now := c.silent[node], time.Now()
	if i := slices.IndexFunc(c.view.Load().all, func(m Member) bool { return m.Name == node }); i >= 0 {
		x.boot = c.view.Load().all[i].Boot
	}
	switch {
	case old:
		x.rest = longestRest
	case now.Before(x.until): // others have found out at the same time
	case now.Sub(x.until) < x.rest:
		x.rest = min(2*x.rest, longestRest)
	default:
		x.rest = rest
	}
	x.until = now.Add(x.rest)
	tell := now.Sub(x.told) > quiet
	if tell {
		x.told = now
	}
	c.silent[node] = x
	c.mu.Unlock()
	c.look()
	switch {
	case !tell:
	case old:
		c.o.Log.Info("a member runs an older version; inbound rate limits are counted without it", "member", node)
	default:
		c.o.Log.Warn("a member is not responding; inbound rate limits are counted without it", "member", node, "error", err)
	}
}
