package configcmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"quorumta/cmd/quorumta/cli"
	"quorumta/config"
	configstore "quorumta/config/store"
	"quorumta/mail"
)

// ExportCommand is the command line of "quorumta cluster config export".
type ExportCommand struct {
	Directory string `arg:"" help:"Directory to create. It receives secrets, so only its owner can read it, and its .gitignore lists them." type:"path"`
	Config    string `help:"Configuration file of a local node. Default: /etc/quorumta/quorumta.yaml." type:"existingfile"`
}

// Help implements kong.HelpProvider.
func (*ExportCommand) Help() string { return "Run the command as root on any node except a witness." }

// DefectFinder returns the keys of the defects that a check without secrets finds in the configuration file at path.
type DefectFinder func(ctx context.Context, path string) []string

// Run copies the node's configuration and the files that it uses to a new directory.
func (c *ExportCommand) Run(ctx context.Context, s cli.Streams, findDefects DefectFinder) error {
	state := config.ReadDirectoryState(cmp.Or(c.Config, cli.DefaultConfig)) // first, so that it is never too new
	d, err := SourceFlags{Config: c.Config}.read()
	if err != nil {
		return err
	}
	defer d.close()
	nodePart, shared, err := config.ReadParts(nil, d.file.Path())
	if err != nil {
		return err
	}
	text, _ := config.MergeParts(nodePart, shared, "the cluster-wide settings") // with the includes, as a push has them
	dir, err := configstore.OpenEditedDirectory(d.file.Path(), text, nil)
	if err != nil {
		return fmt.Errorf("cannot export the node's configuration: %w", err)
	}
	defer func() { _ = dir.Close() }()
	if err := os.Mkdir(c.Directory, 0o700); err != nil {
		return fmt.Errorf("cannot create the directory, which must be new: %w", err)
	}
	base := shared.Digest
	if state != nil {
		base = state.Digest
	}
	store := configstore.NewFileSets(config.PushedFilesDir(d.file.Path()))
	if edited := configstore.OpenWorkingCopy(d.file.Path(), store).ReportEdits().Edited; len(edited) > 0 {
		fmt.Fprintln(s.Err, "the export leaves out the unapplied edits of", mail.Printable(strings.Join(edited, ", ")))
	}
	secrets := dir.SecretPaths()
	mainPath := filepath.Join(c.Directory, configstore.MainFile)
	err = errors.Join(dir.CopyTo(c.Directory), writeBase(c.Directory, base), os.WriteFile(mainPath, configstore.WithoutFileSetID(text), 0o600))
	err = errors.Join(err, ignoreSecrets(c.Directory, dir.Config(), secrets))
	if defects := findDefects(ctx, mainPath); len(defects) > 0 {
		err = errors.Join(err, os.WriteFile(filepath.Join(c.Directory, config.DefectsFile), []byte(strings.Join(defects, "\n")+"\n"), 0o600))
	}
	if err != nil {
		return errors.Join(fmt.Errorf("cannot export the node's configuration: %w", err), os.RemoveAll(c.Directory))
	}
	if len(secrets) > 0 {
		fmt.Fprintln(s.Out, "Git ignores these secrets, and the cluster keeps them if a push lacks them:", mail.Printable(strings.Join(secrets, ", ")))
	}
	_, err = fmt.Fprintf(s.Out, "exported the configuration; edit it, then run quorumta cluster config push %s\n", c.Directory)
	return err
}
