// Package login authenticates users and decides which sender addresses they may use.
//
// Backends check passwords: stored hashes found by an expression, Dovecot's auth socket, LDAP, saslauthd or a
// command. A check has three outcomes: the account name, a rejection, or an error for a temporary failure. An
// error is never reported as a rejection, because mail clients would then discard the correct password and
// prompt for another.
//
// Passwords never appear in logs or errors and are not retained after the check. Logins and all backends are
// safe for concurrent use.
//
// A PasswordHash is a stored hash in a format of Unix systems, LDAP directories or Dovecot: crypt(3), argon2 or
// {SCHEME}. A stored value may also be empty, "*", a locked account or a hash of unknown type. No password matches
// these. Errors give the reason and never include the stored value.
//
// A Lockout counts failed login attempts and locks out clients that guess passwords. Its state is in memory,
// bounded, and safe for concurrent use.
package login
