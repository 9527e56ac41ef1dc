package config

import (
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
)

// The files with which an export describes itself.
const (
	// BaseFile lists the versions that the directory is based on. Git ignores it.
	BaseFile = ".quorumta-base"
	// DefectsFile lists the keys of the defects that the configuration had when it was exported.
	DefectsFile = ".quorumta-defects"
	// GitignoreFile lists the secrets, and BaseFile.
	GitignoreFile = ".gitignore"
)

// gitGlobEscaper makes Git take a file name literally.
var gitGlobEscaper = strings.NewReplacer(`\`, `\\`, "*", `\*`, "?", `\?`, "[", `\[`, " ", `\ `)

// GitignoreEntry returns the line of a GitignoreFile that matches exactly this relative path.
func GitignoreEntry(name string) string { return path.Join("/", gitGlobEscaper.Replace(name)) }

// IsKeptOutOfGit reports whether a GitignoreFile in dir, or in a directory below it, has the GitignoreEntry of a file.
func IsKeptOutOfGit(dir fs.FS, name string) bool {
	for parent := name; parent != "." && fs.ValidPath(parent); {
		parent = path.Dir(parent)
		text, _ := fs.ReadFile(dir, path.Join(parent, GitignoreFile)) // a missing file lists nothing
		lines := strings.Split(strings.ReplaceAll(string(text), "\r\n", "\n"), "\n")
		if slices.Contains(lines, GitignoreEntry(strings.TrimPrefix(name, parent+"/"))) {
			return true
		}
	}
	return false
}

// IsExport reports whether a directory is an export, or a checkout of one.
func IsExport(dir fs.FS) bool {
	_, err := fs.Stat(dir, BaseFile)
	return err == nil || IsKeptOutOfGit(dir, BaseFile)
}

// IsCheckout reports whether the directory of f is an export that has not been installed on a node.
func (f *File) IsCheckout() bool {
	if f.hasStore() || !IsExport(f.directory()) {
		return false
	}
	_, err := os.Stat(f.Cluster.TLS.Key)
	return os.IsNotExist(err) || f.PushedFiles != ""
}

// ExportedDefects returns the content of the DefectsFile next to f.
func (f *File) ExportedDefects() (keys []string) {
	text, _ := fs.ReadFile(f.directory(), DefectsFile) // a missing file lists nothing
	return strings.Fields(string(text))
}

// directory returns the directory of the configuration file.
func (f *File) directory() fs.FS { return os.DirFS(filepath.Dir(f.path)) }

// hasStore reports whether the directory of f has stored versions, as only that of a node does.
func (f *File) hasStore() bool {
	_, err := os.Stat(PushedFilesDir(f.path))
	return !os.IsNotExist(err)
}
