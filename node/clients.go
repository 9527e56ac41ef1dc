package node

import (
	"maps"
	"slices"

	"quorumta/admin"
	"quorumta/mail"
	"quorumta/node/lockdown"
)

// newClientExaminer returns the examiner of past mail for the running configuration.
func (n *node) newClientExaminer() admin.ClientExaminer {
	f := n.runningConfig.Load()
	hostnames := maps.Clone(newHostnameSet(n.queue).current().names)
	hostnames[mail.Fold(f.Hostname)] = true
	return lockdown.NewExaminer(f, n.smtp.Clients(), slices.Sorted(maps.Keys(hostnames)), n.accounts.listNames)
}
