package cli

import (
	"fmt"
	"io"

	"quorumta/config"
	"quorumta/node/setup"
)

// PrintJoinResult reports that a node has joined the cluster, or had joined before, and prints the command that starts it.
func PrintJoinResult(s Streams, a *setup.Admission, joined, json bool) error {
	WarnAfterJoin(s.Err, a)
	if json {
		return PrintJSON(s.Out, struct {
			*setup.Admission
			ChangeResult
		}{a, ResultIfChanged(joined)})
	}
	if joined {
		fmt.Fprintf(s.Err, "%s is a member of cluster %s now; it has %d members\n", a.Node, a.Cluster, len(a.Members))
	} else {
		fmt.Fprintf(s.Err, "%s the files of %s show that it has already joined cluster %s\n", UnchangedPrefix, a.Node, a.Cluster)
	}
	_, err := fmt.Fprintf(s.Out, "quorumta serve --config %s\n", a.Config)
	return err
}

// WarnAfterJoin prints the member list if the administrator has to install it, and a warning if the cluster is not redundant
// even with the new node.
func WarnAfterJoin(w io.Writer, a *setup.Admission) {
	if a.NeedsMemberList {
		fmt.Fprintf(w, "the nodes are managed by their files (cluster.managed_by: files), so put this list in the section cluster on each:\n  members: %s\n", config.FormatMembers(a.Members))
	}
	if !a.SingleCopy {
		return
	}
	advice := "add a third node"
	if len(a.Members) > 2 {
		advice = "it needs two full nodes and three replicas (quorumta cluster replicas 3)"
	}
	fmt.Fprintln(w, "warning: the cluster keeps only one copy of each message, so losing one disk loses mail;", advice)
}
