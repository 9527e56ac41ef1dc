// Package egress defines how outbound connections are made: source address, EHLO name, address family, proxy,
// relay credentials and TLS settings.
//
// Settings belong to a transport and may contain expressions and address pools. A Config is the result of
// evaluating them for one recipient of one message. Ways with the same Key share connections and limits, so a
// limit applies separately to each address of a pool.
//
// A Config is immutable, and Settings must not change once in use. Both are then safe for concurrent use.
package egress
