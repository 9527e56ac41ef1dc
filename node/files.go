package node

import (
	"fmt"

	"quorumta/internal/admin/webui"
	"quorumta/internal/config"
	"quorumta/internal/system/pressure"
)

// ownFiles is about how many files a node has open when no client is there.
const ownFiles = 500

// tooFewFiles says so where this process may open fewer files than all clients need whom the
// configuration lets in.
func tooFewFiles(f *config.File, most int64) (warnings []string) {
	clients := int64(f.Limits.Connections)
	if f.API.Listen != "" {
		clients *= 2
	}
	if f.View.Listen != "" {
		clients += webui.MostConnections
	}
	if room := pressure.ForClients(most) - ownFiles; room < clients {
		warnings = append(warnings, fmt.Sprintf("the limit of %d file descriptors allows only about %d of the configured %d concurrent connections, and further clients will be refused; set LimitNOFILE=%d in the systemd unit or raise ulimit -Hn",
			most, max(room, 0), clients, pressure.FilesFor(clients+ownFiles)))
	}
	return warnings
}
