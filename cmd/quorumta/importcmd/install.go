package importcmd

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"quorumta/cmd/quorumta/cli"
	"quorumta/config"
	"quorumta/config/schema"
	"quorumta/internal/fileutil"
	"quorumta/internal/runas"
	"quorumta/node/sandbox"
	"quorumta/toolchain/compile"
)

// installCmd implements "quorumta import install". It moves a reviewed configuration from the trial node to the real
// one, so that the old server's files are converted only once, while that server is still installed.
type installCmd struct {
	File      string `arg:"" help:"Converted configuration, with your edits." type:"existingfile"`
	Config    string `help:"Configuration file to replace. Its node, cluster and admin settings are kept, and so are its alert channels, next-hop check and certificate unless the import has its own." placeholder:"FILE" default:"/etc/quorumta/quorumta.yaml"`
	KeepPaths bool   `help:"Read tables, aliases and keys where they are. By default they are copied to the node's directory, from which all nodes receive them."`
}

// Run checks the merged configuration next to the node's own, and replaces that only if the check passes.
func (c *installCmd) Run(s cli.Streams, checker Checker) error {
	node, err := readConfiguration(c.Config)
	if errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("%s does not exist; run quorumta init first", c.Config)
	} else if err != nil {
		return err
	}
	imported, err := readConfiguration(c.File)
	if err != nil {
		return err
	}
	w, err := newNodeWriter(node.File)
	if err != nil {
		return err
	}
	defer w.undo()
	m := newMergedConfig(imported, node)
	if err := m.reconcileKept(); err != nil {
		return err
	}
	if err := m.makeClusterWide(); err != nil {
		return err
	}
	if err := m.copyFiles(w, c.KeepPaths); err != nil {
		return err
	}
	defects, err := c.check(m, w, checker, s.Err)
	if err != nil {
		return err
	}
	old, err := os.ReadFile(c.Config)
	if err != nil {
		return err
	}
	text := []byte(m.String())
	done := "Installed " + c.Config
	if !bytes.Equal(old, text) {
		backup, err := w.add(c.Config+".before-import", old)
		if err != nil {
			return err
		}
		done += "; the original is in " + backup
	}
	staged, err := w.stage(fileutil.ResolveSymlinks(c.Config), text)
	defer staged.Discard()
	if err != nil {
		return err
	}
	w.added = nil // even a failed commit may have replaced the file
	if err := staged.Commit(); err != nil {
		return err
	}
	if err := m.recordCopies(w); err != nil {
		return err
	}
	installed, err := readConfiguration(c.Config)
	if err != nil {
		return err
	}
	removed, err := describeRemoved(node.allSections(), installed.allSections())
	if err != nil {
		return err
	}
	_, err = fmt.Fprintf(s.Out, "%s.\n%s%s%s\n", done, removed, m.describeChanges(installed.File), nextStep(node.File, defects))
	return err
}

// nextStep says how to bring an installed configuration into use. The restart loads the host name, the certificate
// and any new groups of the node's user.
func nextStep(node *config.File, defects int) string {
	if defects > 0 && node.Cluster.ManagedBy != "files" { // a restart would keep the accepted settings
		return "It has the defects listed above. Correct them, or accept them with --force, and run: quorumta apply && systemctl restart quorumta"
	}
	if node.Cluster.ManagedBy == "files" {
		return "To use it, deploy these files to every node, and run on each: systemctl restart quorumta"
	}
	return "To use it on all nodes, run: systemctl restart quorumta && quorumta apply"
}

