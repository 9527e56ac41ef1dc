// Package exim converts an Exim configuration to a quorumta configuration, and queries an installed Exim.
//
// String expansions are evaluated at import time where possible, and otherwise compiled to policy expressions.
// ACLs become policy rules, and routers and transports keep their order. An option counts as converted
// only if a converter claims it; all others are reported. Calls to Convert share no state.
package exim
