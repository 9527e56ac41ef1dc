// Package admin serves the admin API, through which operator commands reach a running node.
//
// It is a Connect API under /v1/ with plain JSON messages, served on a Unix socket and on a TCP port with TLS.
// Clients of the port authenticate with a certificate from the cluster's CA or with a token, and each
// procedure requires a role. A caller who is limited to some applications reaches only the procedures that
// declare a limited handler. The command line's --json output is the API's response.
//
// A Server authorizes and audits each request, and passes it to the service for its subject, such as messageReader or
// Destinations. A service holds only the state and the dependencies of its subject. Requests are handled concurrently.
package admin
