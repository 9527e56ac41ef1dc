// Package importcmd implements the "quorumta import" commands, which convert a Postfix, Exim or Sendmail
// configuration and test the result against the old server's logs. They never send mail.
package importcmd
