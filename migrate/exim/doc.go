// Package exim converts an Exim configuration to a quorumta configuration, and queries an installed Exim.
//
// The configuration is first parsed into options, named lists, ACLs and drivers. This step expands macros and
// follows includes and conditionals, with the help of Exim if it is installed. String expansions are parsed into
// syntax trees.
//
// String expansions are evaluated at import time where possible, and otherwise compiled to policy expressions. ACLs
// become policy rules, and routers and transports keep their order. An option counts as converted only if a
// converter claims it; all others are reported. Calls to Convert share no state.
package exim
