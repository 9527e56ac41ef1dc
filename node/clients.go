package node

import (
	"maps"
	"slices"

	"quorumta/admin"
	"quorumta/internal/textfile"
	"quorumta/mail"
	"quorumta/node/lockdown"
	"quorumta/sendapi/keys"
)

// newClientExaminer returns the examiner of past mail for the running configuration.
func (n *node) newClientExaminer() admin.ClientExaminer {
	f := n.runningConfig.Load()
	hostnames := maps.Clone(newHostnameSet(n.queue).current().names)
	hostnames[mail.Fold(f.Hostname)] = true
	text, _ := textfile.Read(f.API.Keys) // there may be no such file, and loading it reports any other error
	byHash, _ := keys.Parse(text)
	keyNames := slices.Compact(slices.Sorted(maps.Values(byHash)))
	return lockdown.NewExaminer(f, n.smtp.Clients(), slices.Sorted(maps.Keys(hostnames)), keyNames)
}
