package main

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"time"
)

// checksumFile lists the other artifacts in the format of sha256sum.
const checksumFile = "SHA256SUMS"

// artifactDir returns the staging directory for the files that are published.
func (j *job) artifactDir() string { return filepath.Join(j.StagingDir, "artifacts") }

// writeSBOMs writes the SBOM of each program, both as an artifact and into its package.
func (j *job) writeSBOMs() error {
	if err := os.MkdirAll(j.artifactDir(), 0o755); err != nil {
		return err
	}
	for _, name := range programs {
		text, err := buildSBOM(filepath.Join(j.StagingDir, name), name, j.Version, j.CommitTime)
		if err != nil {
			return err
		}
		if err := errors.Join(
			os.WriteFile(filepath.Join(j.StagingDir, "doc", name, "sbom.cdx.json"), text, 0o644),
			os.WriteFile(filepath.Join(j.artifactDir(), name+"_"+j.Version+"_"+runtime.GOARCH+".cdx.json"), text, 0o644),
		); err != nil {
			return err
		}
	}
	return nil
}

// normalizeFileMetadata gives all files and directories below dir the same modification time, and the mode 0644 or 0755.
// Packages record both, and the modes of copied files depend on the umask of the checkout.
func normalizeFileMetadata(dir string, modTime time.Time) error {
	return filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		if err != nil || d.Type() == fs.ModeSymlink {
			return err
		}
		info, err := d.Info()
		if err != nil || path == dir {
			return err
		}
		mode := fs.FileMode(0o644)
		if info.Mode()&0o100 != 0 {
			mode = 0o755
		}
		return errors.Join(os.Chmod(path, mode), os.Chtimes(path, modTime, modTime))
	})
}

// publish copies the files in the directory from to the directory to, and adds their checksums.
func publish(from, to string) error {
	files, err := os.ReadDir(from)
	if err != nil {
		return err
	}
	if err := os.MkdirAll(to, 0o755); err != nil {
		return err
	}
	var sums bytes.Buffer
	for _, f := range files {
		data, err := os.ReadFile(filepath.Join(from, f.Name()))
		if err != nil {
			return err
		}
		if err := os.WriteFile(filepath.Join(to, f.Name()), data, 0o644); err != nil {
			return err
		}
		fmt.Fprintf(&sums, "%x  %s\n", sha256.Sum256(data), f.Name())
	}
	return os.WriteFile(filepath.Join(to, checksumFile), sums.Bytes(), 0o644)
}
