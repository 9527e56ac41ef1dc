package rollout

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"

	"quorumta/admin/api"
	"quorumta/config"
	"quorumta/internal/fileutil"
	"quorumta/internal/textfile"
	"quorumta/sendapi/keys"
)

// Account is a login, an API key or a web user that a node has loaded, or a backend whose users it cannot list.
type Account struct {
	// Kind is one of the api.Account constants. The Name of an API key is its application, and KeyID tells it from the others.
	Kind  string `json:"kind"`
	Name  string `json:"name"`
	KeyID string `json:"key,omitempty"`
}

// String returns the name under which the account appears in the audit log.
func (a Account) String() string {
	if a.KeyID != "" {
		return a.Name + " (key " + a.KeyID + ")"
	}
	return a.Name
}

// AccountDetails describes an Account.
type AccountDetails struct {
	// Backends names the entries of logins that check a login.
	Backends []string
	// fingerprint changes with the password.
	fingerprint string
}

// accountKinds maps the realm of a credential to the kind of its account.
var accountKinds = map[string]string{"logins": api.AccountLogin, "api.keys": api.AccountAPIKey, "web.passwords": api.AccountWebUser}

// accountSource is a file of credentials, or else an inline table or a backend that lists no users.
type accountSource struct {
	realm, backend string
	path, pairs    string
	stamp          fileutil.Stamp
}

// findAccountSources returns the sources of the accounts of f. The stamp of a missing file is the zero value.
func findAccountSources(f *config.File) (all []accountSource) {
	addFiles := func(key, realm, backend string) {
		for _, ref := range f.FileRefs() {
			if ref.Key != key {
				continue
			}
			paths := []string{ref.Path}
			if ref.Pattern != "" {
				paths, _ = ref.Files() // nobody can log in with files that cannot be listed
			}
			for _, path := range paths {
				stamp, _ := fileutil.ReadStamp(path) // reading the file reports the error
				all = append(all, accountSource{realm: realm, backend: backend, path: path, stamp: stamp})
			}
		}
	}
	addFiles("api.keys", "api.keys", "")
	addFiles("web.passwords", "web.passwords", "")
	for _, login := range f.Logins {
		references := tableReference.FindAllStringSubmatch(login.Password, -1)
		listsAll := len(references) > 0
		for i, l := range f.Lookups {
			switch {
			case !slices.ContainsFunc(references, func(m []string) bool { return l.Name == m[1]+m[2] }):
			case l.File != "":
				addFiles(fmt.Sprintf("lookups[%d].file", i), "logins", login.Name)
			case l.Pairs != nil:
				all = append(all, accountSource{realm: "logins", backend: login.Name, pairs: *l.Pairs})
			default:
				listsAll = false
			}
		}
		if !listsAll {
			all = append(all, accountSource{backend: login.Name})
		}
	}
	if f.Web.OpenID != nil {
		all = append(all, accountSource{backend: api.OpenIDBackend})
	}
	return all
}

// read returns the credentials in the source. A missing file has none.
func (s accountSource) read() (all []credential, err error) {
	if s.path == "" {
		for pair := range strings.FieldsSeq(s.pairs) {
			user, secret, _ := strings.Cut(pair, "=")
			all = append(all, credential{s.realm, strings.ToLower(user), secret})
		}
		return all, nil
	}
	text, err := textfile.Read(s.path)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	return parseCredentials(s.realm, text), nil
}

// addAccounts adds the accounts of the source, which has the given credentials, to all.
func (s accountSource) addAccounts(all map[Account]AccountDetails, credentials []credential) {
	if s.realm == "" {
		all[Account{Kind: api.AccountBackend, Name: s.backend}] = AccountDetails{Backends: []string{s.backend}}
	}
	for _, c := range credentials {
		a := Account{Kind: accountKinds[s.realm], Name: c.User}
		if a.Kind == api.AccountAPIKey {
			a.KeyID = keys.ID(c.secret)
		}
		details := all[a]
		sum := sha256.Sum256([]byte(details.fingerprint + c.secret)) // a name can be in several tables
		details.fingerprint = fmt.Sprintf("%x", sum[:8])
		if s.backend != "" && !slices.Contains(details.Backends, s.backend) {
			details.Backends = append(details.Backends, s.backend)
		}
		all[a] = details
	}
}
