// Package trial has the commands that tell what would happen, without doing it:
// Exim's -bt, -brt, -brw and their kin.
package trial

// Commands are the commands that try rules out.
type Commands struct {
	Address addressCmd    `cmd:"" help:"Show how mail to an address would be routed. Exits with status 0 if it would be delivered, 1 if deferred and 2 if bounced."`
	Expr    expressionCmd `cmd:"" help:"Evaluate a CEL condition or expression."`
	Lookup  lookupCmd     `cmd:"" help:"Look up a key in a table and show the matching file and line, like postmap -q. Exits with status 1 if the key is not found."`
	Retry   retryCmd      `cmd:"" help:"Show the retry rule and schedule that apply to a recipient."`
	Rewrite rewriteCmd    `cmd:"" help:"Show how the rewrite rules change an address in the envelope and in each header."`
}
