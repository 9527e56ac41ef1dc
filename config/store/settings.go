package store

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"quorumta/config"
	"quorumta/internal/fileutil"
	"quorumta/internal/lazyregexp"
	"quorumta/internal/textfile"
)

// planSettings reads the configuration file and composes its replacement.
func (in *installation) planSettings() (err error) {
	in.oldText, err = os.ReadFile(in.path)
	if err != nil {
		return fmt.Errorf("cannot read the configuration file: %w", err)
	}
	text := textfile.Decode(in.oldText)
	if in.KeepEdits {
		return in.planNewID(text)
	}
	nodePart, current, err := config.SplitFile(in.Memo, in.path, text)
	if err != nil {
		if !in.DiscardEdits || len(in.NodePart.Text) == 0 {
			return err
		}
		nodePart = in.NodePart
	}
	in.current = current
	in.old, _ = config.DecodeLeniently(in.Memo, text, in.path, "") // nil if the file is invalid
	in.newText, _ = config.MergeParts(nodePart, in.Shared, in.Provenance)
	if current.SettingsDigest == in.Shared.SettingsDigest {
		in.keepFormatting(text)
	}
	in.next, err = config.DecodeLeniently(in.Memo, textfile.Decode(in.newText), in.path, "")
	return err
}

// keepFormatting sets in.newText to a patched copy of the current file, which preserves its comments and layout, if
// that yields the same configuration. text is the decoded content of that file.
func (in *installation) keepFormatting(text []byte) {
	switch {
	case in.current.Digest == in.Shared.Digest && (in.SettingsOnly || in.current.FileSetID == ""):
		in.newText = config.WithProvenance(in.oldText, in.Provenance)
	case config.Provenance(text) != "" && in.old != nil && len(in.old.Files()) == 1:
		patched := config.WithProvenance([]byte(WithFileSetID(string(text), in.Shared.FileSetID)), in.Provenance)
		if shared, err := config.ParseSharedPart(in.Memo, patched); err == nil && shared.Digest == in.Shared.Digest {
			in.newText = patched
		}
	}
}

// planNewID is planSettings for KeepEdits. text is the decoded file.
func (in *installation) planNewID(text []byte) (err error) {
	in.newText = []byte(WithFileSetID(string(text), in.Shared.FileSetID))
	if in.previous != nil && slices.Contains(in.previous.Sources, config.Provenance(text)) { // an outdated file must stay recognizable
		in.newText = config.WithProvenance(in.newText, in.Provenance)
	}
	version, _ := config.MergeParts(in.NodePart, in.Shared, in.Provenance)
	in.next, err = config.DecodeLeniently(in.Memo, version, in.path, "")
	return err
}

// saveSettings saves the configuration file if the version replaces an edit in it. It returns the path of the copy
// among the saved edits, or "". A file that is no known version is also copied next to itself, with PreviousSuffix.
func (in *installation) saveSettings() (saved string, err error) {
	if in.KeepEdits {
		return "", nil
	}
	isKnownVersion := in.current.Digest != "" && slices.Contains([]string{in.Shared.Digest, in.AppliedDigest, in.incoming.Digest}, in.current.Digest)
	if !isKnownVersion {
		if err := WriteWithPermissionsOf(in.path, in.path+PreviousSuffix, in.oldText); err != nil {
			return "", fmt.Errorf("cannot save a copy of the previous configuration file: %w", err)
		}
	}
	// The file that a node runs before its first version is no edit of anything.
	initial := in.previous == nil && in.AppliedDigest == "" && (in.Reload == nil || in.current.Digest == in.RunningDigest)
	losesEdit := !isKnownVersion && !initial && in.current.SettingsDigest != in.Shared.SettingsDigest
	if in.SettingsOnly || (!losesEdit && !in.dropsComments()) {
		return "", nil
	}
	defer in.notifyStep()
	err = in.withConfinedDir(func(t confinedDir) error {
		if err := t.write(stagedName, bytes.NewReader(in.oldText), privateMode); err != nil {
			return err
		}
		saved, err = t.saveEdit(stagedName, filepath.Base(in.path), in.now)
		return err
	})
	return saved, err
}

// yamlComment matches a comment in YAML.
var yamlComment = lazyregexp.New(`(?m)(?:^|[ \t])#.*$`)

// dropsComments reports whether the new file lacks a comment that was added to the shared part on this node.
func (in *installation) dropsComments() bool {
	kept := in.incoming.Text + string(in.Shared.Text) + string(in.newText)
	return in.incoming.Text != "" && slices.ContainsFunc(yamlComment.FindAllString(string(in.current.Text), -1), func(text string) bool {
		return !strings.Contains(kept, strings.TrimSpace(text))
	})
}

// replaceSettings replaces the configuration file, unless someone has changed its content from old.
func (c *WorkingCopy) replaceSettings(old, text []byte) error {
	if bytes.Equal(old, text) {
		return nil
	}
	staged, err := stageWithPermissionsOf(c.path, c.path, text)
	if err != nil {
		return fmt.Errorf("cannot write the configuration file: %w", err)
	}
	defer staged.Discard()
	if now, err := os.ReadFile(c.path); err != nil || !bytes.Equal(now, old) {
		return errors.Join(fmt.Errorf("%s was edited while it was being updated", c.path), err)
	}
	defer c.notifyStep()
	return staged.Commit()
}

// restoreIncludes makes the configuration file include other files again, as the version's author or this node had
// it. It returns the merged include files, which exist but are not read.
func (in *installation) restoreIncludes() (merged []string, err error) {
	if in.KeepEdits {
		return in.incoming.Merged, nil
	}
	text := config.RestoreIncludes(in.path, in.newText, []byte(in.manifest.Layout))
	text = config.RestoreIncludes(in.path, text, textfile.Decode(in.oldText))
	f := in.next
	if !bytes.Equal(text, in.newText) {
		f, err = config.DecodeLeniently(in.Memo, text, in.path, "")
		if err != nil {
			return nil, err
		}
	}
	merged = slices.Clone(in.incoming.Merged)
	if in.old != nil {
		merged = append(merged, in.old.Files()...)
	}
	slices.Sort(merged)
	return notIncluded(f, slices.Compact(merged)), in.replaceSettings(in.newText, text)
}

// notIncluded returns those of the paths that exist, but that f does not include.
func notIncluded(f *config.File, paths []string) []string {
	return slices.DeleteFunc(paths, func(name string) bool {
		_, err := os.Stat(name)
		return err != nil || slices.Contains(f.Files(), name)
	})
}

// WriteWithPermissionsOf atomically writes path, following symbolic links. The file gets the mode of reference and, when run as
// root, its owner. If reference is gone, the file is private.
func WriteWithPermissionsOf(reference, path string, text []byte) error {
	staged, err := stageWithPermissionsOf(reference, path, text)
	if err != nil {
		return err
	}
	return staged.Commit()
}

// stageWithPermissionsOf prepares WriteWithPermissionsOf.
func stageWithPermissionsOf(reference, path string, text []byte) (fileutil.StagedFile, error) {
	info, err := os.Stat(reference)
	if err != nil {
		return fileutil.Stage(fileutil.ResolveSymlinks(path), text, privateMode, nil)
	}
	owner := info
	if os.Geteuid() != 0 {
		owner = nil
	}
	return fileutil.Stage(fileutil.ResolveSymlinks(path), text, info.Mode().Perm(), owner)
}
