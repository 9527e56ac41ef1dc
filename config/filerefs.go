package config

import (
	"cmp"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"quorumta/config/schema"
	"quorumta/config/strict"
	"quorumta/internal/lazyregexp"
	"quorumta/policy"
)

// FileRef is a file, directory, socket or program that a configuration refers to.
type FileRef struct {
	// Key is the path of the value, such as "dkim[0].key", or "include" for an included configuration file.
	Key string
	// ConfiguredPath is the path as the configuration has it, with environment variables expanded. Path is absolute.
	// Both name the constant directory of a computed path.
	ConfiguredPath, Path string
	Kind                 schema.PathKind
	// Pattern is a glob for the files below Path that a computed path can name. It is "" for other paths.
	Pattern string
	// Table names the lookup table that supplies the only computed part of the path, if there is one.
	Table string
	// Secret marks keys, passwords and the tables from which passwords are looked up.
	Secret bool
	// IsNodeIdentity marks the node's identity, which must never be copied to another node.
	IsNodeIdentity bool
	// NodeSpecific is true if the key is node-specific.
	NodeSpecific bool
	// Optional is true if the configuration allows the file to be missing, or if its name is computed.
	Optional bool
	// Pushed is true if the file is part of a stored version, which every full node fetches by itself.
	Pushed bool
	// ReferencedFrom is the file that names this one, or "" if the configuration does.
	ReferencedFrom string
	// perNode marks a client certificate or its key that is also the node's own server certificate.
	perNode bool
}

// FileRefs returns everything that the configuration refers to by path, except the main file and mailboxes. It
// reads no file, so it omits those that only tables name.
func (f *File) FileRefs() []FileRef {
	var all []FileRef
	for i, path := range f.Files() {
		if i > 0 {
			all = append(all, FileRef{Key: "include", ConfiguredPath: f.files[i], Path: path, Kind: schema.File})
		}
	}
	return append(all, f.fileRefs...)
}

// Files returns the regular files that exist for n: the file itself, or those in the directory that match the
// pattern. Symbolic links to files and to the languages of dsn.templates are followed.
func (n FileRef) Files() ([]string, error) {
	var names []string
	var err error
	switch dir := os.DirFS(n.Path); {
	case n.Kind == schema.File:
		names = []string{"."}
	case n.Kind != schema.Directory: // other kinds have no files
	case n.Pattern != "":
		_, err = os.ReadDir(n.Path)
		if err == nil { // Glob ignores errors
			names, err = fs.Glob(dir, n.Pattern)
		}
	default:
		err = fs.WalkDir(dir, ".", func(name string, entry fs.DirEntry, err error) error {
			names = append(names, name)
			if err == nil && n.Key == "dsn.templates" && entry.Type() == fs.ModeSymlink {
				names = append(names, linkedTemplates(dir, name)...)
			}
			return err
		})
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, &fs.PathError{Op: "list", Path: n.Path, Err: err}
	}
	var files []string
	for _, name := range names {
		path := filepath.Join(n.Path, name)
		switch info, err := os.Stat(path); {
		case err == nil && info.Mode().IsRegular():
			files = append(files, path)
		case err != nil && !errors.Is(err, fs.ErrNotExist):
			return nil, err
		}
	}
	return files, nil
}

// linkedTemplates returns the DSN templates behind a link to a language's directory. It returns no other files,
// because a link can lead to the node's keys or form a cycle.
func linkedTemplates(dir fs.FS, link string) []string {
	if strings.Contains(link, "/") {
		return nil
	}
	names, _ := fs.Glob(dir, globEscaper.Replace(link)+"/*.txt") // the pattern is valid
	return names
}

// BaseDir returns the directory at which the relative paths start that the expression at a key path returns.
func (f *File) BaseDir(key string) string { return cmp.Or(f.bases[key], filepath.Dir(f.path)) }

// baseDirFor returns the directory at which the relative paths among refs, the files of one value, start. It returns ""
// if all are absolute.
func (f *File) baseDirFor(refs []FileRef, o Options) (base string) {
	for _, ref := range refs {
		if filepath.IsAbs(ref.ConfiguredPath) {
			continue
		}
		if o.BaseDir != nil {
			if dir := o.BaseDir(ref); dir != "" {
				return dir
			}
		}
		if dir := f.storedBase(ref); dir != "" {
			return dir
		}
		base = filepath.Dir(f.path)
	}
	return base
}

