// Package testcmd implements the "quorumta test" commands, which evaluate a configuration without running a node
// or sending mail, like Exim's -bt, -brt and -brw. They do perform DNS queries and table lookups. The
// exceptions are "test delivery" and "test domain", which ask the running nodes.
package testcmd

// Commands holds the subcommands of "quorumta test" other than "session".
type Commands struct {
	Address  addressCmd    `cmd:"" help:"Show how mail to an address would be routed. With --client or --login, it first goes through policy. Active reroutes and suspensions are ignored. Exit status: 0 if delivered, 1 if deferred, 2 if rejected or bounced." example:"quorumta test address bob@else.example --sender ann@corp.example --client 127.0.0.1"`
	Alert    alertCmd      `cmd:"" help:"Send a test notification to the alert channels. Exits with status 1 if a channel fails, and 75 if a node does not respond." example:"quorumta test alert --all-nodes"`
	Delivery deliveryCmd   `cmd:"" help:"Try the route to an address from every running node: DNS, connection, TLS, login, sender and recipient. Sends no mail without --send. Exits with status 1 if a step fails, and 75 if a result is unknown." example:"quorumta test delivery bob@else.example --sender ann@corp.example --client 10.20.0.7"`
	Domain   domainCmd     `cmd:"" help:"Check a domain's DNS records against all running nodes, and print the records to add or remove. Exits with status 1 if there are errors, and 75 if a node or a lookup failed." example:"quorumta test domain corp.example"`
	Expr     expressionCmd `cmd:"" help:"Evaluate a CEL condition or expression." example:"quorumta test expr 'client.ip in nets.trusted' --client 10.0.0.7"`
	Lookup   lookupCmd     `cmd:"" help:"Look up a key in a table and show the matching file and line, like postmap -q. Exits with status 1 if the key is not found." example:"quorumta test lookup relays ann@corp.example"`
	Retry    retryCmd      `cmd:"" help:"Show the retry rule and schedule that apply to a recipient." example:"quorumta test retry bob@else.example --error rcpt_452"`
	Rewrite  rewriteCmd    `cmd:"" help:"Show how the rewrite rules change an address in the envelope and in each header." example:"quorumta test rewrite root@mx1.corp.example"`
}
