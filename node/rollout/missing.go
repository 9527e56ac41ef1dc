package rollout

import (
	"fmt"
	"slices"

	"quorumta/admin/api"
	"quorumta/cluster/control"
	"quorumta/cluster/health"
	"quorumta/config"
	"quorumta/config/store"
	"quorumta/node/setup"
	"quorumta/toolchain/compile"
)

// maxMissingLines limits the missing files that the result of a push names for each node.
const maxMissingLines = 20

// reportMissingFiles adds the files that a full node lacks for a pushed configuration to its result. The slices
// have the same indexes. Comparing the inventories also reveals the files of computed paths that only some nodes
// have. Unless accepted is set, a required file makes the configuration invalid on a node that lacks it.
func reportMissingFiles(nodes []api.NodePushResult, members []health.NodeStatus, inventories []Inventory, accepted bool) {
	byNode := map[string]Inventory{}
	for i, n := range members {
		if !n.Witness {
			byNode[n.Name] = inventories[i]
		}
	}
	findings := compareInventories(byNode)
	for i := range nodes {
		n := &nodes[i]
		lines := 0
		for _, f := range findings {
			if !slices.Contains(f.Missing, n.Name) && !slices.Contains(f.Unreadable, n.Name) {
				continue
			}
			advice := ""
			if f.Required && !accepted {
				n.Invalid = true
				advice = "; install it, run quorumta apply on a node whose directory has it, or " + api.ConsentAdvice(api.QuestionMissingFile)
			}
			lines++
			if lines <= maxMissingLines {
				n.Output = append(n.Output, f.Text()+advice)
			}
		}
	}
}

// restorePlan describes what a node does with the stored configurations of a backup.
type restorePlan struct {
	// Outdated is set if the files of the backed-up cluster had replaced its latest push.
	Outdated bool
	// Shared is the stored version that the node will run, or nil if it runs its own file.
	Shared *config.Part
}

// planRestore returns what the node with the configuration f will do after the items of a backup, whose contents
// have the same indexes, have been restored.
func planRestore(f *config.File, items []control.Item, contents [][]byte) (restorePlan, error) {
	h := historyOf(control.Map{Items: items})
	mode := Mode(f.Cluster.ManagedBy)
	x := h.newest
	if h.isOnTrial() {
		x = h.trial.item // the last confirmed configuration
	}
	if x.Number == 0 || mode == ModeFiles {
		return restorePlan{}, nil
	}
	edited := mode == ModeUnset && !h.isOnTrial() && editedAfterPush(f.Path(), f.Digest(), h)
	if f.Digest() != x.Label && (h.outdated || edited) {
		return restorePlan{Outdated: true}, nil
	}
	text, err := decompress(contents[slices.IndexFunc(items, func(y control.Item) bool { return y.Number == x.Number })])
	if err != nil {
		return restorePlan{}, err
	}
	shared, err := config.ParseSharedPart(nil, text)
	return restorePlan{Shared: &shared}, err
}

// restoredSource is the provenance of the cluster-wide settings in a restored file.
const restoredSource = "the configuration in the backup"

// loadRestored validates a stored version together with the node-specific settings of f.
func loadRestored(f *config.File, shared config.Part) (*config.File, error) {
	node, _, err := config.ReadParts(f.Memo(), f.Path())
	if err != nil {
		return nil, err
	}
	merged, first := config.MergeParts(node, shared, restoredSource)
	restored, err := config.LoadText(merged, f.Path(), config.Options{Node: f.Node, ReadFromStore: true, Memo: f.Memo()})
	if err != nil {
		return nil, fmt.Errorf("the pushed configuration in the backup cannot be loaded on this machine: %s",
			remapPositions(err.Error(), f.Path(), f.Path(), first, node.CombinedWith(shared)))
	}
	return restored, nil
}

// InstallRestored writes the stored version that the node of f is to run into its directory, so that the node never
// runs other settings. It reports whether there is such a version. The backup's files must be in the node's store.
func InstallRestored(f *config.File, items []control.Item, contents [][]byte) (bool, error) {
	plan, err := planRestore(f, items, contents)
	if err != nil || plan.Shared == nil {
		return false, err
	}
	directory := store.OpenWorkingCopy(f.Path(), store.NewFileSets(config.PushedFilesDir(f.Path())))
	return true, directory.Install(store.InstallOptions{Shared: *plan.Shared, Provenance: restoredSource})
}

// CheckRestore returns an error if this machine lacks files that the restored node needs: those of its own
// configuration f, and those of the pushed configuration in the backup if the node will apply that. It tells progress
// which of the two the node will run.
func CheckRestore(f *config.File, items []control.Item, contents [][]byte, progress func(string)) error {
	plan, err := planRestore(f, items, contents)
	var restored *config.File
	if err == nil && plan.Shared != nil && plan.Shared.Digest != f.Digest() {
		restored, err = loadRestored(f, *plan.Shared)
	}
	switch {
	case err != nil:
		return fmt.Errorf("nothing was changed, because %w; correct that, set cluster.managed_by: files to keep the node's own settings, or use --ignore-missing-files", err)
	case restored != nil:
		if err := setup.MissingFilesError("the pushed configuration in the backup", append(AbsentFiles(restored), AbsentFiles(f)...)); err != nil {
			return err
		}
		progress("the pushed configuration in the backup will replace the cluster-wide settings in " +
			f.Path() + "; the previous file is saved as " + f.Path() + store.PreviousSuffix)
		return nil
	case plan.Outdated:
		progress("the pushed configuration in the backup is outdated, because the nodes' files had replaced it; the node will run " + f.Path() + " as it is")
	}
	return setup.MissingFilesError(f.Path(), AbsentFiles(f))
}

// AbsentFiles returns the paths of the files that a configuration requires but this machine lacks.
func AbsentFiles(f *config.File) []string { return missingRequiredFiles(f, compile.FileRefs(f)) }
