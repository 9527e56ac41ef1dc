package node

import (
	"errors"

	"quorumta/admin/api"
	"quorumta/config"
	"quorumta/config/store"
	"quorumta/config/strict"
	"quorumta/node/reload"
)

// checkHost returns an error if this machine lacks the user or the shared ports of a configuration.
func (n *pushChecker) checkHost(next *config.File) error {
	open := &config.File{Listeners: n.listeners.Load().All(), Web: n.startConfig.Web, API: n.startConfig.API}
	return errors.Join(append(reload.CheckNewAddresses(next, open), checkUserExists(next))...)
}

// directoryWarnings returns the warnings of the check command about signing keys and local edits.
func directoryWarnings(f *config.File) []strict.Finding {
	found := reload.ReadSigningKeys(f).Warnings()
	if f.IsCandidate() {
		return found
	}
	r := store.OpenWorkingCopy(f.Path(), store.NewFileSets(config.PushedFilesDir(f.Path()))).ReportEdits()
	return append(found, strict.Warnings(api.NewEdits(r.EditedNames(), r.Saved, r.Ignored).Warnings()...)...)
}
