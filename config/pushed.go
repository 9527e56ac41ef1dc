package config

import (
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"slices"

	"go.yaml.in/yaml/v3"

	"quorumta/config/schema"
	"quorumta/config/strict"
	"quorumta/internal/lazyregexp"
	"quorumta/internal/memo"
)

// A configuration that was pushed as a directory names its files by one ID, in the key PushedFilesKey. Replacing
// the configuration file therefore switches the settings and all of these files at once.

// PushedFilesKey is the key of File.PushedFiles.
const PushedFilesKey = "pushed_files"

// PushedFilesDir returns the directory that holds the pushed files of the configuration file at path, with a
// subdirectory for each ID.
func PushedFilesDir(path string) string { return filepath.Join(filepath.Dir(path), "pushed-files") }

// pushedFilesIDPattern matches a valid File.PushedFiles.
var pushedFilesIDPattern = lazyregexp.New(`^[0-9a-f]{32}$`)

// overridableKeys are the node-specific keys whose files a push can replace.
// Their files are distributed even if their sections are not shared, so that credentials work on every node. On each
// node, they replace the file with the same relative path.
var overridableKeys = []string{"api.keys", "web.passwords"}

// IsPushable reports whether pushing a directory includes the file or directory.
func (n FileRef) IsPushable() bool {
	return (n.Kind == schema.File || n.Kind == schema.Directory) && n.Key != "include" && !filepath.IsAbs(n.ConfiguredPath) && !n.perNode &&
		(!n.NodeSpecific || slices.Contains(overridableKeys, n.Key))
}

// passwordKey matches the keys of the files whose secret is sent to a server that other settings name. It omits tokens,
// which other programs renew.
var passwordKey = lazyregexp.New(`\.(password|client_secret|dsn)_file$`)

// IsPassword reports whether n is a password that belongs to the cluster-wide settings. An edit must take effect together
// with them, or the new password could reach the old server.
func (n FileRef) IsPassword() bool { return n.IsPushable() && passwordKey.MatchString(n.Key) }

// ReadsWithSettings reports whether the file at an absolute path is a password that is read once, when f is loaded.
func (f *File) ReadsWithSettings(path string) bool {
	return f.Cluster.ManagedBy != "files" && slices.ContainsFunc(f.fileRefs, func(n FileRef) bool { return n.Path == path && n.IsPassword() })
}

// reusedServerCertificates returns the key paths of the transports' certificates and keys that are also those of a
// node-specific server certificate. Each node has its own.
func (f *File) reusedServerCertificates() (paths []string) {
	own := []string{filepath.Clean(f.TLS.Key)}
	for _, c := range f.Certificates {
		if !f.SharesSection("certificates") {
			own = append(own, filepath.Clean(c.Key))
		}
	}
	for i, t := range f.Transports {
		if t.SMTP != nil && t.SMTP.TLS.Key != "" && slices.Contains(own, filepath.Clean(t.SMTP.TLS.Key)) {
			paths = append(paths, fmt.Sprintf("transports[%d].smtp.tls.cert", i), fmt.Sprintf("transports[%d].smtp.tls.key", i))
		}
	}
	return paths
}

// checkPushedFiles validates the ID of the pushed files, and that no path leads out of them.
func (c *checker) checkPushedFiles() {
	f := c.file
	if f.PushedFiles != "" && !pushedFilesIDPattern.MatchString(f.PushedFiles) {
		c.errorAt(PushedFilesKey, "this is not the ID of pushed files", "remove the key; quorumta apply sets it")
	}
	for _, ref := range f.fileRefs {
		if ref.Pushed && f.stored.includesAll && !filepath.IsLocal(ref.ConfiguredPath) {
			c.errorAt(ref.Key, ref.ConfiguredPath+" is outside the pushed directory", "use an absolute path for a file that is installed on each node")
		} else if f.awaitsPush(ref) {
			c.errorAt(ref.Key, ref.ConfiguredPath+" has not been pushed, and this node reads only pushed files", "run quorumta apply")
		}
	}
}

// awaitsPush reports whether a required file is next to the configuration, but not among the stored pushed files.
func (f *File) awaitsPush(ref FileRef) bool {
	if !ref.Pushed || !f.stored.includesAll || ref.Optional || ref.Kind != schema.File {
		return false
	}
	_, setErr := os.Stat(filepath.Join(PushedFilesDir(f.path), f.PushedFiles))
	_, pushedErr := os.Stat(ref.Path)
	_, localErr := os.Stat(filepath.Join(filepath.Dir(f.path), ref.ConfiguredPath))
	return setErr == nil && localErr == nil && os.IsNotExist(pushedErr)
}

// witnessKeys are the cluster-wide keys that matter to a witness.
var witnessKeys = []string{PushedFilesKey, "user", "postmaster", "acme", "limits", "keep", "log", "submit_wait", "drain_grace", "in_doubt"}

// IgnoresMailSettings reports whether f is that of a witness with pushed files, and so has no routers, policy or tables.
func (f *File) IgnoresMailSettings() bool { return f.Cluster.Witness && f.PushedFiles != "" }

// effectiveKeys returns root unchanged, unless it configures a witness. Then it omits the settings that a witness
// ignores: the shared sections and, with pushed files, all settings for handling mail. These need files that a witness
// never receives.
func effectiveKeys(keys *schema.Schema, root *yaml.Node) *yaml.Node {
	if MappingValue(root, PushedFilesKey) == nil && MappingValue(root, sharedSectionsKey) == nil {
		return root
	}
	isLocal := nodeSpecificKeyTest(keys, root)
	minimal := filterMapping(root, func(name string) bool {
		standard := keys.StandardName("", name)
		return keys.Find(standard) == nil || isLocal(name) || slices.Contains(witnessKeys, standard)
	})
	var f File
	newDecoder(keys, "").Decode(minimal, reflect.ValueOf(&f).Elem(), "") // the caller's decoder reports the errors
	switch {
	case f.IgnoresMailSettings():
		return minimal
	case f.Cluster.Witness:
		return filterMapping(root, func(name string) bool { return isLocal(name) || !keys.IsNodeSpecific(name) })
	}
	return root
}

// DecodeLeniently decodes as much of a configuration as it can, for listing its needs and secrets before its files are in
// place or on a machine that is no node. An unset environment variable counts as an absolute path.
func DecodeLeniently(store *memo.Store, text []byte, path, node string) (*File, error) {
	absolute, err := filepath.Abs(path)
	if err != nil {
		return nil, err
	}
	keys := Schema()
	d := newDecoder(keys, path)
	d.Memo = store
	d.Environment.StandIn = func(string) (string, bool) { return "/unset", true }
	f := decode(keys, strict.ReadTree(d, text), d)
	if f == nil {
		return nil, d.Errors.Sorted()
	}
	f.path = absolute
	if node != "" {
		f.Node = node
	}
	f.resolvePaths(Options{IgnoreEdits: true})
	return f, nil
}
