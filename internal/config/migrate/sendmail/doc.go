// Package sendmail converts sendmail.mc, or the settings recognizable in a generated sendmail.cf, to a
// quorumta configuration. Rewriting rule sets are not converted. Calls to Convert share no state.
package sendmail