// resolvePaths makes the paths in f absolute and records them in f.fileRefs. An expression that computes a path is left
// unchanged, and its base directory is recorded in f.bases. resolvePaths also sets f.stored.
func (f *File) resolvePaths(o Options) {
	f.bases = map[string]string{}
	f.stored = f.selectStoredFiles(o)
	secretTables := f.secretTables()
	serverCertificateKeys := f.reusedServerCertificates()
	schema.Rewrite(Schema(), f, func(v schema.Value) string {
		if !v.IsPath() {
			return v.Text
		}
		var refs []FileRef
		for _, shape := range f.pathShapes(v) {
			ref := newFileRef(v, shape)
			// The key path without its last element is that of the section, which may be a table of secrets.
			ref.Secret = ref.Secret || slices.Contains(secretTables, v.Path[:max(strings.LastIndexByte(v.Path, '.'), 0)])
			ref.NodeSpecific = ref.NodeSpecific && !f.sharesKey(v.Path)
			ref.perNode = slices.Contains(serverCertificateKeys, v.Path)
			refs = append(refs, ref)
		}
		base := f.baseDirFor(refs, o)
		copiesDir := o.copyRoot(base, refs)
		base = filepath.Join(copiesDir, base)
		for _, ref := range refs {
			ref.Path = filepath.Clean(ref.ConfiguredPath)
			if v.Key.Form != strict.Expression {
				ref.Path = filepath.Join(copiesDir, ref.Path)
			}
			if !filepath.IsAbs(ref.ConfiguredPath) {
				ref.Path = filepath.Join(base, ref.ConfiguredPath)
				ref.Pushed = f.isInSet(ref, f.PushedFiles) && (f.stored.includesAll || f.Cluster.ManagedBy != "files")
			}
			f.fileRefs = append(f.fileRefs, ref)
		}
		switch {
		case v.Key.Form == strict.Expression:
			f.bases[v.Path] = base
		case base != "":
			return filepath.Join(base, v.Text)
		}
		return v.Text
	})
}

// pathShapes returns the shapes of the paths that a value can stand for.
func (f *File) pathShapes(v schema.Value) []policy.Shape {
	if v.Key.Form == strict.Expression {
		all := policy.Shapes(v.Text, f.environment.ReferencedVariables())
		return slices.DeleteFunc(all, func(s policy.Shape) bool { return slices.Equal(s.Constants, []string{""}) })
	}
	if v.Key.PathUse.PerDomain {
		return []policy.Shape{{Constants: strings.Split(v.Text, "${domain}")}}
	}
	return []policy.Shape{{Constants: []string{v.Text}}}
}

// globEscaper escapes the characters that have a meaning in a glob.
var globEscaper = strings.NewReplacer(`\`, `\\`, "*", `\*`, "?", `\?`, "[", `\[`)

// newFileRef returns the need for one of the paths that v stands for, without its Path.
func newFileRef(v schema.Value, shape policy.Shape) FileRef {
	use := v.Key.PathUse
	n := FileRef{
		Key: v.Path, ConfiguredPath: shape.Constants[0], Kind: use.Kind, Secret: use.Secret,
		IsNodeIdentity: use.IsNodeIdentity, NodeSpecific: v.Key.NodeSpecific, Optional: v.IsOptional(),
	}
	if len(shape.Constants) == 1 {
		return n
	}
	dir, prefix := filepath.Split(shape.Constants[0])
	n.ConfiguredPath = filepath.Clean(dir)
	n.Kind = schema.Directory
	n.Optional = true
	n.Table = shape.Table
	n.Pattern = globEscaper.Replace(prefix)
	for _, text := range shape.Constants[1:] {
		n.Pattern += "*" + globEscaper.Replace(text)
	}
	return n
}

// embeddedPaths lists the patterns that capture a path inside a longer value.
var embeddedPaths = []struct {
	pattern *lazyregexp.Regexp
	kind    schema.PathKind
}{
	{lazyregexp.New(`policy_service\(\s*["'](?:unix:)?(/[^"']+)`), schema.Socket},
	{lazyregexp.New(`@unix\((/[^)]+)\)`), schema.Socket},
	{lazyregexp.New(`":include:(/[^",\s]+)"`), schema.File},
}

// IndirectFileRefs returns the paths that FileRefs omits because the schema does not declare their keys as paths: the
// sockets and files that are named inside expressions and connection strings, and the constant directories of mailbox
// paths, which have the kind schema.Output.
func (f *File) IndirectFileRefs() (all []FileRef) {
	schema.Visit(Schema(), f, func(v schema.Value) {
		for _, e := range embeddedPaths {
			for _, m := range e.pattern.FindAllStringSubmatch(v.Text, -1) {
				all = append(all, FileRef{Key: v.Path, ConfiguredPath: m[1], Path: filepath.Clean(m[1]), Kind: e.kind, Optional: true})
			}
		}
		if !strings.HasSuffix(v.Path, ".mbox.path") && !strings.HasSuffix(v.Path, ".maildir.path") {
			return
		}
		for _, shape := range policy.Shapes(v.Text, f.environment.ReferencedVariables()) {
			if dir := filepath.Dir(shape.Constants[0]); filepath.IsAbs(dir) && dir != "/" {
				all = append(all, FileRef{Key: v.Path, ConfiguredPath: dir, Path: dir, Kind: schema.Output, Optional: true})
			}
		}
	})
	return all
}
