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
	"quorumta/internal/timeutil"
)

// After a change, a command waits up to hopCheckWait for the checks of all next hops, and up to alteredHopWait for those
// that it has altered. The latter allows for an earlier round and a firewall that drops the packets.
const (
	hopCheckWait   = 8 * time.Second
	alteredHopWait = 2 * time.Minute
)

// judgeHops waits for the nodes to check their next hops after the change, describes the failures, and sets c.breaksHop.
func (c *change) judgeHops(ctx context.Context) []string {
	isRollback := c.request.Number != 0
	for start := time.Now(); ; {
		var report hopReport
		after, err := c.client.Call(ctx, api.ProcClusterStatus, struct{}{})
		if err == nil {
			report = newHopReport(c.before, after, c.request.Partial)
		} else {
			report.pending = true
			report.notes = []string{"It is unknown whether the next hops accept this configuration: " + err.Error()}
		}
		awaitsAltered := report.awaitsAltered && !report.broken && !isRollback
		waits := (report.pending && time.Since(start) < hopCheckWait) || (awaitsAltered && time.Since(start) < alteredHopWait)
		if !waits || !timeutil.Sleep(ctx, waitInterval) {
			c.breaksHop = !isRollback && (report.broken || awaitsAltered)
			return report.notes
		}
	}
}

// hopReport is the state of the next hops after a change.
type hopReport struct {
	notes []string
	// pending is set while a node is checking its hops, and awaitsAltered while it has yet to check one that the change has altered.
	pending, awaitsAltered bool
	// broken is set if such a hop has begun to fail.
	broken bool
}

// newHopReport compares the status after a change with that before it. With onlyNews, the notes omit the hops that were
// failing already, and unfinished checks of unaltered ones.
func newHopReport(before, after *api.Status, onlyNews bool) (report hopReport) {
	nodesByLine := map[string][]string{}
	for _, n := range after.Nodes {
		now := n.Configuration
		if now == nil {
			continue
		}
		earlier := configurationOf(before, n.Name)
		altered := now.HopAlterations.Since(earlier.HopAlterations)
		report.pending = report.pending || now.CheckingHops
		report.awaitsAltered = report.awaitsAltered || altered.Unchecked != 0
		for hop, reply := range now.FailingHops {
			isNew := earlier.FailingHops[hop] != reply
			// Other wrong credentials get the same reply as the previous ones.
			isBroken := altered.Failing[hop] != 0 && (isNew || strings.HasPrefix(reply, string(api.StageLogin)+":"))
			report.broken = report.broken || isBroken
			if isBroken || isNew || (!onlyNews && !now.CheckingHops) {
				line := fmt.Sprintf("The check of the next hop %s FAILS: %s", hop, reply)
				nodesByLine[line] = append(nodesByLine[line], n.Name)
			}
		}
		if altered.Unchecked != 0 || (now.CheckingHops && !onlyNews) {
			line := "It is unknown whether all next hops accept this configuration, because their check has not finished; run quorumta test delivery"
			nodesByLine[line] = append(nodesByLine[line], n.Name)
		}
	}
	for _, line := range slices.Sorted(maps.Keys(nodesByLine)) {
		report.notes = append(report.notes, line+" ("+strings.Join(nodesByLine[line], ", ")+")")
	}
	return report
}

// configurationOf returns a node's report on its configuration, which is empty if the node has not responded.
func configurationOf(status *api.Status, node string) *api.Configuration {
	for _, n := range status.Nodes {
		if n.Name == node && n.Configuration != nil {
			return n.Configuration
		}
	}
	return &api.Configuration{}
}

// hasQueuedMail reports whether any shard has messages.
func hasQueuedMail(ctx context.Context, client *api.Client) bool {
	status, err := client.Call(ctx, api.ProcClusterStatus, struct{}{})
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
			notes = append(notes, fmt.Sprintf("%s has changed, but is not copied to other nodes because %s is node-specific; replace it on any that still need it.",
				filepath.Clean(ref.ConfiguredPath), ref.Key))
		}
	}
	return notes
}
