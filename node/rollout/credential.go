package rollout

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"path/filepath"
	"slices"
	"strings"

	"quorumta/admin/webui/auth"
	"quorumta/config"
	"quorumta/internal/lazyregexp"
	"quorumta/internal/textfile"
	"quorumta/policy/table"
	"quorumta/sendapi/keys"
)

// credential lets one user or application log in.
type credential struct {
	// Realm is the key that names the file: "logins", "web.passwords" or "api.keys".
	Realm string
	User  string
	// secret is the password or key as it is stored, usually a hash.
	secret string
}

// Fingerprint identifies the credential. Without the key, it does not help to guess the password.
func (c credential) Fingerprint(key []byte) string {
	h := hmac.New(sha256.New, key)
	fmt.Fprintf(h, "%q %q %q", c.Realm, c.User, c.secret)
	return hex.EncodeToString(h.Sum(nil)[:12])
}

// WithoutSecret returns c without its secret.
func (c credential) WithoutSecret() credential { return credential{Realm: c.Realm, User: c.User} }

// credentialFiles holds credentials by the relative path of their file.
type credentialFiles map[string][]credential

// readCredentials returns the credentials in those files of f that a version can include.
func readCredentials(f *config.File) (credentialFiles, error) {
	all := credentialFiles{}
	for _, n := range f.FileRefs() {
		realm := realmOf(f, n)
		if realm == "" || !n.IsPushable() {
			continue
		}
		paths, err := n.Files()
		if err != nil {
			return nil, err
		}
		for _, file := range paths {
			text, err := textfile.Read(file)
			if errors.Is(err, fs.ErrPermission) && !n.Pushed {
				continue // nobody can log in with a local file that the node cannot read
			}
			if err != nil {
				return nil, err
			}
			all[filepath.Join(n.ConfiguredPath, strings.TrimPrefix(file, n.Path))] = parseCredentials(realm, text)
		}
	}
	return all, nil
}

// tableReference matches the use of a lookup table in an expression.
var tableReference = lazyregexp.New("lookups\\s*\\.\\s*(?:`([^`]+)`|(\\w+))")

// realmOf returns the kind of credentials in the file that n names: "web.passwords", "api.keys" or "logins". It returns
// "" for other files.
func realmOf(f *config.File, n config.FileRef) string {
	if n.Key == "web.passwords" || n.Key == "api.keys" {
		return n.Key
	}
	for _, login := range f.Logins {
		for _, m := range tableReference.FindAllStringSubmatch(login.Password, -1) {
			for i, l := range f.Lookups {
				if l.Name == m[1]+m[2] && n.Key == fmt.Sprintf("lookups[%d].file", i) {
					return "logins"
				}
			}
		}
	}
	return ""
}

// parseCredentials returns the credentials in a file. Like the node, it skips invalid lines.
func parseCredentials(realm string, text []byte) (all []credential) {
	switch realm {
	case "api.keys":
		applications, _ := keys.Parse(text)
		for sum, name := range applications {
			all = append(all, credential{realm, name, sum})
		}
	case "web.passwords":
		hashes, _ := auth.ReadHashes(text)
		for name, hash := range hashes {
			all = append(all, credential{realm, name, hash})
		}
	default:
		for e := range table.Entries(text) {
			secret, _, _ := strings.Cut(e.Value, ":") // the other fields of a passwd file
			all = append(all, credential{realm, e.Key, secret})
		}
	}
	return all
}

// Without returns the credentials that no file of other has.
func (f credentialFiles) Without(other credentialFiles) (extra []credential) {
	has := map[credential]bool{}
	for _, list := range other {
		for _, c := range list {
			has[c] = true
		}
	}
	for _, list := range f {
		for _, c := range list {
			if !has[c] {
				extra = append(extra, c)
			}
		}
	}
	return extra
}

// WithoutSecrets returns f without its secrets.
func (f credentialFiles) WithoutSecrets() credentialFiles {
	accounts := credentialFiles{}
	for name, list := range f {
		for _, c := range list {
			accounts[name] = append(accounts[name], c.WithoutSecret())
		}
	}
	return accounts
}

// describeCredentialChanges names the users that next removes, adds or changes, in one sentence for each file and kind of change.
func describeCredentialChanges(previous, next credentialFiles) (lines []string) {
	both := credentialFiles{}
	maps.Copy(both, previous)
	maps.Copy(both, next)
	for _, name := range slices.Sorted(maps.Keys(both)) {
		before := credentialFiles{name: previous[name]}
		after := credentialFiles{name: next[name]}
		removed := before.WithoutSecrets().Without(after.WithoutSecrets())
		added := after.WithoutSecrets().Without(before.WithoutSecrets())
		differing := credentialFiles{name: slices.Concat(before.Without(after), after.Without(before))}
		changed := differing.WithoutSecrets().Without(credentialFiles{name: slices.Concat(removed, added)})
		for _, kind := range []struct {
			text  string
			users []credential
		}{{"removes these users from", removed}, {"adds these users to", added}, {"changes the credentials of these users in", changed}} {
			if len(kind.users) > 0 {
				lines = append(lines, fmt.Sprintf("This configuration %s %s: %s.", kind.text, name, listUsers(kind.users)))
			}
		}
	}
	return lines
}

// maxListedUsers limits the users that listUsers lists.
const maxListedUsers = 20

// listUsers lists the users of some credentials.
func listUsers(list []credential) string {
	var names []string
	for _, c := range list {
		names = append(names, c.User)
	}
	slices.Sort(names)
	names = slices.Compact(names)
	if len(names) > maxListedUsers {
		names = append(names[:maxListedUsers], fmt.Sprint("and ", len(names)-maxListedUsers, " more"))
	}
	return strings.Join(names, ", ")
}
