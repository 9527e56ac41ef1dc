// Package feed publishes applied history records to subscribers. It retains the newest records, because a
// subscriber that first reads the history would otherwise miss those not yet visible in the store. It is safe
// for concurrent use.
package feed
