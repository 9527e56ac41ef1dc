package store

import (
	"bytes"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"quorumta/config"
	"quorumta/config/schema"
	"quorumta/internal/encryption"
	"quorumta/internal/lazyregexp"
)

// RejectInlineSecrets returns an error if the configuration itself contains secrets. Unlike its files, its text is
// stored on witnesses too.
func RejectInlineSecrets(f *config.File) error {
	var errs []error
	for _, s := range f.InlineSecrets() {
		advice := "move it to a table file, or use an environment variable"
		if s.FileKey != "" {
			advice = "move it to a file in the directory and name that with " + s.FileKey
		}
		errs = append(errs, fmt.Errorf("%s contains %s, which a directory push does not accept; %s", s.Key, s.Description, advice))
	}
	return errors.Join(errs...)
}

// privateKeyMarker appears in every private key in PEM.
const privateKeyMarker = "PRIVATE KEY-----"

// identityKeys recognizes the private keys of nodes, administrators and the cluster's CA, and the keys for encryption at
// rest. It holds the content of those that a configuration names.
type identityKeys [][]byte

// readIdentityKeys reads the keys that belong to the node of f, as far as they exist.
func readIdentityKeys(f *config.File) (keys identityKeys) {
	paths := []string{filepath.Join(filepath.Dir(f.Path()), "ca.key"), filepath.Join(filepath.Dir(f.Path()), "mx.key")}
	for _, n := range f.FileRefs() {
		if n.Kind == schema.File && n.NodeSpecific && n.Secret && !n.IsPushable() {
			paths = append(paths, n.Path)
		}
	}
	for _, path := range paths {
		if info, err := os.Stat(path); err != nil || !info.Mode().IsRegular() || info.Size() > maxKeyBytes {
			continue
		}
		if text, _ := os.ReadFile(path); bytes.Contains(text, []byte(privateKeyMarker)) || (len(text) > 0 && path == f.Encryption.KeyFile) {
			keys = append(keys, text)
		}
	}
	return keys
}

// includes reports whether the file at path, which begins with text, is the key of a node, of the cluster's CA or for
// encryption at rest. A key of another node is recognized by the cluster certificate that init writes next to it.
func (id identityKeys) includes(path string, text []byte) bool {
	if slices.ContainsFunc(id, func(key []byte) bool { return bytes.Equal(key, text) }) || filepath.Base(path) == "ca.key" {
		return true
	}
	if bytes.HasPrefix(text, []byte(encryption.KeyFileHeader)) {
		return true
	}
	stem, isKey := strings.CutSuffix(path, ".key")
	if info, err := os.Stat(stem + ".pem"); !isKey || err != nil || !info.Mode().IsRegular() {
		return false
	}
	certificate, _ := os.ReadFile(stem + ".pem") // an unreadable one does not decode
	block, _ := pem.Decode(certificate)
	if block == nil {
		return false
	}
	c, err := x509.ParseCertificate(block.Bytes)
	return err == nil && slices.Contains(c.Subject.Organization, "quorumta")
}

// RejectKeysOf returns an error if the set contains a private key of the node with the configuration f.
func (m *Manifest) RejectKeysOf(f *config.File) error {
	for _, key := range readIdentityKeys(f) {
		sum, _ := m.Sum(bytes.NewReader(key)) // reading memory cannot fail
		if i := slices.IndexFunc(m.Files, func(x File) bool { return x.Sum == sum }); i >= 0 {
			return fmt.Errorf("%s is the key of node %s or of the cluster's CA, which is never pushed; %s", m.Files[i].Path, f.Node, localAdvice)
		}
	}
	return nil
}

// secretTables decides which files are never displayed. It holds the key paths, such as "lookups[2]", of the tables
// that may have secrets although the schema cannot tell: by their name, or because a hidden value reads them.
type secretTables []string

// findSecretTables returns the key path prefixes of the lookup tables that may hold secrets, because their name
// suggests it or a hidden value reads them.
func findSecretTables(f *config.File) (tables secretTables) {
	var hiddenValues []string
	schema.Visit(config.Schema(), f, func(v schema.Value) {
		if v.Key.Display == schema.DisplayHidden || v.Key.Secret != "" || config.NamesSecret(v.Text) || strings.HasPrefix(v.Path, "logins[") {
			hiddenValues = append(hiddenValues, v.Text)
		}
	})
	for i, l := range f.Lookups {
		readsTable := func(text string) bool { return strings.Contains(text, "lookups") && strings.Contains(text, l.Name) }
		if config.NamesSecret(l.Name) || slices.ContainsFunc(hiddenValues, readsTable) {
			tables = append(tables, fmt.Sprintf("lookups[%d].", i))
		}
	}
	return tables
}

// passwordHash matches the start of a hash in the formats of crypt(3) and Dovecot.
var passwordHash = lazyregexp.New(`\$(2[aby]|[156y]|apr1|argon2\w*)\$|\{[A-Z0-9-]*(CRYPT|SHA|PLAIN|MD5|ARGON)[A-Z0-9-]*\}`)

// isSecretFile reports whether a file that n refers to, with this name and beginning, is secret.
func (s secretTables) isSecretFile(n config.FileRef, name string, text []byte) bool {
	return n.Secret || config.NamesSecret(name) || bytes.Contains(text, []byte(privateKeyMarker)) || passwordHash.Match(text) ||
		slices.ContainsFunc(s, func(table string) bool { return strings.HasPrefix(n.Key, table) })
}
