// Package api defines the requests and responses of the admin API, a Connect API under /v1/ with plain JSON
// messages, and provides its client. It also encodes and parses the join tokens of new nodes and the access tokens
// of the admin port.
//
// The command line's --json output is these responses, so JSON field names must not change. A configured Client is
// safe for concurrent use.
package api
