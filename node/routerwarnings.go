package node

import (
	"fmt"
	"slices"
	"strings"

	"github.com/cockroachdb/pebble/v2/vfs"

	"quorumta/cluster/control"
	"quorumta/cluster/identity"
	"quorumta/internal/config"
)

// nodeDependentRouters warns about routers whose result depends on which node of a cluster delivers the mail.
func nodeDependentRouters(f *config.File) (warnings []string) {
	if !hasPeers(f) {
		return nil
	}
	for i := range f.Routers {
		r := &f.Routers[i]
		warn := func(key, problem string) {
			warnings = append(warnings, f.ErrorAt(fmt.Sprintf("routers[%d].%s", i, key), "router "+r.Name+" "+problem).Error())
		}
		if f.Env().UsesHostname(r.If) {
			warn("if", `tests hostname, the name of whichever node delivers the message, so it misses mail for the other nodes; `+
				`use "rcpt.domain in hostnames", which covers every node and localhost`)
		}
		isSystemMailbox := func(t config.Transport) bool {
			return t.Name == r.Accept && t.Mbox != nil && strings.Contains(t.Mbox.Path, "/var/mail/")
		}
		if slices.ContainsFunc(f.Transports, isSystemMailbox) {
			warn("accept", "writes to /var/mail on whichever node delivers the message; unless the nodes share that directory "+
				"and their accounts, use redirect to forward this mail")
		}
	}
	return warnings
}

// hasPeers reports whether the node's cluster has other members. The file does not list those that joined later.
func hasPeers(f *config.File) bool {
	if text, err := identity.StoredMap(vfs.Default, f.Data); err == nil && text != nil {
		if m, err := control.DecodeMap(text); err == nil {
			return len(m.Members) > 1
		}
	}
	return len(f.Cluster.Members) > 1
}
