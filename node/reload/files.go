package reload

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"quorumta/config"
	"quorumta/config/schema"
	"quorumta/config/store"
	"quorumta/delivery/route/aliases"
	"quorumta/internal/memo"
	"quorumta/internal/textfile"
	"quorumta/policy/table"
)

// watchedPath is a file or directory that the Validator watches, with all settings that name it.
type watchedPath struct {
	config.FileRef
	// editPath is where administrators edit it. Path differs if it is read from a stored version.
	editPath string
	// tables holds the ways in which its files are parsed, by the name of the table.
	tables      map[string]table.Options
	isAliasFile bool
	memo        *memo.Store
	// excluded reports whether a file in the directory is none of its own.
	excluded func(path string) bool
}

// watchedPathsOf returns the files and directories of f that are watched for edits. They omit the node's own keys,
// databases, and files outside the configuration's directory other than tables.
func watchedPathsOf(f *config.File, store *memo.Store) (all []*watchedPath) {
	if f.Cluster.Witness {
		return nil
	}
	excluded := nodeFiles(f)
	byPath := map[string]*watchedPath{}
	for _, ref := range f.FileRefs() {
		tableName, options := tableOf(f, ref.Key)
		isAliases := strings.Contains(ref.Key, ".redirect.files[")
		if (!ref.IsPushable() && tableName == "" && !isAliases) || isQueriedLive(ref) || (ref.ConfiguredPath == "." && ref.Pattern == "*" && tableName == "") {
			continue
		}
		id := filepath.Join(ref.Path, ref.Pattern)
		watched := byPath[id]
		if watched == nil {
			watched = &watchedPath{FileRef: ref, editPath: ref.Path, tables: map[string]table.Options{}, excluded: excluded, memo: store}
			if !filepath.IsAbs(ref.ConfiguredPath) {
				watched.editPath = filepath.Join(filepath.Dir(f.Path()), ref.ConfiguredPath)
			}
			byPath[id] = watched
			all = append(all, watched)
		}
		watched.Secret = watched.Secret || ref.Secret
		watched.isAliasFile = watched.isAliasFile || isAliases
		if tableName != "" {
			watched.tables[tableName] = options
		}
	}
	return all
}

// isQueriedLive reports whether n is a database or a directory table, whose content is no configuration.
func isQueriedLive(n config.FileRef) bool {
	return strings.HasSuffix(n.Key, ".sql.dsn") || strings.HasSuffix(n.Key, "].folder")
}

// nodeFiles returns a function that recognizes the keys, data and bookkeeping of the node with the configuration f.
func nodeFiles(f *config.File) func(path string) bool {
	dir := filepath.Dir(f.Path())
	own := []string{filepath.Join(dir, "ca.key")}
	for _, n := range f.FileRefs() {
		if n.NodeSpecific && !n.IsPushable() {
			own = append(own, n.Path)
		}
	}
	return func(path string) bool {
		name, inside := strings.CutPrefix(path, dir+"/")
		return slices.Contains(own, path) || (inside && store.IsReservedPath(f.Path(), name))
	}
}

// tableOf returns the name and the format of the table whose file has this key. The name is "" for other keys.
func tableOf(f *config.File, key string) (string, table.Options) {
	name := strings.TrimSuffix(key, ".file")
	switch {
	case strings.HasPrefix(key, "nets."):
		return name, table.Options{Form: table.Nets, SingleLine: true}
	case strings.HasPrefix(key, "lists."):
		return name, table.Options{SingleLine: true}
	}
	for i := range f.Lookups {
		if l := &f.Lookups[i]; key == fmt.Sprintf("lookups[%d].file", i) {
			return "lookups." + l.Name, table.Options{Form: table.FormNamed(l.Form), Tag: l.Tag, BareLocalParts: l.IsPerDomain()}
		}
	}
	return "", table.Options{}
}

// isStored reports whether the input is read from a version that the cluster has validated.
func (in *watchedPath) isStored() bool { return in.Path != in.editPath }

// mayCopy reports whether the files may be copied. A secret elsewhere may be meant to stay off this disk.
func (in *watchedPath) mayCopy() bool { return !in.Secret || !filepath.IsAbs(in.ConfiguredPath) }

// sourcePath returns the path from which the file with this path below home is read.
func (in *watchedPath) sourcePath(path string) string {
	return in.Path + strings.TrimPrefix(path, in.editPath)
}

// stamps returns the stamps of the input's files, by their paths below home.
func (in *watchedPath) stamps() map[string]string {
	if in.Kind == schema.File {
		return map[string]string{in.editPath: stampOf(in.Path)}
	}
	n := in.FileRef
	if n.Secret && n.ConfiguredPath != "." && len(in.tables) == 0 && (n.Pattern == "*" || n.Table != "") {
		n.Pattern = "" // the computed part may contain slashes
	}
	all := map[string]string{}
	paths, _ := n.Files() // files that cannot be listed count as missing
	for _, source := range paths {
		if path := in.editPath + strings.TrimPrefix(source, in.Path); !in.excluded(path) {
			all[path] = stampOf(source)
		}
	}
	return all
}

