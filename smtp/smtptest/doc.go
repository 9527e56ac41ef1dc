// Package smtptest runs Postfix, Exim and Dovecot for tests, each with its own configuration, spool and ports.
// The MTAs deliver mail for them.example to a mailbox that the test reads, and relay all other mail to the
// server under test. They stop when the test ends.
//
// It also provides fake servers and generates failures of a next hop. The replies of these failures consist of random words,
// so a test that uses them cannot pass by recognizing a wording.
package smtptest
