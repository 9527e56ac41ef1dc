// Package hash tells whether a password is the one whose hash is stored, in the forms
// that systems, directories and Dovecot write: crypt(3), argon2 and {SCHEME}.
//
// What is stored may be what a person or a script has left there: nothing, "*", a
// locked account, a hash of no known kind. No password fits any of these. Errors say
// why, and never repeat what is stored.
package hash
