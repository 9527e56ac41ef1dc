// Package sendmail converts sendmail.mc, or the settings recognizable in a generated sendmail.cf, to a quorumta
// configuration, and queries an installed Sendmail.
//
// The configuration is read as a list of macro calls with their locations. The package runs m4 if m4 and Sendmail's
// macros are installed, and otherwise interprets the common subset of m4 itself.
//
// The generated rules and routers follow the standard rule sets in Sendmail's proto.m4. A macro call or table line
// counts as converted only if a converter claims it; all others are reported. Calls to Convert share no state.
package sendmail
