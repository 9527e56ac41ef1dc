package reload

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"

	"quorumta/config/store"
	"quorumta/internal/fileutil"
)

// recordFile, in the data directory, holds the record. A node that has lost its data therefore ignores the copies.
const recordFile = "accepted.json"

// acceptedRecord describes the accepted configuration, without any secrets. The zero value has accepted nothing.
type acceptedRecord struct {
	// Path and Node are those of Options. Older versions omit them.
	Path string `json:"path,omitempty"`
	Node string `json:"node,omitempty"`
	// Settings is the digest of the settings.
	Settings string         `json:"settings"`
	Profile  *safetyProfile `json:"profile,omitempty"`
	// Defects is an object even if there are none.
	Defects knownDefects `json:"defects,omitzero"`
	// Files and Rejected are keyed by absolute path.
	Files    map[string]fileVersion     `json:"files,omitempty"`
	Rejected map[string]rejectedVersion `json:"rejected,omitempty"`
}

// rejectedVersion is the stored form of a Rejection.
type rejectedVersion struct {
	Stamp  string `json:"stamp"`
	Reason string `json:"reason"`
}

// readRecord returns the record in a data directory, or the zero value if it is missing or damaged.
func readRecord(dataDir string) (r acceptedRecord) {
	text, err := os.ReadFile(filepath.Join(dataDir, recordFile))
	if err != nil || json.Unmarshal(text, &r) != nil {
		return acceptedRecord{}
	}
	return r
}

// standardPath is the configuration file of an installed node.
const standardPath = "/etc/quorumta/quorumta.yaml"

// describes reports whether the record is that of the configuration file at path, and not of the original of a staged
// copy. A record without a Path is recognized by the standard location, or by the files next to it.
func (r acceptedRecord) describes(path string) bool {
	if r.Path != "" || r.Settings == "" {
		return r.Path == path
	}
	for file := range r.Files {
		if path == filepath.Join(filepath.Dir(file), filepath.Base(standardPath)) {
			return true
		}
	}
	return path == standardPath
}

// loadRecord reports whether a node has run with this configuration file, and selects that node's copies.
func (g *Validator) loadRecord() bool {
	if _, ok := g.lastAccepted(); ok {
		return true
	}
	if s, err := g.readSettings(g.o.Path); err == nil {
		if r := readRecord(s.dataDir); r.describes(g.path) && (r.Node == "" || r.Node == g.o.Node) {
			g.store = store.OpenLastGood(g.path, r.Node)
			return true
		}
	}
	return false
}

// acceptLocked makes the result of a review the accepted configuration. It logs newly rejected files, and stores the
// record and copies of the settings and files. A failure to store them is only logged.
func (g *Validator) acceptLocked(r *review) {
	next := acceptedRecord{
		Path: g.path, Node: g.o.Node, Settings: r.settings.digest, Profile: r.previous.Profile,
		Defects: r.previous.Defects, Files: r.files, Rejected: map[string]rejectedVersion{},
	}
	if r.outcome.file != nil && len(r.rejectedWithoutCopy()) == 0 && !r.incomplete { // otherwise the node runs something else
		next.Profile = r.outcome.profile()
		next.Profile.Addresses = append(next.Profile.Addresses, without(g.openAddresses(), next.Profile.Addresses)...)
		next.Defects = r.recordDefects()
		g.defects.Store(new(r.outcome.defects()))
	}
	for _, x := range r.rejected {
		if !x.unloadable && !x.unfinished { // a start judges those by itself
			next.Rejected[x.Path] = rejectedVersion{x.stamp, x.Reason}
		}
		if old, ok := findRejection(*g.rejected.Load(), x.Path); !ok || old.Reason != x.Reason {
			g.log.Error("an edited file was rejected; keeping its last accepted version", "file", x.Path, "error", x.Reason)
		}
	}
	r.outcome = nil // it holds every table in memory
	g.current = r
	g.accepted = next
	g.rejected.Store(&r.rejected)
	err := errors.Join(g.copyFiles(r), g.saveSettings(r), g.saveRecord())
	if err == nil || errors.Is(err, fs.ErrPermission) || errors.Is(err, syscall.EROFS) { // a read-only directory is a choice
		g.saveError = ""
		return
	}
	if err.Error() != g.saveError {
		g.log.Warn("cannot store the last accepted configuration; until that succeeds, an invalid edit would keep the node from starting", "error", err)
	}
	g.saveError = err.Error()
}

// copyFiles brings the stored copies of the accepted files up to date, removes all others, and sets Copied in r.files.
func (g *Validator) copyFiles(r *review) (failure error) {
	wanted := map[string]bool{}
	for _, in := range r.inputs {
		for path, v := range r.files {
			if v.Input != in.editPath {
				continue
			}
			switch {
			case r.settings.externallyManaged || !in.mayCopy() || v.Unusable:
				v.Copied = false
			case v.Stamp == missingStamp:
				v.Copied = true
			case !v.Copied || !g.store.HasCopy(path):
				err := g.copyFile(in.sourcePath(path), path, v.Stamp)
				v.Copied = err == nil
				if err != nil && !errors.Is(err, errFileChanged) {
					failure = err
				}
			}
			r.files[path] = v
			wanted[path] = v.Copied && v.Stamp != missingStamp
		}
	}
	for _, path := range g.store.Paths() {
		if !wanted[path] {
			failure = errors.Join(failure, g.store.RemoveFile(path))
		}
	}
	return failure
}

var errFileChanged = errors.New("the file has changed since it was validated")

// copyFile stores the content of source as that of path, if source still has this stamp.
func (g *Validator) copyFile(source, path, stamp string) error {
	if stampOf(source) != stamp {
		return errFileChanged
	}
	content, err := os.ReadFile(source)
	if err != nil {
		return err
	}
	if stampOf(source) != stamp {
		return errFileChanged
	}
	return g.store.SaveFile(path, content)
}

// saveSettings stores the accepted settings, or else deletes the outdated ones.
func (g *Validator) saveSettings(r *review) error {
	if r.settings.externallyManaged {
		return g.store.RemoveSettings()
	}
	if err := g.store.SaveSettings(r.settings.expandedText); err != nil {
		return errors.Join(err, g.store.RemoveSettings())
	}
	return nil
}

// saveRecord writes the record, or else deletes the outdated one.
func (g *Validator) saveRecord() error {
	if g.startConfig == nil {
		return nil
	}
	name := filepath.Join(g.startConfig.DataDir, recordFile)
	text, err := json.Marshal(g.accepted)
	if err == nil {
		err = fileutil.ReplaceAtomically(name, text)
	}
	if err != nil {
		_ = os.Remove(name) // err matters more
		return fmt.Errorf("cannot write %s: %w", name, err)
	}
	return nil
}
