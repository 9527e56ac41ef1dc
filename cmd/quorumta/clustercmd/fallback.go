package clustercmd

import (
	"fmt"
	"io"
	"slices"

	"quorumta/admin/api"
)

// describeFallbackMail returns the status line for a node with mail in its fallback queue.
func describeFallbackMail(n api.Node) string {
	return fmt.Sprintf("%s: its fallback queue holds mail that the cluster lacks (messages: %d); keep its data directory, although some of it may be delivered already", n.Name, n.FallbackMessages)
}

// warnOfFallbackMail prints a warning if a node that is to be removed has, or may have, mail in its fallback queue.
func warnOfFallbackMail(w io.Writer, status *api.Status, name string) {
	i := slices.IndexFunc(status.Nodes, func(n api.Node) bool { return n.Name == name && !n.Witness })
	if i < 0 {
		return
	}
	switch n := status.Nodes[i]; {
	case n.FallbackMessages > 0:
		fmt.Fprintf(w, "warning: %s until it has handed that mail over and left\n", describeFallbackMail(n))
	case !n.Alive:
		fmt.Fprintf(w, "warning: %s is down; if one of its listeners sets fallback_queue or it was in survival mode, run quorumta queue import on its data directory before you discard the disk\n", name)
	}
}
