// Package exim converts an Exim configuration to a quorumta configuration.
//
// String expansions are evaluated at import time where possible, and otherwise compiled to policy expressions.
// ACLs become policy rules, and routers and transports keep their order. Calls to Convert share no state.
package exim
