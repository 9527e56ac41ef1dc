package clustercmd

import (
	"context"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"quorumta/admin/api"
	"quorumta/config"
	"quorumta/config/schema"
)

// hopCheckWait limits the wait for the checks of next hops that a change starts.
const hopCheckWait = 8 * time.Second

// describeHopFailures waits for the nodes to check their next hops after a change, and describes the failures. before is the
// status before the change, or nil. A partial change omits the hops that were failing already.
func describeHopFailures(ctx context.Context, client *api.Client, before *api.Status, q api.PushRequest) []string {
	after, err := awaitHopChecks(ctx, client)
	if err != nil {
		return []string{"It is unknown whether the next hops accept this configuration: " + err.Error()}
	}
	return describeFailingHops(before, after, q)
}

// describeFailingHops implements describeHopFailures, given the status after the change.
func describeFailingHops(before, after *api.Status, q api.PushRequest) (notes []string) {
	onlyNewFailures := q.Partial
	nodesByLine := map[string][]string{}
	hasNewFailure := false
	for _, n := range after.Nodes {
		if n.Configuration == nil {
			continue
		}
		earlier := failingHops(before, n.Name)
		for hop, reply := range n.Configuration.FailingHops {
			line := fmt.Sprintf("The check of the next hop %s FAILS: %s", hop, reply)
			if earlier[hop] == reply && (onlyNewFailures || isCheckingHops(n)) {
				continue
			}
			hasNewFailure = hasNewFailure || earlier[hop] != reply
			nodesByLine[line] = append(nodesByLine[line], n.Name)
		}
		if isCheckingHops(n) && !onlyNewFailures {
			line := "It is unknown whether all next hops accept this configuration, because their check has not finished; run quorumta test delivery"
			nodesByLine[line] = append(nodesByLine[line], n.Name)
		}
	}
	for _, line := range slices.Sorted(maps.Keys(nodesByLine)) {
		notes = append(notes, line+" ("+strings.Join(nodesByLine[line], ", ")+")")
	}
	switch {
	case hasNewFailure && q.Number != 0: // the version that a rollback has replaced may be harmful
		notes = append(notes, "Mail may be waiting. If this rollback is the cause, correct the settings for that host and run quorumta apply")
	case hasNewFailure:
		notes = append(notes, "Mail may be waiting. If this change is the cause, "+undoAdvice(after))
	}
	return notes
}

// awaitHopChecks returns the cluster's status once no node is checking its next hops, or after hopCheckWait.
func awaitHopChecks(ctx context.Context, client *api.Client) (*api.Status, error) {
	for deadline := time.Now().Add(hopCheckWait); ; {
		status, err := client.Status(ctx)
		if err != nil || !slices.ContainsFunc(status.Nodes, isCheckingHops) || time.Now().After(deadline) {
			return status, err
		}
		select {
		case <-time.After(waitInterval):
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
}

// isCheckingHops reports whether a node has yet to check its next hops with its running configuration.
func isCheckingHops(n api.Node) bool { return n.Configuration != nil && n.Configuration.CheckingHops }

// failingHops returns the failed checks of a node. status may be nil.
func failingHops(status *api.Status, node string) map[string]string {
	if status == nil {
		return nil
	}
	for _, n := range status.Nodes {
		if n.Name == node && n.Configuration != nil {
			return n.Configuration.FailingHops
		}
	}
	return nil
}

// undoAdvice says how to undo the latest change.
func undoAdvice(status *api.Status) string {
	all := status.Configurations
	if _, _, err := api.PlanRollback(all, status.Unconfirmed); err == nil {
		return "undo it: quorumta cluster config rollback"
	}
	if len(all) > 1 {
		return fmt.Sprint("undo it: quorumta cluster config rollback ", all[len(all)-2].Number)
	}
	return "correct the files and run quorumta apply; there is no stored version for a rollback"
}

// hasQueuedMail reports whether any shard has messages.
func hasQueuedMail(ctx context.Context, client *api.Client) bool {
	status, err := client.Status(ctx)
	return err == nil && slices.ContainsFunc(status.Shards, func(s api.Shard) bool { return s.Queued > 0 })
}

// describeUnsharedCertificates returns a note for each node-specific file of f, such as a certificate, that was
// modified after the node last applied a configuration. Such files are not copied to other nodes.
func describeUnsharedCertificates(f *config.File) (notes []string) {
	lastApplied, err := os.Stat(config.DirectoryStatePath(f.Path()))
	if err != nil {
		settings, _ := config.LastGoodPaths(f.Path(), "")
		lastApplied, err = os.Stat(settings)
		if err != nil {
			return nil
		}
	}
	for _, ref := range f.FileRefs() {
		if !ref.NodeSpecific || ref.IsNodeIdentity || ref.Secret || ref.Kind != schema.File {
			continue
		}
		if info, err := os.Stat(ref.Path); err == nil && info.ModTime().After(lastApplied.ModTime()) {
			notes = append(notes, fmt.Sprintf("%s has changed, but is not copied to other nodes because %s is node-specific; replace it on any that still need it.", filepath.Clean(ref.ConfiguredPath), ref.Key))
		}
	}
	return notes
}
