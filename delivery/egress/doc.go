// Package egress defines how outbound connections are made: source address, EHLO name, address family, proxy, relay
// credentials and TLS settings.
//
// Settings belong to a transport and may contain expressions and address pools. A Config is the result of evaluating
// them for one recipient of one message. Configs with the same Key share connections and limits, so a limit applies
// separately to each address of a pool.
//
// A Config is immutable, and Settings must not change once in use. Both are then safe for concurrent use.
//
// The package also requests OAuth 2.0 access tokens for SMTP AUTH, with client credentials, refresh tokens (RFC
// 6749, sections 4.4 and 6) or signed assertions (RFC 7523). Package node/oauth schedules the requests and shares
// the tokens. The errors of these requests never contain a secret.
package egress
