package admin

import (
	"context"
	"fmt"
	"net/netip"

	"quorumta/admin/api"
	"quorumta/cluster/control"
	"quorumta/internal/textutil"
)

// Rates gives the server access to the inbound rate limit counters. Both fields are required.
type Rates struct {
	List func(ctx context.Context, q api.RatesRequest) (*api.Rates, error)
	// Reset clears counters. Its result is not nil, even with an error.
	Reset func(ctx context.Context, rate, key string) (*api.Result, error)
}

// rateManager lists and resets the inbound rate limit counters.
type rateManager struct {
	*clusterView
	rates Rates
}

// listRates returns the rate limit counters that match the request.
func (s *rateManager) listRates(ctx context.Context, q *api.RatesRequest) (*api.Rates, error) {
	if q.Limit < 0 || q.Limit > maxPageLimit {
		return nil, invalidArgumentf("the limit must be between 1 and %d", maxPageLimit)
	}
	if q.Limit == 0 {
		q.Limit = 100
	}
	list, err := s.rates.List(ctx, *q)
	if err == nil && len(list.Counts) == 0 {
		err = checkUnknownRateKey(q.Key)
	}
	if err != nil {
		return nil, err
	}
	if down := s.countDownMembers(); down > 1 && list.Unresponsive == "" { // a counter has two copies
		list.Unresponsive = fmt.Sprintf("%d nodes are down, so their counters are unknown", down)
	}
	if q.Key == "" && !callerOf(ctx).HasRole(string(control.RoleAdmin)) {
		hideTypedNames(list.Counts)
	}
	return list, nil
}

// hiddenName replaces a key that only admins may list.
const hiddenName = "(name hidden)"

// hideTypedNames hides the keys of failed logins, except for IP addresses and networks. Any other key may contain a
// password that was typed as a name. It modifies counts in place.
func hideTypedNames(counts []api.RateCount) {
	for i, c := range counts {
		_, addressErr := netip.ParseAddr(c.Key)
		_, networkErr := netip.ParsePrefix(c.Key)
		if c.Unit == "failed_logins" && c.Key != "" && addressErr != nil && networkErr != nil {
			counts[i].Key = hiddenName
		}
	}
}

// resetRate clears the rate limit counters of one key.
func (s *rateManager) resetRate(ctx context.Context, q *api.RateResetRequest) (*api.Result, error) {
	if actorName(ctx, q.By) == "" {
		return nil, invalidArgumentf("the request must name a user in its \"by\" field, for the audit log")
	}
	if q.Key == "" {
		return nil, invalidArgumentf("specify which rate limit key to reset; run quorumta rate list to see the current keys")
	}
	done, err := partialResult(s.rates.Reset(ctx, q.Rate, q.Key))
	if err == nil && done.Changed == 0 {
		err = checkUnknownRateKey(q.Key)
	}
	return done, err
}

// checkUnknownRateKey returns an error if a key without counters is meant as a pattern or list. A key that has
// counters can be any text.
func checkUnknownRateKey(key string) error {
	if textutil.CheckLiteralLogin(key) != nil {
		return invalidArgumentf("no rate limit has the key %q, and patterns and lists are not supported; give one key as quorumta rate list shows it", key)
	}
	return nil
}
