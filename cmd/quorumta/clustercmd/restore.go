package clustercmd

import (
	"fmt"
	"io"
	"os"
	"time"

	"quorumta/cluster/store/backup"
	"quorumta/cmd/quorumta/cli"
	"quorumta/cmd/quorumta/floatingcmd"
	"quorumta/config"
	"quorumta/config/store"
	"quorumta/internal/version"
	"quorumta/node/recovery"
	"quorumta/node/rollout"
	"quorumta/node/setup"
)

type restoreCmd struct {
	File   string `arg:"" help:"Backup file, as written by \"cluster backup\", or - for standard input." type:"existingfile"`
	Config string `help:"Configuration file of the node to restore onto. Use either a new node that has never been started or a standalone node that has lost its data." type:"existingfile" default:"/etc/quorumta/quorumta.yaml"`
	cli.EnsureFlag
	JSON               bool `help:"Print the output as JSON." name:"json"`
	IgnoreMissingFiles bool `help:"Restore even if this machine lacks keys, tables or other files that the configuration needs."`
	IgnoreMissingKeys  bool `help:"Restore even if this node lacks encryption keys that the backup needs. The cluster accepts no mail until you add them or run \"encryption abandon-key\"."`
}

// Run restores this node's shards from the backup file into its data directory.
func (c *restoreCmd) Run(s cli.Streams) error {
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
	var r *recovery.Restored
	if c.Ensure {
		r, err = recovery.EarlierRestore(f, path)
	}
	repeated := r != nil
	if err == nil && !repeated {
		r, err = recovery.Restore(f, path, recovery.RestoreOptions{
			Version: version.String(), Progress: progress, Check: install, IgnoreMissingKeys: c.IgnoreMissingKeys,
		})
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
		return cli.PrintJSON(s.Out, struct {
			*recovery.Restored
			cli.ChangeResult
		}{r, cli.ResultIfChanged(!repeated)})
	}
	if repeated {
		_, err = fmt.Fprintln(s.Out, cli.UnchangedPrefix, r.Node, "has already been restored from this backup")
		return err
	}
	fmt.Fprintf(s.Out, "%s: restored shards %v from the backup of %s, with %d queued messages\n",
		r.Node, r.LocalShards, r.BackupTime.Format(time.RFC3339), r.Messages)
	r.Credentials.Print(s.Out)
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
	routerIDs, err := store.FloatingAddresses(in.Header().Metadata)
	floatingcmd.PrintRestoreAdvice(w, routerIDs, c.Config)
	return err
}

// installSettings installs the stored configuration among the items of a backup, if the node is to run it.
func (c *restoreCmd) installSettings(f *config.File, kept string, progress func(string)) error {
	items, contents, err := setup.DecodeItems(kept)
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
	if !stored && rollout.Mode(f.Cluster.ManagedBy) != rollout.ModeFiles {
		progress("warning: the node will route mail as " + c.Config +
			" says, because the cluster had no current stored configuration; to get the settings of the node that made the backup, use quorumta init --restore instead")
	}
	return setup.ChownPushedFiles(f)
}
