// Package clock estimates the right time from a node's wall clock, its monotonic clock and the
// clocks of the other members, and decides whether the node may expire mail (PROTOCOL 20).
package clock
