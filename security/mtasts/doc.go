// Package mtasts fetches and caches MTA-STS policies (RFC 8461). A TXT record announces the policy
// ID, and the policy is fetched over HTTPS and cached for its max_age.
//
// Only a new policy fetched over HTTPS replaces a cached one before it expires. Otherwise an attacker who can
// forge or block DNS or the policy host could cancel it (section 10.2).
//
// The package does not check connections; a Policy only gives the mode and the allowed MX hosts. A Source is
// safe for concurrent use.
package mtasts
