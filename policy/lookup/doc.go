// Package lookup queries external directories, such as SQL databases and LDAP servers, with caching and
// backoff. A Table is one configured query, and is safe for concurrent use.
//
// A lookup returns values, no values or an error. An error is a temporary failure and is never treated as "not
// found", so mail is deferred and never bounces because a server is down. Results are cached, and concurrent
// lookups of one key share a query. After repeated failures a table backs off exponentially, so that lookups
// fail at once and do not each wait for a timeout.
//
// An LDAPSource queries an LDAP directory (RFC 4511) and checks passwords against it, with failover among servers.
// It is safe for concurrent use. Package sqldb provides the Source for SQL databases.
package lookup
