package store

import (
	"bufio"
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"iter"
	"maps"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"quorumta/config"
	"quorumta/config/schema"
)

// Version is a configuration, merged with one node's own settings, and the ID of its stored files.
type Version struct {
	Config *config.File
	SetID  string
}

// CompleteOptions describes a checkout whose files have been stored, and the version that it will replace.
type CompleteOptions struct {
	Checkout, Current Version
	// Earlier yields the versions before Current, newest first. It may be nil.
	Earlier iter.Seq[Version]
	// KeepOverrides also keeps the secrets of node-specific settings.
	KeepOverrides bool
	// SameSettings means that the two differ at most in their files.
	SameSettings bool
}

// Completion is the result of Complete.
type Completion struct {
	// SetID identifies the complete set.
	SetID string
	// Secrets and Dirs list the paths that only the cluster has supplied.
	Secrets, Dirs []string
}

// Complete stores a set with the files of a checkout, and with the parts of the current version that Git does not
// preserve: the secrets and directories that the checkout refers to but lacks, the line endings of otherwise unchanged
// files, and the division of unchanged settings into included files. It fails if the checkout would use such a secret
// in a new way, which could reveal it.
func (s *FileSets) Complete(o CompleteOptions) (c Completion, err error) {
	checkout, err := s.Manifest(o.Checkout.SetID)
	if err != nil {
		return c, err
	}
	current, err := s.Manifest(o.Current.SetID)
	if err != nil {
		return c, err
	}
	m := &Manifest{Key: checkout.Key, Files: slices.Clone(checkout.Files), Layout: checkout.Layout}
	keepsLayout := o.SameSettings && checkout.Layout == ""
	if keepsLayout {
		m.Layout = current.Layout
	}
	before := indexReferences(o.Current.Config)
	after := indexReferences(o.Checkout.Config)
	fromCurrent := map[string]bool{}
	for _, file := range current.Files {
		own, present := checkout.Find(file.Path)
		switch {
		case present:
			fromCurrent[file.Path] = s.isConverted(storedFile{o.Checkout.SetID, checkout, own}, storedFile{o.Current.SetID, current, file})
		case file.Included && keepsLayout:
			m.Files = append(m.Files, file)
			fromCurrent[file.Path] = true
		case file.Secret && (o.KeepOverrides || !file.Overrides):
			needed, err := claimSecret(&file, before, after)
			if err != nil {
				return c, err
			}
			if needed {
				m.Files = append(m.Files, file)
				fromCurrent[file.Path] = true
				c.Secrets = append(c.Secrets, file.Path)
			}
		}
	}
	fromEarlier, err := s.reclaimSecrets(m, o, before, after)
	if err != nil {
		return c, err
	}
	c.Secrets = slices.Sorted(slices.Values(slices.AppendSeq(c.Secrets, maps.Keys(fromEarlier))))
	for _, dir := range current.Dirs {
		if after.namesDirectory(dir) && !slices.Contains(checkout.Dirs, dir) {
			c.Dirs = append(c.Dirs, dir)
		}
	}
	m.Dirs = slices.Sorted(slices.Values(slices.Concat(checkout.Dirs, c.Dirs)))
	c.SetID, err = s.Add(m, func(name string) (io.ReadCloser, error) {
		if fromCurrent[name] {
			return s.Open(o.Current.SetID, name)
		}
		return s.Open(cmp.Or(fromEarlier[name], o.Checkout.SetID), name)
	})
	return c, err
}

// reclaimSecrets adds to m the secrets that the checkout refers to again after the current version has dropped their last
// use, as after "git revert". Each comes from the newest version that used it, whose set the result names by path.
func (s *FileSets) reclaimSecrets(m *Manifest, o CompleteOptions, current, after *references) (sources map[string]string, err error) {
	missing := slices.DeleteFunc(o.Checkout.Config.FileRefs(), func(ref config.FileRef) bool {
		isPresent := slices.ContainsFunc(m.Files, func(f File) bool { return ref.Covers(f.Path) })
		return !ref.IsPushable() || isPresent || current.names(ref)
	})
	if len(missing) == 0 || o.Earlier == nil {
		return nil, nil
	}
	sources = map[string]string{}
	for version := range o.Earlier {
		stored, err := s.Manifest(version.SetID)
		if err != nil {
			continue // its files have been deleted
		}
		before := indexReferences(version.Config)
		for _, file := range stored.Files {
			isMissing := slices.ContainsFunc(missing, func(ref config.FileRef) bool { return ref.Covers(file.Path) })
			if !file.Secret || !isMissing || sources[file.Path] != "" {
				continue
			}
			needed, err := claimSecret(&file, before, after)
			if err != nil {
				return nil, err
			}
			if needed {
				m.Files = append(m.Files, file)
				sources[file.Path] = version.SetID
			}
		}
		missing = slices.DeleteFunc(missing, before.names)
		if len(missing) == 0 {
			break
		}
	}
	return sources, nil
}

