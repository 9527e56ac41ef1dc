// Package tlspolicy decides what encryption and authentication an outbound connection needs. It combines the
// router's settings, DANE (RFC 7672), MTA-STS (RFC 8461) and REQUIRETLS (RFC 8689).
//
// A Checker turns a Requirements into a Policy for all hosts of a target. Policy.RuleFor then returns either a Rule for
// one host or a Rejection. The strongest requirement wins. Usable TLSA records alone authenticate a host,
// because MTA-STS must not override them (RFC 8461, section 2). Otherwise an enforced MTA-STS policy applies,
// and otherwise the router's mode.
//
// Rule.RecordSession records the outcome of a session under each of the domain's policies, for TLS reports (RFC 8460).
// A Checker is safe for concurrent use.
package tlspolicy
