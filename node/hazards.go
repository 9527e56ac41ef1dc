package node

import (
	"errors"
	"fmt"
	"strings"

	"quorumta/admin/api"
	"quorumta/config"
	"quorumta/config/store"
	"quorumta/node/compile"
	"quorumta/node/reload"
	"quorumta/node/rollout"
)

// checkHost returns an error if this machine lacks the user or the shared ports of a configuration.
func (n *node) checkHost(next *config.File) error {
	open := &config.File{Listeners: n.listeners.Load().all(), Web: n.startConfig.Web, API: n.startConfig.API}
	return errors.Join(append(reload.CheckNewAddresses(next, open), checkUserExists(next))...)
}

// directoryWarnings returns the warnings of the check command about signing keys and local edits.
func directoryWarnings(f *config.File) []string {
	lines := reload.ReadSigningKeys(f).Warnings()
	if f.IsCandidate() {
		return lines
	}
	r := store.OpenWorkingCopy(f.Path(), store.NewFileSets(config.PushedFilesDir(f.Path()))).ReportEdits()
	return append(lines, api.NewEdits(r.EditedNames(), r.Saved, r.Ignored).Warnings()...)
}

// checkManualReload returns an error if the node is managed by pushes, and would ignore an edit in f or its files.
func (n *node) checkManualReload(f *config.File) error {
	// A node that has started with such settings still reloads its tables.
	if err := compile.CheckFormatVersion(f, n.cluster.Map().FormatVersion); err != nil && f.Digest() != n.loadedConfig.Digest() {
		return err
	}
	mode := rollout.Mode(f.Cluster.ManagedBy)
	if err := n.pushes.CheckReload(mode, f.Digest()); err != nil || mode != rollout.ModePush || f.PushedFiles == "" {
		return err
	}
	if edited := n.pushes.Edits().Edited; len(edited) > 0 {
		return fmt.Errorf("this node is managed by pushes (cluster.managed_by: push), so it ignores the edits of %s; run quorumta apply or quorumta apply --discard", strings.Join(edited, ", "))
	}
	return nil
}
