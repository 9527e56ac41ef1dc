package store

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"quorumta/config"
	"quorumta/config/strict"
)

// ImportedTable describes one copy. A list of them is stored as JSON at ImportRecordPath.
type ImportedTable struct {
	// Source is absolute, and Name relative to the configuration.
	Source string `json:"source"`
	Name   string `json:"name"`
	// Sum is the result of Sum when the copy was made.
	Sum string `json:"sum"`
}

// ImportRecordPath returns the path of the list for the configuration at path.
func ImportRecordPath(path string) string { return filepath.Join(filepath.Dir(path), ".imported.json") }

// ImportedTableSum returns the checksum of a file's content.
func ImportedTableSum(content []byte) string {
	sum := sha256.Sum256(content)
	return hex.EncodeToString(sum[:])
}

// ImportedTableWarnings names the sources that have changed although f reads their copies. It skips what it cannot read.
func ImportedTableWarnings(f *config.File) (found []strict.Finding) {
	var files []ImportedTable
	text, err := os.ReadFile(ImportRecordPath(f.Path()))
	if err != nil || json.Unmarshal(text, &files) != nil {
		return nil
	}
	needs := f.FileRefs()
	for _, file := range files {
		i := slices.IndexFunc(needs, func(n config.FileRef) bool { return n.Covers(file.Name) })
		source, err := os.ReadFile(file.Source)
		if i < 0 || err != nil || ImportedTableSum(source) == file.Sum {
			continue
		}
		path := filepath.Join(filepath.Dir(f.Path()), file.Name)
		if current, _ := os.ReadFile(path); !slices.Equal(current, source) {
			advice := fmt.Sprintf("%s has changed since the import, but the node reads its copy %s; make the change there, run quorumta apply, and delete the original", file.Source, path)
			found = append(found, f.FindingAt(needs[i].Key, advice))
		}
	}
	return found
}