// missingStamp is the stamp of a file that does not exist.
const missingStamp = ""

// stampOf returns a string that changes with the content, the owner and the permissions of a file.
func stampOf(path string) string {
	var s unix.Stat_t
	err := unix.Stat(path, &s)
	if errors.Is(err, fs.ErrNotExist) {
		return missingStamp
	}
	if err != nil {
		return err.Error()
	}
	return fmt.Sprint(s.Ino, s.Size, s.Mtim.Nano(), s.Ctim.Nano(), s.Mode, s.Uid, s.Gid)
}

// fileVersion describes one version of a file, without its content.
type fileVersion struct {
	Stamp string `json:"stamp"`
	// Input is the home of the file's input.
	Input string `json:"input"`
	// Unusable is set if the file cannot be read or parsed.
	Unusable bool          `json:"unusable,omitempty"`
	Table    table.Summary `json:"table,omitzero"`
	// BadAliases holds the line of each alias whose mail would be deferred.
	BadAliases map[string]int `json:"bad_aliases,omitempty"`
	// Copied is set if the store has this version.
	Copied bool `json:"copied,omitempty"`

	// weakeningLine is the result of table.WeakeningLine, if the previous version is available.
	weakeningLine int
}

// inspect parses one of the watched files, which has the given stamp, and returns its version. The error says why it is
// unusable.
func (in *watchedPath) inspect(path, stamp string) (v fileVersion, err error) {
	v = fileVersion{Stamp: stamp, Input: in.editPath}
	if stamp == missingStamp && (in.Optional || in.Kind == schema.Directory) {
		return v, nil
	}
	err = in.parse(in.sourcePath(path), &v)
	v.Unusable = err != nil
	if _, isIO := errors.AsType[*fs.PathError](err); err != nil && in.Secret && !isIO { // it may quote a line
		err = fmt.Errorf("%s is unreadable or invalid; quorumta check shows why", path)
	}
	return v, err
}

// parse reads a file in each of its formats, and completes v.
func (in *watchedPath) parse(path string, v *fileVersion) error {
	info, err := os.Stat(path)
	if err != nil {
		return err
	}
	if !info.Mode().IsRegular() {
		return fmt.Errorf("%s is not a regular file", path)
	}
	entries := 0
	invalid := 0
	for _, options := range in.tables {
		options.Memo = in.memo
		t, err := table.Open(path, options)
		if err != nil {
			return err
		}
		entries += t.Summary().Entries
		invalid += t.Summary().InvalidLines
	}
	if in.isAliasFile {
		t, err := (&aliases.Files{Now: time.Now, Memo: in.memo}).Table(path)
		if err != nil {
			return err
		}
		count, lines, bad := t.Stats()
		entries += count
		invalid += lines
		v.BadAliases = bad
	}
	text, err := textfile.Read(path)
	if in.isAliasFile || len(in.tables) > 0 {
		v.Table = table.Summarize(text, entries, invalid)
	}
	return err
}

// compareText records whether v, the file at path, is cut off or has a weakening line. previous is a file with its
// previous version, if that exists.
func (in *watchedPath) compareText(v *fileVersion, path, previous string) {
	if !v.Table.Unterminated && v.Table.InvalidLines == 0 {
		return
	}
	text, _ := textfile.Read(path) // a missing text shows nothing
	old, _ := textfile.Read(previous)
	v.Table.CutOff = v.Table.Unterminated && table.IsCutOff(text, old)
	if in.Secret { // an invalid password admits nobody, and the removal of a user must not wait
		return
	}
	for _, options := range in.tables {
		options.Memo = in.memo
		before, err := table.Open(previous, options)
		after, secondErr := table.Open(path, options)
		if err == nil && secondErr == nil {
			line := table.WeakeningLine(table.Revision{Text: old, Skipped: before.Skipped()}, table.Revision{Text: text, Skipped: after.Skipped()})
			v.weakeningLine = max(v.weakeningLine, line)
		}
	}
}

// damageReason returns why a usable file must not replace its previous version, or "". The text follows the file's name.
func (v fileVersion) damageReason(previous fileVersion) string {
	if v.Stamp == missingStamp || previous.Stamp == missingStamp {
		return ""
	}
	if reason := v.Table.DamageReason(previous.Table); reason != "" {
		return reason
	}
	if v.weakeningLine != 0 {
		return fmt.Sprintf("has become invalid on line %d, and skipping that line could admit mail that it should block", v.weakeningLine)
	}
	firstBadLine := 0
	for name, line := range v.BadAliases {
		if previous.BadAliases[name] == 0 && (firstBadLine == 0 || line < firstBadLine) {
			firstBadLine = line
		}
	}
	if firstBadLine != 0 {
		return fmt.Sprintf("has an invalid alias on line %d, whose mail would be deferred", firstBadLine)
	}
	return ""
}
