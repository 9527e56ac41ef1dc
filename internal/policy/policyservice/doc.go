// Package policyservice is a client for the Postfix policy delegation protocol, which services such as
// postgrey and policyd-spf implement.
//
// A request is a list of name=value lines and an empty line. The response is "action=…" with an access(5)
// action. Connections are reused, and several servers are tried in order. A Client is safe for concurrent use.
package policyservice
