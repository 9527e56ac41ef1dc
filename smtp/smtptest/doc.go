// Package smtptest runs StartPostfix, StartExim and Dovecot for tests, each with its own configuration, spool and ports.
// The MTAs deliver mail for them.example to a mailbox that the test reads, and relay all other mail to the
// server under test. They stop when the test ends.
package smtptest
