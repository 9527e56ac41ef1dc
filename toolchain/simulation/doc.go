// Package simulation takes described or scripted mail through a node's own SMTP session and routers, and stores and delivers
// nothing. It runs a configuration's examples and "test session", and tells "test address" and "test delivery" what policy does.
//
// A simulation shares no rate counters and no greylisting state with a node. Only a TestSession calls filters, policy services
// and next hops. Elsewhere, Gaps records what has been left out, so that no result that depends on it is presented as certain.
package simulation
