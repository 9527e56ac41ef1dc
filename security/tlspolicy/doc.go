// Package tlspolicy decides what encryption and authentication an outbound connection needs. It combines the
// router's settings, DANE (RFC 7672), MTA-STS (RFC 8461) and REQUIRETLS (RFC 8689).
//
// A Checker turns Requirements into a Policy for all hosts of a target. Policy.RuleFor then returns either a Rule for
// one host or a Rejection. The strongest requirement wins. Usable TLSA records alone authenticate a host,
// because MTA-STS must not override them (RFC 8461, section 2). Otherwise an enforced MTA-STS policy applies,
// and otherwise the router's mode.
//
// Rule.RecordSession records the outcome of a session under each of the domain's policies, for TLS reports (RFC 8460).
// A Checker is safe for concurrent use.
//
// A host's TLSA records (RFC 6698, RFC 7671) yield a DANEPolicy: none without secure records, TLS without
// authentication if no record is usable, and otherwise authentication. If the lookup fails, mail must be deferred
// and never sent as if there were no records (RFC 7672, section 2.1.3). DANE errors carry a result type from RFC
// 8460, section 4.3.
package tlspolicy