// check tests a temporary copy of the merged configuration, writes its errors and warnings to out, and counts its new defects.
func (c *installCmd) check(m *mergedConfig, w *nodeWriter, checker Checker, out io.Writer) (defects int, err error) {
	text := []byte(m.String())
	candidate, err := w.stage(m.node.Path(), text)
	defer candidate.Discard()
	if err != nil {
		return 0, err
	}
	var findings strings.Builder
	var problems []string
	f, err := config.Decode(text, candidate.Name(), config.Options{})
	if err != nil {
		problems = []string{err.Error()}
	} else {
		problems = m.problems(f)
	}
	passed := false
	if problems == nil {
		passed, defects = checker(candidate.Name(), &findings)
	}
	if passed { // check only warns about files without which the node still starts
		needs := slices.DeleteFunc(append(compile.FileRefs(f), f.IndirectFileRefs()...), func(n config.FileRef) bool { return n.Kind == schema.Program })
		passed = sandbox.DeniedPaths(f, needs) == nil
	}
	for _, problem := range problems {
		fmt.Fprintln(&findings, problem)
	}
	fmt.Fprint(out, strings.ReplaceAll(m.relocate(sandbox.RetargetRemedies(findings.String(), candidate.Name(), m.imported.Path()), candidate.Name()),
		candidate.Name(), c.Config))
	if !passed {
		return 0, fmt.Errorf("%s is unchanged, because the node cannot run with %s; correct the errors above and run this command again", c.Config, c.File)
	}
	return defects, nil
}

// nodeWriter writes files that only a node and root can read.
type nodeWriter struct {
	uid, gid int
	mode     fs.FileMode
	// added lists the files that undo removes.
	added []string
}

// newNodeWriter returns a writer for the node's user: the configured one, or else the owner of the data directory
// or of the configuration. If that configuration belongs to root, so do the new files.
func newNodeWriter(node *config.File) (*nodeWriter, error) {
	file, err := runas.FileOwner(node.Path())
	if err != nil {
		return nil, err
	}
	runAs := file
	if node.User != "" {
		runAs, err = runas.LookupUser(node.User)
		if err != nil {
			return nil, err
		}
	} else if data, err := runas.FileOwner(node.DataDir); err == nil && data.UID() != 0 {
		runAs = data
	}
	if file.UID() == 0 && runAs.UID() != 0 {
		return &nodeWriter{gid: runAs.GID(), mode: 0o640}, nil
	}
	return &nodeWriter{uid: runAs.UID(), gid: runAs.GID(), mode: 0o600}, nil
}

// stage writes the next version of the file at path.
func (w *nodeWriter) stage(path string, text []byte) (fileutil.StagedFile, error) {
	staged, err := fileutil.Stage(path, text, w.mode, nil)
	if err != nil {
		return staged, err
	}
	return staged, os.Lchown(staged.Name(), w.uid, w.gid)
}

// add returns the path of a file that contains text. That is preferred, or a numbered variant if preferred has other
// content, so that no file is overwritten.
func (w *nodeWriter) add(preferred string, text []byte) (string, error) {
	if err := w.addDirectory(filepath.Dir(preferred)); err != nil {
		return "", err
	}
	for path, n := preferred, 2; ; path, n = preferred+"."+strconv.Itoa(n), n+1 {
		switch old, err := os.ReadFile(path); {
		case errors.Is(err, fs.ErrNotExist):
			staged, err := w.stage(path, text)
			if err != nil {
				staged.Discard()
				return "", err
			}
			w.added = append(w.added, path)
			return path, staged.Commit()
		case err != nil || bytes.Equal(old, text):
			return path, err
		}
	}
}

// addDirectory creates a directory and its parents, unless they exist.
func (w *nodeWriter) addDirectory(dir string) error {
	if _, err := os.Stat(dir); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if err := w.addDirectory(filepath.Dir(dir)); err != nil {
		return err
	}
	if err := os.Mkdir(dir, 0o750); err != nil {
		return err
	}
	w.added = append(w.added, dir)
	return os.Lchown(dir, w.uid, w.gid)
}

// undo removes the files that add has created.
func (w *nodeWriter) undo() {
	for _, path := range slices.Backward(w.added) {
		_ = os.Remove(path) // the caller reports the error that made this necessary
	}
}
