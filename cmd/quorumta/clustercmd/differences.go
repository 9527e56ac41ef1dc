package clustercmd

import (
	"fmt"
	"io"
	"slices"
	"strings"

	"quorumta/admin/api"
	"quorumta/mail"
)

// printDifferences warns about settings that must be identical on all nodes but are not, and about files.
// If no push prescribes a configuration, it also warns when the nodes run different ones.
func printDifferences(w io.Writer, status *api.Status) {
	for _, d := range status.Differences {
		fmt.Fprintf(w, "\n%s MUST BE THE SAME on all nodes: %s\n    set the same value in every node's configuration and restart the nodes that you changed\n", d.Setting, d.Text)
	}
	if notices := status.DescribeMissingTLSKeys(); len(notices) > 0 {
		fmt.Fprintf(w, "\n%s\n    %s\n", strings.Join(notices, "\n"), api.MissingTLSKeyAdvice)
	}
	if notices := status.DescribeCertificateDifferences(); len(notices) > 0 {
		fmt.Fprintln(w)
		for _, notice := range notices {
			fmt.Fprintln(w, mail.Printable(notice))
		}
		fmt.Fprintln(w, "    "+api.CertificateDifferenceAdvice)
	}
	printSource(w, status)
	printDrift(w, status)
	if status.FollowsPush(api.LocalStatus{}) && !status.ManagedByFiles() {
		return // configWarnings compares each node with the latest pushed configuration
	}
	var digests []string
	by := map[string][]string{}
	for _, n := range status.Nodes {
		if n.Configuration == nil || n.Witness {
			continue
		}
		d := configLabel(n.LocalStatus)
		if by[d] == nil {
			digests = append(digests, d)
		}
		by[d] = append(by[d], n.Name)
	}
	if len(digests) < 2 {
		return
	}
	slices.SortStableFunc(digests, func(a, b string) int { return len(by[b]) - len(by[a]) })
	var all []string
	for _, d := range digests {
		all = append(all, d+" ("+strings.Join(by[d], ", ")+")")
	}
	advice := "run quorumta apply on the node with the right one"
	if status.ManagedByFiles() {
		advice = "install one on all nodes and reload them"
	}
	fmt.Fprintf(w, "\nthe nodes are running different configurations: %s\n    compare them with quorumta cluster config diff FILE, then %s\n", strings.Join(all, ", "), advice)
}

// printSource warns if the nodes disagree on whether pushes or files manage them, or if files have replaced a push.
func printSource(w io.Writer, status *api.Status) {
	if modes := status.MixedModes(); modes != "" {
		fmt.Fprintf(w, "\ncluster.managed_by MUST BE THE SAME on all nodes: %s\n    set the same value in every node's configuration and reload the nodes that you changed\n", modes)
	}
	if all := status.Configurations; status.Outdated && len(all) > 0 && !status.ManagedByFiles() {
		fmt.Fprintf(w, "\nthe latest pushed configuration (%d) is outdated: the nodes' files have replaced it, so no node will apply it\n    run quorumta apply, or set cluster.managed_by: files on every node\n", all[len(all)-1].Number)
	}
}

// maxDriftLines limits the files that the status names with one piece of advice.
const maxDriftLines = 20

// printDrift names the files that are missing or different on some nodes. It recommends apply only for those that apply
// can repair.
func printDrift(w io.Writer, status *api.Status) {
	d := status.Drift
	if d == nil {
		return
	}
	var pushed, deployed []api.FileDrift
	for _, f := range d.Files {
		if f.IsRepairableByPush() && !status.ManagedByFiles() {
			pushed = append(pushed, f)
		} else {
			deployed = append(deployed, f)
		}
	}
	printFiles(w, pushed, "run quorumta apply on the node with the right version")
	printFiles(w, deployed, "deploy the same files to all nodes and run quorumta reload on those that you changed")
	if len(d.Unknown) > 0 {
		fmt.Fprintf(w, "\nthe files of %s were not compared: no response\n", strings.Join(d.Unknown, ", "))
	}
}

// printFiles lists files with the advice that applies to all of them. It prints nothing if there are none.
func printFiles(w io.Writer, files []api.FileDrift, advice string) {
	if len(files) == 0 {
		return
	}
	fmt.Fprintln(w)
	for _, f := range files[:min(len(files), maxDriftLines)] {
		fmt.Fprintln(w, "file", mail.Printable(f.Text()))
	}
	if len(files) > maxDriftLines {
		fmt.Fprintf(w, "and %d more files; use --json to list them all\n", len(files)-maxDriftLines)
	}
	fmt.Fprintf(w, "    %s, or list intended differences in cluster.distinct_files\n", advice)
}