// claimSecret reports whether the configuration with the references after needs a secret file of the one with the
// references before, and updates file.Overrides. It fails if the file has a new use.
func claimSecret(file *File, before, after *references) (needed bool, err error) {
	var permitted []string
	for _, ref := range before.naming(file.Path) {
		permitted = append(permitted, before.usesOf(ref)...)
	}
	overrides := false
	for _, ref := range after.naming(file.Path) {
		uses := after.usesOf(ref)
		i := slices.IndexFunc(uses, func(use string) bool { return !slices.Contains(permitted, use) })
		switch {
		case i < 0:
			needed = needed || ref.IsPushable()
			overrides = overrides || (ref.NodeSpecific && ref.IsPushable())
		case ref.Kind == schema.Directory && uses[0] == config.SigningKeyUse: // the pattern only happens to match
		default:
			return false, fmt.Errorf("nothing was changed, because %s is a secret that the directory lacks, and %s would use the cluster's copy in a new way (%s), which could reveal it; add the file to the directory",
				file.Path, ref.Key, uses[i])
		}
	}
	if !needed {
		return file.Overrides, nil // the settings of another node may name it
	}
	file.Overrides = overrides
	return true, nil
}

// references holds the references of a configuration to the files of its directory. Their ConfiguredPath is unchanged.
type references struct {
	config *config.File
	// byPath is keyed by the relative path of the file or directory.
	byPath map[string][]config.FileRef
	// uses caches the results of config.File.UsesOf by key.
	uses map[string][]string
}

// indexReferences returns the references of f, including those that reach its directory by an absolute path.
func indexReferences(f *config.File) *references {
	r := &references{config: f, byPath: map[string][]config.FileRef{}, uses: map[string][]string{}}
	for _, ref := range f.FileRefs() {
		name := filepath.Clean(ref.ConfiguredPath)
		if filepath.IsAbs(name) {
			name, _ = filepath.Rel(filepath.Dir(f.Path()), config.WithOriginalPaths(name, f.Path())) // both are absolute
		}
		if ref.Kind == schema.File || ref.Kind == schema.Directory {
			r.byPath[name] = append(r.byPath[name], ref)
		}
	}
	return r
}

// naming returns the references that can name the file with this relative path.
func (r *references) naming(name string) []config.FileRef {
	refs := slices.Clone(r.byPath[name])
	for dir := name; dir != "."; {
		dir = path.Dir(dir)
		for _, ref := range r.byPath[dir] {
			if ref.Kind == schema.Directory && matchesPattern(ref.Pattern, strings.TrimPrefix(name, dir+"/")) {
				refs = append(refs, ref)
			}
		}
	}
	return refs
}

// names reports whether a setting has the same path as ref.
func (r *references) names(ref config.FileRef) bool {
	return len(r.byPath[filepath.Clean(ref.ConfiguredPath)]) > 0
}

// namesDirectory reports whether a push would include the directory with this relative path.
func (r *references) namesDirectory(dir string) bool {
	return slices.ContainsFunc(r.byPath[dir], func(ref config.FileRef) bool { return ref.Kind == schema.Directory && ref.IsPushable() })
}

// usesOf is like config.File.UsesOf.
func (r *references) usesOf(ref config.FileRef) []string {
	if r.uses[ref.Key] == nil {
		r.uses[ref.Key] = r.config.UsesOf(ref)
	}
	return r.uses[ref.Key]
}

// isConverted reports whether Git may have made a file from the original by converting its line endings. The removal of
// CRs from a secret does not count, because it may be a repair.
func (s *FileSets) isConverted(file, original storedFile) bool {
	if file.file.Size == original.file.Size || (original.file.Secret && file.file.Size < original.file.Size) {
		return false
	}
	first, err := s.sumWithoutCRs(file, file.manifest)
	second, secondErr := s.sumWithoutCRs(original, file.manifest)
	return err == nil && secondErr == nil && bytes.Equal(first, second)
}

// sumWithoutCRs returns the checksum that a file would have in m if its lines ended with LF.
func (s *FileSets) sumWithoutCRs(l storedFile, m *Manifest) ([]byte, error) {
	file, err := s.open(l.id, l.file)
	if err != nil {
		return nil, err
	}
	defer func() { _ = file.Close() }()
	h := m.newHash()
	lines := bufio.NewReader(file)
	for {
		line, err := lines.ReadBytes('\n')
		if content, converted := bytes.CutSuffix(line, []byte("\r\n")); converted {
			line = append(content, '\n')
		}
		_, _ = h.Write(line) // a hash never fails
		if errors.Is(err, io.EOF) {
			return h.Sum(nil), nil
		}
		if err != nil {
			return nil, err
		}
	}
}
