package store

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"quorumta/config"
	"quorumta/config/schema"
)

const (
	// maxSnapshotBytes limits the total size of a snapshot's files, which are held in memory.
	maxSnapshotBytes = 64 << 20
	// maxOmitted limits the omissions that are named.
	maxOmitted = 200
	// RedactedSecret replaces a secret in the settings. No node starts with it.
	RedactedSecret = "${env.LEFT_OUT_OF_THE_BACKUP}"

	secretReason = "secret; --with-secrets includes it"
)

// SnapshotOptions describes the node to capture.
type SnapshotOptions struct {
	// File is the running configuration, Text its YAML, and FileRefs the files that it refers to.
	File     *config.File
	Text     []byte
	FileRefs []config.FileRef
	// HasStoredVersion is set if a restore takes the cluster-wide settings from a stored version.
	HasStoredVersion bool
	// Members and Replicas are copied to the snapshot.
	Members, Replicas int
	// WithSecrets includes the secrets that no stored version has.
	WithSecrets bool
}

// snapshotBuilder is the state of CaptureSnapshot.
type snapshotBuilder struct {
	SnapshotOptions
	out        *Snapshot
	manifest   *Manifest
	classify   func(config.FileRef, string, []byte) sensitivity
	totalBytes int64
	// excluded holds the reason for each file or key that is left out. It is "" if a restore does not miss the file.
	excluded map[string]string
}

// CaptureSnapshot returns the snapshot of a running node.
func CaptureSnapshot(source SnapshotOptions) (*Snapshot, error) {
	f := source.File
	set, err := NewFileSets(config.PushedFilesDir(f.Path())).Manifest(f.PushedFiles)
	if err != nil {
		return nil, err
	}
	s := &Snapshot{Node: f.Node, Hostname: f.Hostname, Members: source.Members, Replicas: source.Replicas, Files: map[string][]byte{}}
	s.Host, _, _ = net.SplitHostPort(f.Cluster.Members[f.Node]) // the configuration is valid
	s.Mode = 0o644
	for _, path := range f.Files() {
		if info, err := os.Stat(path); err == nil {
			s.Mode &= info.Mode() | 0o600
		}
	}
	c := &snapshotBuilder{SnapshotOptions: source, out: s, manifest: set, classify: newSensitivityClassifier(f), excluded: map[string]string{}}
	if err := c.addSettings(); err != nil {
		return nil, err
	}
	for _, n := range source.FileRefs {
		c.addFileRef(n)
	}
	if reason, excluded := c.excluded[c.relativePath(f.TLS.Key)]; excluded { // a restore generates a matching pair
		c.excluded[c.relativePath(f.TLS.Cert)] = reason
	}
	for _, name := range slices.Sorted(maps.Keys(c.excluded)) {
		delete(s.Files, name) // another setting may have named it as a public file
		if reason := c.excluded[name]; reason != "" {
			s.Omitted = append(s.Omitted, name+" ("+reason+")")
		}
	}
	if unnamedCount := len(s.Omitted) - maxOmitted; unnamedCount > 0 {
		s.Omitted = append(s.Omitted[:maxOmitted], fmt.Sprintf("%d more files", unnamedCount))
	}
	return s, nil
}

// relativePath returns path relative to the node's directory if it is below that, and otherwise unchanged.
// A last good copy has the name of its original.
func (c *snapshotBuilder) relativePath(path string) string {
	path = config.OriginalPath(path)
	if name, err := filepath.Rel(filepath.Dir(c.File.Path()), path); err == nil && filepath.IsLocal(name) {
		return name
	}
	return path
}

// addFileRef adds or excludes the files that one setting names.
func (c *snapshotBuilder) addFileRef(ref config.FileRef) {
	name := c.relativePath(ref.Path)
	switch {
	case ref.Key == "encryption.key_file":
		c.excluded[name] = "encryption keys are never backed up"
		return
	case ref.IsNodeIdentity, ref.Key == "include", ref.Kind != schema.File && ref.Kind != schema.Directory:
		return
	case filepath.IsAbs(name):
		c.excluded[name] = "outside the configuration directory"
		return
	case ref.Kind == schema.Directory && !IsReservedPath(c.File.Path(), name):
		c.out.Dirs = append(c.out.Dirs, name)
	}
	paths, err := ref.Files()
	if err != nil {
		c.excluded[name] = err.Error()
	}
	for _, path := range paths {
		if IsReservedPath(c.File.Path(), c.relativePath(path)) || strings.HasPrefix(path, c.File.DataDir+"/") {
			continue
		}
		if err := c.addFile(ref, path); err != nil {
			c.excluded[c.relativePath(path)] = err.Error()
		}
	}
}

