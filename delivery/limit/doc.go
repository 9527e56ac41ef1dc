// Package limit limits outbound mail: connections and rates per destination, the daily volume of new IP addresses,
// and failed logins at next hops.
//
// A Rule holds a destination's limits on connections, messages and recipients, for one node and for the cluster, and
// a RateLimiter enforces this node's share of the rates. A rate applies to every window of its period, not only on
// average: about 3% may be sent as a burst, and the rest is spread evenly. Shares can therefore move between nodes
// at any time without the total exceeding the limit.
//
// A WarmUpTracker limits the recipients per day and provider of a new IP address, and raises the limit after each
// good day. A LoginBudget limits failed logins, so that the relay does not lock its own account.
package limit
