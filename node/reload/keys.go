package reload

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"maps"
	"path/filepath"
	"slices"
	"strings"

	"quorumta/config"
	"quorumta/config/schema"
	"quorumta/config/strict"
	"quorumta/toolchain/compile"
)

// signingKeySet describes all DKIM and ARC keys that the rules of a configuration can select.
type signingKeySet struct {
	// byName holds the keys by their paths as the configuration has them. A computed path without any file has an
	// entry under its pattern.
	byName   map[string]signingKey
	fileRefs []config.FileRef
}

// signingKey is the result of loading one key.
type signingKey struct {
	err  error
	weak bool
}

// ReadSigningKeys parses the signing keys of f.
func ReadSigningKeys(f *config.File) *signingKeySet {
	k := &signingKeySet{byName: map[string]signingKey{}}
	optional := map[string]bool{}
	for i, rule := range f.DKIM {
		optional[fmt.Sprintf("dkim[%d].key", i)] = rule.Optional
	}
	for i, rule := range f.ARC {
		optional[fmt.Sprintf("arc[%d].key", i)] = rule.Optional
	}
	if len(optional) == 0 || f.Cluster.Witness {
		return k
	}
	store := compile.NewSigningKeyCache(slog.New(slog.DiscardHandler))
	for _, ref := range compile.FileRefs(f) {
		isOptional, isSigningKey := optional[ref.Key]
		if !isSigningKey {
			continue
		}
		k.fileRefs = append(k.fileRefs, ref)
		paths, err := signingKeyFiles(f, ref)
		if len(paths) == 0 && (err != nil || !isOptional) && ref.Pattern != "*" {
			k.byName[filepath.Join(ref.ConfiguredPath, ref.Pattern)] = signingKey{err: cmp.Or(err, fs.ErrNotExist)}
		}
		for _, file := range paths {
			key, err := store.Get(file)
			k.byName[filepath.Join(ref.ConfiguredPath, strings.TrimPrefix(file, ref.Path))] = signingKey{err, err == nil && key.IsWeak()}
		}
	}
	return k
}

// signingKeyFiles returns the files that n can name, without those that evidently serve another purpose.
func signingKeyFiles(f *config.File, n config.FileRef) ([]string, error) {
	if n.Pattern == "*" && n.ConfiguredPath != "." {
		n.Pattern = "" // the computed part may contain slashes
	}
	paths, err := n.Files()
	if n.Kind == schema.File {
		return paths, err
	}
	refs := f.FileRefs()
	anyEnding := n.Pattern == "" || strings.HasSuffix(n.Pattern, "*")
	return slices.DeleteFunc(paths, func(file string) bool {
		extension := filepath.Ext(file)
		switch {
		case strings.HasPrefix(filepath.Base(file), "."):
			return true
		case n.Pattern == "*" && !slices.Contains([]string{".pem", ".key", ".private"}, extension):
			return true
		case anyEnding && slices.Contains([]string{".txt", ".pub", ".dns", ".md"}, extension):
			return true
		}
		return slices.ContainsFunc(refs, func(other config.FileRef) bool {
			return other.Kind == schema.File && filepath.Clean(other.ConfiguredPath) == filepath.Join(n.ConfiguredPath, strings.TrimPrefix(file, n.Path))
		})
	}), err
}

// Warnings names the keys that exist but are unusable or weak.
func (k *signingKeySet) Warnings() (found []strict.Finding) {
	for _, name := range slices.Sorted(maps.Keys(k.byName)) {
		switch key := k.byName[name]; {
		case key.weak:
			found = append(found, strict.Warningf(name, "this RSA key has fewer than 2048 bits; 1024 bits work but are weak (RFC 8301), so replace it with quorumta dkim create"))
		case key.err != nil && !errors.Is(key.err, fs.ErrNotExist):
			found = append(found, strict.Warningf("", "%v; mail that needs this signing key is deferred", key.err))
		}
	}
	return found
}

// Usable says for each key whether it can sign.
func (k *signingKeySet) Usable() map[string]bool {
	usable := map[string]bool{}
	for name, key := range k.byName {
		usable[name] = key.err == nil
	}
	return usable
}

// LostSince names the keys that are unusable, unless they already were, and those that are gone although a rule can
// still select them. previous is a result of Usable.
func (k *signingKeySet) LostSince(previous map[string]bool) (found []string) {
	for name, key := range k.byName {
		wasUsable, known := previous[name]
		if key.err == nil || (known && !wasUsable) {
			continue
		}
		if errors.Is(key.err, fs.ErrNotExist) {
			found = append(found, "there is no signing key "+name+", so mail that needs it would be deferred")
		} else {
			found = append(found, "the signing key "+name+" is unusable, so mail that needs it would be deferred")
		}
	}
	for name, wasUsable := range previous {
		if _, exists := k.byName[name]; wasUsable && !exists && k.canSelect(name) {
			found = append(found, "the signing key "+name+" would be removed, although a rule still selects it")
		}
	}
	slices.Sort(found)
	return found
}

// canSelect reports whether a rule can name the key at this path.
func (k *signingKeySet) canSelect(name string) bool {
	return slices.ContainsFunc(k.fileRefs, func(n config.FileRef) bool {
		rest, _ := filepath.Rel(n.ConfiguredPath, name)
		matches, _ := filepath.Match(n.Pattern, rest) // the pattern is escaped
		return n.Covers(name) && (n.Kind == schema.File || n.Pattern == "*" || matches)
	})
}
