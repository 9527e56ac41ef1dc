package counters

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"strings"
	"time"

	"go.opentelemetry.io/otel/metric"

	"quorumta/admin"
	"quorumta/admin/api"
	"quorumta/cluster"
	"quorumta/cluster/counters"
	"quorumta/cluster/group"
	"quorumta/internal/errutil"
	"quorumta/internal/rpc"
	"quorumta/smtp/rules"
	"quorumta/toolchain/inbound"
)

// Shared provides a node's cluster-wide counters. It implements rules.RateCounters and rules.GreylistStore.
type Shared struct {
	*counters.Counters
	now func() time.Time
	// connections counts this node's connections.
	connections *rules.ConnectionCounter
	// The rest is for Run: the data directory, whether this is the only node, and the log.
	dir          string
	isSingleNode func() bool
	log          *slog.Logger
}

// New returns a node's counters and registers their RPCs. The node must not be running yet. dir is its data
// directory.
func New(node *cluster.Node, dir string, now func() time.Time, log *slog.Logger, meter metric.Meter) (Shared, error) {
	c, err := counters.New(counters.Options{
		Node: node.Name(), Boot: node.Boot(), Call: node.Call, Now: now, Log: log, Meter: meter,
		Members: func() (all []counters.Member) {
			for _, m := range node.Nodes() {
				all = append(all, counters.Member{Name: m.Name, Boot: m.Boot, Alive: m.Alive})
			}
			return all
		},
	})
	if err != nil {
		return Shared{}, err
	}
	rpc.Register(node, c.Handlers())
	return Shared{c, now, new(rules.ConnectionCounter), dir, func() bool { return len(node.Nodes()) == 1 }, log}, nil
}

// NewStandalone returns standalone counters for testing rate limits. Run must not be called on them.
func NewStandalone(now func() time.Time) (Shared, error) {
	c, err := counters.New(counters.Options{Now: now})
	return Shared{Counters: c, now: now, connections: new(rules.ConnectionCounter)}, err
}

// ForInbound returns the counters as the state of rate limits and greylisting.
func (s Shared) ForInbound() *inbound.Counters {
	return &inbound.Counters{Rates: s, Connections: s.connections, Greylist: func(string) rules.GreylistStore { return s }, IsKnownAddress: s.isKnownAddress}
}

// Add implements rules.RateCounters.
func (s Shared) Add(ctx context.Context, set, key string, n int64, period time.Duration, limit int64) (rules.RateCount, error) {
	x, err := s.Counters.Add(ctx, counters.Key{Set: set, Name: key}, n, period, limit)
	return rules.RateCount(x), err
}

// Seen implements rules.GreylistStore.
func (s Shared) Seen(ctx context.Context, set, key string, ttl time.Duration) (time.Duration, bool, error) {
	first, known, err := s.Counters.Seen(ctx, counters.Key{Set: set, Name: key}, ttl)
	return s.now().Sub(first), known, err
}

// calloutSet is the counter set that caches callout results.
const calloutSet = "call-outs"

// Noted implements verify.SharedCache.
func (s Shared) Noted(ctx context.Context, name string, ttl time.Duration) bool {
	n, err := s.Get(ctx, counters.Key{Set: calloutSet, Name: name}, ttl)
	return err == nil && n > 0
}

// Note implements verify.SharedCache.
func (s Shared) Note(ctx context.Context, name string, ttl time.Duration) {
	_, _ = s.Counters.Add(ctx, counters.Key{Set: calloutSet, Name: name}, 1, ttl, -1) // on error the callout is simply repeated
}

// Reserve counts one recipient against an IP warm-up limit and reports whether it fits. The key includes the
// day.
func (s Shared) Reserve(ctx context.Context, key string, limit int) bool {
	x, err := s.Counters.Add(ctx, counters.Key{Set: "warm-up", Name: key}, 1, 25*time.Hour, int64(limit))
	return err == nil && !x.Exceeded
}

// AdminRates returns the admin API's access to the counts.
func (s Shared) AdminRates() admin.Rates {
	return admin.Rates{List: s.listCounts, Reset: s.resetCounts}
}

// listCounts returns the matching counts in API form, and names the members that did not respond.
func (s Shared) listCounts(ctx context.Context, q api.RatesRequest) (*api.Rates, error) {
	list, err := s.List(ctx, q.Rate, q.Key, q.Limit)
	out := &api.Rates{Counts: []api.RateCount{}}
	if err != nil {
		out.Unresponsive = strings.ReplaceAll(err.Error(), "\n", "; ")
	}
	for _, x := range slices.DeleteFunc(list, isKnownLoginCount) {
		count := api.RateCount{Key: x.Name, Used: x.Used, PerSeconds: int64(x.Window.Seconds()), Until: api.Time{Time: x.Expires}}
		// Set is the name of the rate limit, optionally followed by a dot and the unit.
		count.Rate, count.Unit, _ = strings.CutLast(x.Set, ".")
		// Failures have no absolute limit, only a percentage.
		if x.Window > 0 && (x.Limit > 0 || (x.Limit == 0 && x.Used == 0)) {
			count.Limit = &x.Limit
		}
		if !x.FirstSeen.IsZero() {
			count.First = &api.Time{Time: x.FirstSeen}
		}
		out.Counts = append(out.Counts, count)
	}
	return out, nil
}

// maxResetCounters limits the counters that one reset affects.
const maxResetCounters = 1000

// resetCounts clears the counters for a key. The outcome is unknown for a counter whose owner does not respond.
func (s Shared) resetCounts(ctx context.Context, rate, key string) (*api.Result, error) {
	done := &api.Result{}
	list, err := s.List(ctx, rate, key, maxResetCounters)
	var unconfirmedErr error
	for _, x := range list {
		if resetErr := s.Reset(ctx, x.Key); resetErr != nil {
			done.AddUnknown(1)
			unconfirmedErr = resetErr
		} else {
			done.AddChanged(1)
		}
	}
	err = errors.Join(err, unconfirmedErr)
	if err != nil {
		err = errutil.Mark(err, group.ErrUnknownOutcome)
	}
	return done, err
}
