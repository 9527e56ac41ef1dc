package importcmd

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"quorumta/config"
	"quorumta/config/schema"
	"quorumta/config/store"
	"quorumta/node/sandbox"
)

var (
	// renewedKey matches the keys of files that other programs keep current: certificates, tokens and databases.
	renewedKey = regexp.MustCompile(`^(dns|certificates)\b|\.(ca|tls\.cert|tls\.key|token_file|dsn)$`)
	// systemFiles describe the machine, so each node reads its own.
	systemFiles = []string{"/etc/passwd", "/etc/group", "/etc/shadow", "/etc/hosts", "/etc/resolv.conf"}
)

// sectionOf returns the top-level key of a key path.
func sectionOf(key string) string { return key[:strings.IndexAny(key+".", ".[")] }

// copyFiles copies tables, aliases, passwords and signing keys into the node's directory, and refers to the copies by
// relative paths, so that all nodes receive them. With keepPaths, it copies only the passwords that the import wrote.
func (m *mergedConfig) copyFiles(w *nodeWriter, keepPaths bool) error {
	nodeDir := filepath.Dir(m.node.Path())
	for _, ref := range m.imported.FileRefs() {
		name := filepath.Base(ref.Path)
		stem, isPassword := strings.CutSuffix(ref.ConfiguredPath, ".password")
		writtenByImport := isPassword && ref.Secret && filepath.Dir(stem) == filepath.Dir(m.imported.Path())
		if writtenByImport {
			name = strings.TrimPrefix(name, filepath.Base(m.imported.Path())+".")
		}
		i := slices.IndexFunc(m.sections, func(s section) bool { return s.key == sectionOf(ref.Key) })
		if i < 0 || !m.isCopied(ref) || (keepPaths && !writtenByImport) {
			continue
		}
		// Match the path only where it is a whole YAML value or, for a directory, the start of one.
		end := `[\s"',}\]]`
		if ref.Pattern != "" {
			end = "/"
		}
		reference := regexp.MustCompile(`([\s"',\[])` + regexp.QuoteMeta(ref.ConfiguredPath) + `(` + end + `)`)
		contents, err := readNeed(ref)
		if err != nil {
			return err
		}
		if len(contents) == 0 || !reference.MatchString(m.sections[i].text) { // it is missing, or in an included file
			continue
		}
		name = m.chooseName(name, ref.Path, contents)
		for relativePath, content := range contents {
			if _, err := w.add(filepath.Join(nodeDir, name, relativePath), content); err != nil {
				return err
			}
			m.copies = append(m.copies, store.ImportedTable{
				Source: filepath.Join(ref.Path, relativePath), Name: filepath.Join(name, relativePath), Sum: store.ImportedTableSum(content),
			})
		}
		m.sections[i].text = reference.ReplaceAllString(m.sections[i].text, "${1}"+name+"${2}")
	}
	slices.SortFunc(m.copies, func(a, b store.ImportedTable) int { return strings.Compare(a.Name, b.Name) })
	m.copies = slices.Compact(m.copies)
	return nil
}

// isCopied reports whether the files of n belong in the node's directory.
func (m *mergedConfig) isCopied(n config.FileRef) bool {
	switch {
	case n.NodeSpecific, n.Key == "include", !filepath.IsAbs(n.ConfiguredPath), renewedKey.MatchString(n.Key), slices.Contains(systemFiles, n.Path):
		return false
	case m.trialDir != "" && sandbox.IsBelow(n.Path, m.trialDir):
		return false
	case n.Kind == schema.Directory: // the section's other paths must not start with it
		return n.Secret && strings.Trim(n.Pattern, "*") != "" && !slices.ContainsFunc(m.imported.FileRefs(), func(other config.FileRef) bool {
			return sectionOf(other.Key) == sectionOf(n.Key) && sandbox.IsBelow(other.Path, n.Path) && (other.Path != n.Path || other.Pattern != n.Pattern)
		})
	}
	return n.Kind == schema.File
}

// readNeed returns the content of the files of n, by their paths relative to n.Path.
func readNeed(n config.FileRef) (map[string][]byte, error) {
	paths, err := n.Files()
	if err != nil {
		return nil, err
	}
	contents := map[string][]byte{}
	for _, path := range paths {
		relativePath, _ := filepath.Rel(n.Path, path) // both are absolute
		contents[relativePath], err = os.ReadFile(path)
		if err != nil {
			return nil, err
		}
	}
	return contents, nil
}

// unsafeInName matches what would need quotes in YAML or in an expression.
var unsafeInName = regexp.MustCompile(`[^\w.-]`)

// chooseName returns a variant of preferred under which the copy of source replaces nothing.
func (m *mergedConfig) chooseName(preferred, source string, contents map[string][]byte) string {
	isFree := func(name string) bool {
		for relativePath, content := range contents {
			file := filepath.Join(name, relativePath)
			old, err := os.ReadFile(filepath.Join(filepath.Dir(m.node.Path()), file))
			differs := !errors.Is(err, fs.ErrNotExist) && (err != nil || !bytes.Equal(old, content))
			if differs || slices.ContainsFunc(m.copies, func(c store.ImportedTable) bool { return c.Name == file && !sandbox.IsBelow(c.Source, source) }) {
				return false
			}
		}
		return !store.IsReservedPath(m.node.Path(), name)
	}
	const maxVariants = 1000
	preferred = unsafeInName.ReplaceAllString(preferred, "_")
	name := preferred
	for i := 2; i < maxVariants && !isFree(name); i++ {
		name = fmt.Sprint(i, "-", preferred) // the extension may select a table's format
	}
	return name
}

// recordCopies writes the list with which check notices a change to a source.
func (m *mergedConfig) recordCopies(w *nodeWriter) error {
	if len(m.copies) == 0 {
		return nil
	}
	text, _ := json.Marshal(m.copies) // its types cannot fail to encode
	staged, err := w.stage(store.ImportRecordPath(m.node.Path()), text)
	defer staged.Discard()
	if err != nil {
		return err
	}
	return staged.Commit()
}
