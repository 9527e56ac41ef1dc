// Package mailflow answers whether mail is getting through. It totals the results that the SMTP server and delivery
// have already decided by application, sender, router and recipient domain, and never influences them.
//
// Each Scope retains its latest results in the order of their first attempts. A retry updates its result instead of
// adding one, so neither a backlog nor one stubborn message outweighs new mail. Nodes merge their records, in any
// order and any number of times.
//
// One failure belongs to several scopes, but is reported in at most one Incident.
package mailflow
