// Package policyservice asks policy services that were written for Postfix, as postgrey and
// policyd-spf, in Postfix's protocol: lines of name=value, an empty one, and an answer
// "action=…" in the words of access(5).
//
// Connections are used again, since services keep them open. Of several servers the first is
// asked that works.
package policyservice
