package clustering

import (
	"fmt"
	"io"
	"os"
	"time"

	"quorumta/cluster/store/backup"
	"quorumta/cmd/quorumta/console"
	"quorumta/cmd/quorumta/internal/floating"
	"quorumta/internal/config"
	"quorumta/internal/config/snapshot"
	"quorumta/internal/system/version"
	"quorumta/node/founding/inherited"
	"quorumta/node/founding/salvage"
	"quorumta/node/founding/setup"
	"quorumta/node/rollout"
)

type restoreCmd struct {
	File   string `arg:"" help:"Backup file, as written by \"cluster backup\", or - for standard input." type:"existingfile"`
	Config string `help:"Configuration file of the node to restore onto. Use either a new node that has never been started or a standalone node that has lost its data." type:"existingfile" default:"/etc/quorumta/quorumta.yaml"`
	console.Repeatable
	JSON               bool `help:"Print the output as JSON." name:"json"`
	IgnoreMissingFiles bool `help:"Restore even if this machine lacks keys, tables or other files that the configuration needs."`
	IgnoreMissingKeys  bool `help:"Restore even if this node lacks encryption keys that the backup needs. The cluster accepts no mail until you add them or run \"encryption abandon-key\"."`
}

// Run restores this node's shards from the backup file into its data directory.
func (c *restoreCmd) Run(s console.Streams) error {
	f, err := setup.LoadWithoutPushedFiles(c.Config)
	if err != nil {
		return err
	}
	path, release, err := seekableInput(c.File)
	if err != nil {
		return err
	}
	defer release()
	progress := func(warning string) { fmt.Fprintln(s.Err, warning) }
	install := func(kept string) error { return c.installSettings(f, kept, progress) }
	var r *salvage.Restored
	if c.Ensure {
		r, err = salvage.EarlierRestore(f, path)
	}
	repeated := r != nil
	if err == nil && !repeated {
		r, err = salvage.Restore(f, path, salvage.RestoreOptions{Version: version.String(), Progress: progress, Check: install, IgnoreMissingKeys: c.IgnoreMissingKeys})
	}
	if err != nil {
		return withInputName(err, c.File, path)
	}
	if !repeated {
		if err := c.adviseOnFloatingAddresses(s.Err, path); err != nil {
			return err
		}
	}
	if c.JSON {
		return console.PrintJSON(s.Out, struct {
			*salvage.Restored
			console.Effect
		}{r, console.EffectIf(!repeated)})
	}
	if repeated {
		_, err = fmt.Fprintln(s.Out, console.Unchanged, r.Node, "has already been restored from this backup")
		return err
	}
	fmt.Fprintf(s.Out, "%s: restored shards %v from the backup of %s, with %d queued messages\n", r.Node, r.Here, r.Made.Format(time.RFC3339), r.Messages)
	next := "next, start the node"
	if len(f.Cluster.Members) > 1 {
		next = "next, restore the same file on every other node, then start all nodes"
	}
	fmt.Fprintln(s.Err, next+"; restored mail is not delivered until you run quorumta queue release --restored")
	fmt.Fprintln(s.Err, "node-specific settings are not restored: review them in", c.Config)
	return nil
}

// adviseOnFloatingAddresses names the floating addresses in the backup at path.
func (c *restoreCmd) adviseOnFloatingAddresses(w io.Writer, path string) error {
	file, err := os.Open(path)
	if err != nil {
		return err
	}
	defer func() { _ = file.Close() }()
	in, err := backup.NewReader(file)
	if err != nil {
		return err
	}
	routerIDs, err := snapshot.FloatingAddresses(in.Header().Kept)
	floating.PrintRestoreAdvice(w, routerIDs, c.Config)
	return err
}

// installSettings installs the stored configuration among the items of a backup, if the node is to run it.
func (c *restoreCmd) installSettings(f *config.File, kept string, progress func(string)) error {
	items, contents, err := inherited.Decode(kept)
	if err == nil && !c.IgnoreMissingFiles {
		err = rollout.CheckRestore(f, items, contents, progress)
	}
	if err != nil {
		return err
	}
	stored, err := rollout.InstallRestored(f, items, contents)
	if err != nil {
		return err
	}
	if !stored && rollout.Mode(f.Cluster.ManagedBy) != rollout.ByFiles {
		progress("warning: the node will route mail as " + c.Config + " says, because the cluster had no current stored configuration; to get the settings of the node that made the backup, use quorumta init --restore instead")
	}
	return setup.ChownPushedFiles(f)
}
