// Package filter consults external filters: milters, spam scanners, virus scanners and policy services.
//
// A Chain holds the configured filters and is safe for concurrent use. For each message, Chain.Begin returns
// Scans, which belong to one goroutine. The content is written to them as it arrives, and Finish returns the
// Findings. A scanner reports a score and names, on which policy rules then decide. A milter gives its own
// verdict and can modify the message.
//
// Scanners run concurrently on the original content. Milters run in sequence, each on the result of the
// previous ones.
//
// A PolicyClient speaks the Postfix policy delegation protocol, which services such as postgrey and policyd-spf
// implement. A request is a list of name=value lines and an empty line. The response is "action=…" with an access(5)
// action. Connections are reused, and several servers are tried in order. A PolicyClient is safe for concurrent use.
package filter