// addFile adds a file unless the stored version has it. An error is the reason for leaving it out.
func (c *snapshotBuilder) addFile(ref config.FileRef, path string) error {
	name := c.relativePath(path)
	stored, versioned := c.manifest.Find(name)
	if versioned && c.hasSum(path, stored.Sum) {
		return nil
	}
	info, err := os.Stat(path)
	switch {
	case err != nil:
		return err
	case ref.Pushed && c.HasStoredVersion && c.Members > 1:
		return errors.New("an edit that has not been applied; the backup has the cluster's version")
	case c.totalBytes+info.Size() > maxSnapshotBytes:
		return errors.New("too large")
	}
	content, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	switch sensitivity := c.classify(ref, path, content); {
	case sensitivity == sensitivityIdentity:
		// The reason is empty because a restore does not miss the file.
		c.excluded[name] = ""
	case sensitivity == sensitivitySecret && !c.WithSecrets && versioned:
		return errors.New("the backup has an older version of this " + secretReason)
	case sensitivity == sensitivitySecret && !c.WithSecrets:
		return errors.New(secretReason)
	default:
		c.totalBytes += int64(len(content) - len(c.out.Files[name]))
		c.out.Files[name] = content
	}
	return nil
}

// hasSum reports whether the file at path can be read, and has the given checksum in the stored set.
func (c *snapshotBuilder) hasSum(path, want string) bool {
	file, err := os.Open(path)
	if err != nil {
		return false
	}
	defer func() { _ = file.Close() }()
	sum, err := c.manifest.Sum(file)
	return err == nil && sum == want
}

// addSettings adds the text of the configuration to the snapshot. Unless c.WithSecrets is set, it redacts the inline
// secrets, and lists those that the stored version cannot supply in c.excluded.
func (c *snapshotBuilder) addSettings() error {
	c.out.Text = string(c.Text)
	unredacted := map[string]bool{}
	keys := config.Schema()
	for _, s := range c.File.InlineSecrets() {
		section := strings.FieldsFunc(s.Key, func(r rune) bool { return r == '.' || r == '[' })[0]
		unredacted[withoutFirstIndexes(s.Key)] = true
		if !c.WithSecrets && (!c.HasStoredVersion || (keys.IsNodeSpecific(section) && !c.File.SharesSection(section))) {
			c.excluded[s.Key] = secretReason
		}
	}
	if c.WithSecrets || len(unredacted) == 0 {
		return nil
	}
	root, err := parseMapping(c.Text)
	if err != nil {
		return err
	}
	visitScalars(root, "", func(path string, value *yaml.Node) {
		path = withoutFirstIndexes(path)
		if unredacted[path] {
			value.SetString(RedactedSecret)
			delete(unredacted, path)
		}
	})
	if len(unredacted) > 0 {
		return fmt.Errorf("cannot remove the secrets in %s; --with-secrets includes them", slices.Sorted(maps.Keys(unredacted)))
	}
	text, err := config.MarshalYAML(root)
	c.out.Text = string(text)
	return err
}

// withoutFirstIndexes makes key paths comparable, since a list of one item may be written as that item.
func withoutFirstIndexes(path string) string { return strings.ReplaceAll(path, "[0]", "") }

// parseMapping returns the top-level mapping of a configuration.
func parseMapping(text []byte) (*yaml.Node, error) {
	var document yaml.Node
	if err := yaml.NewDecoder(bytes.NewReader(text)).Decode(&document); err != nil {
		return nil, fmt.Errorf("cannot parse the node's settings: %w", err)
	}
	return document.Content[0], nil
}

// visitScalars calls f for each scalar below n, with its key path, such as "listeners[0].address".
func visitScalars(n *yaml.Node, path string, f func(path string, value *yaml.Node)) {
	if n.Kind == yaml.ScalarNode {
		f(path, n)
	}
	for i, child := range n.Content {
		switch {
		case n.Kind == yaml.SequenceNode:
			visitScalars(child, fmt.Sprintf("%s[%d]", path, i), f)
		case i%2 == 0: // a key
		case path != "":
			visitScalars(child, path+"."+n.Content[i-1].Value, f)
		case n.Content[i-1].Value == "view": // the legacy name
			visitScalars(child, "web", f)
		default:
			visitScalars(child, n.Content[i-1].Value, f)
		}
	}
}
