// Package counters connects the cluster-wide rate counters to their users: rate limits, greylisting, login
// lockout, callouts and IP warm-up. Counts are saved to disk on a best-effort basis.
package counters
