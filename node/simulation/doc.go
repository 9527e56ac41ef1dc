// Package simulation takes a described message through a node's own SMTP session and routers, and stores and delivers
// nothing. It runs a configuration's examples, and tells "test address" and "test delivery" what policy does.
//
// A simulation shares no rate counters and no greylisting state with a node. It never calls a filter, a policy service or
// a next hop. Gaps records what it has left out, so that no result that depends on it is presented as certain.
package simulation
