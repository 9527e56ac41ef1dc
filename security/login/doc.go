// Package login authenticates users and decides which sender addresses they may use.
//
// Backends check passwords: stored hashes found by an expression, Dovecot's auth socket, LDAP, saslauthd or a
// command. A check has three outcomes: the account name, a rejection, or an error for a temporary failure. An
// error is never reported as a rejection, because mail clients would then discard the correct password and
// prompt for another.
//
// Passwords never appear in logs or errors and are not retained after the check. Logins and all backends are
// safe for concurrent use.
package login
