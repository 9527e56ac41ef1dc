// Package login tells whether a client may log in, and which addresses it may send as.
//
// Passwords are checked by back ends: hashes that an expression finds, Dovecot's auth
// socket, LDAP, saslauthd or a command. An answer is one of three: who that is, that name
// and password do not fit, or an error, which says that nobody can tell now. An error is
// never taken for "they do not fit": mail programs ask their users for a new password
// then, and lose the right one.
//
// A password is in no log, no error and no memory that outlives the question.
package login
