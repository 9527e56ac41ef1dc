package node

import (
	"quorumta/admin/webui"
	"quorumta/config"
	"quorumta/config/strict"
	"quorumta/internal/pressure"
)

// baseDescriptors is roughly how many file descriptors a node uses without clients.
const baseDescriptors = 500

// descriptorLimitWarnings warns if the file descriptor limit is too low for the configured number of
// connections.
func descriptorLimitWarnings(f *config.File, limit int64) (warnings []strict.Finding) {
	clients := int64(f.Limits.Connections)
	if f.API.Listen != "" {
		clients *= 2
	}
	if f.Web.Listen != "" {
		clients += webui.MaxConnections
	}
	if available := pressure.ClientThreshold(limit) - baseDescriptors; available < clients {
		warnings = append(warnings, strict.Warningf("", "the limit of %d file descriptors allows only about %d of the configured %d concurrent connections, and further clients will be refused; set LimitNOFILE=%d in the systemd unit or raise ulimit -Hn",
			limit, max(available, 0), clients, pressure.RequiredFileLimit(clients+baseDescriptors)))
	}
	return warnings
}
