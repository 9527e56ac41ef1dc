package compile

import (
	"strings"

	"quorumta/config/value"
	"quorumta/internal/lazyregexp"
)

// generatedClientList matches the condition with which init and "dkim create" of earlier releases listed the
// administrator's own clients. It captures the test of the domain, and the domain.
var generatedClientList = lazyregexp.New(`^(from\.domain == ("[^"]+")) && \(message\.report \|\| client\.login != ""` +
	`( \|\| client\.ip in nets\.(loopback|trusted|mynetworks|all_mynetworks|relay_from_hosts|machine))*` +
	`( \|\| message\.application in applications)?\)$`)

// signingCondition returns the condition of a DKIM rule. It drops a generated list of clients, which would leave the
// clients that were added later unsigned. Like any rule that tests no client, the result applies only to our own mail.
func signingCondition(d *value.DKIM) string {
	if m := generatedClientList.FindStringSubmatch(strings.Join(strings.Fields(d.If), " ")); m != nil && m[2] == d.Domain {
		return m[1]
	}
	return d.If
}
