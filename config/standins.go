package config

import (
	"os"
	"os/user"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"quorumta/config/schema"
	"quorumta/config/strict"
)

// StandIns names the files that replace secrets, and files that exist only on a node, so that the rest of a
// configuration can be validated on another machine. Such a configuration must never handle mail.
type StandIns struct {
	// Table has no entries, PEM has a private key with its certificate, and Dir is an empty directory.
	Table, PEM, Dir string
}

// UncheckedValue is a value that was replaced by a stand-in.
type UncheckedValue struct {
	// Key is the path of the value. Description names the thing that it refers to, as in "the secret file mx.key".
	Key, Description string
}

// UncheckedValues returns the values that were replaced by stand-ins.
func (f *File) UncheckedValues() []UncheckedValue { return slices.Clone(f.unchecked) }

// HasStandIn reports whether the value at a key path, or one inside it, was replaced by a stand-in.
func (f *File) HasStandIn(path string) bool {
	return slices.ContainsFunc(f.unchecked, func(u UncheckedValue) bool { return strings.HasPrefix(u.Key+".", path+".") })
}

// variableStandIn returns the function that supplies the value of an unset environment variable at a key path.
// Only values that may contain secrets have one.
func variableStandIn(keys *schema.Schema) func(path string) (string, bool) {
	const value = "unchecked=unchecked" // also valid as an inline table and as a distinguished name
	return func(path string) (string, bool) {
		k := keys.Find(path)
		return value, k != nil &&
			slices.Contains([]schema.DisplayMode{schema.DisplayHidden, schema.DisplayExpression, schema.DisplayHost, schema.DisplayCommand}, k.Display)
	}
}

// useStandIns replaces the secret files, and the files and accounts that only a node is expected to have, with
// placeholders, so that f can be checked on another machine. It lists them in f.unchecked, and removes the DNS zones
// whose files are unavailable.
func (f *File) useStandIns(s *StandIns) {
	refs := map[string][]FileRef{}
	for _, ref := range f.fileRefs {
		refs[ref.Key] = append(refs[ref.Key], ref)
	}
	for _, v := range f.environment.UnsetVariables() {
		f.unchecked = append(f.unchecked, UncheckedValue{v.Path, "the unset environment variable " + v.Name})
	}
	schema.Rewrite(Schema(), f, func(v schema.Value) string {
		text := v.Text
		if v.Key.Type == "user" && text != "" && !accountExists(text) {
			f.unchecked = append(f.unchecked, UncheckedValue{v.Path, "the account " + text + ", which this machine does not have"})
			return "nobody"
		}
		for _, ref := range refs[v.Path] {
			description := f.describeUnavailable(ref)
			if description == "" && (v.Key.Name == "cert" || v.Key.Name == "cert_file") {
				f.unchecked = append(f.unchecked, UncheckedValue{
					v.Path, "the content of " + f.environment.Redact(ref.ConfiguredPath) + ", which is checked together with its key",
				})
			}
			if description == "" {
				continue
			}
			f.unchecked = append(f.unchecked, UncheckedValue{v.Path, f.environment.Redact(description)})
			if v.Key.Form != strict.Expression {
				text = s.pathFor(ref, v.Key.PathUse)
			} else if len(refs[v.Path]) == 1 && ref.Pattern == "" { // only constant paths are read before mail arrives
				text = strconv.Quote(s.PEM)
			}
		}
		return text
	})
	for i, l := range f.Lookups {
		if path := "lookups[" + strconv.Itoa(i) + "].sql.dsn"; f.HasStandIn(path) || f.HasStandIn(path+"_file") {
			dsn := map[string]string{"postgres": "host=unchecked.invalid", "mysql": "/unchecked", "sqlite": ":memory:"}[l.SQL.Driver]
			if l.SQL.DSN == "" || l.SQL.DSNFile == "" { // otherwise, leave the conflict to be reported
				l.SQL.DSN = dsn
				l.SQL.DSNFile = ""
			}
		}
	}
	for name := range f.DNS.Zones {
		if f.HasStandIn("dns.zones." + name + ".file") {
			delete(f.DNS.Zones, name)
		}
	}
}

// describeUnavailable describes a file that cannot be checked away from a node. It returns "" for a file that
// exists or belongs in the configuration's directory.
func (f *File) describeUnavailable(ref FileRef) string {
	name := filepath.Join(ref.ConfiguredPath, ref.Pattern)
	_, err := os.Stat(ref.Path)
	switch {
	case ref.Kind != schema.File && ref.Kind != schema.Directory:
		return ""
	case ref.Secret, f.isWithheld(ref, err != nil):
		return "the secret file " + name
	case ref.IsNodeIdentity:
		return "the node's own file " + name
	case err != nil && (ref.NodeSpecific || !strings.HasPrefix(ref.Path, filepath.Dir(f.path)+"/")):
		return name + ", which this machine does not have"
	case err != nil && ref.Kind == schema.Directory && IsExport(f.directory()):
		return name + ", whose directory Git omits if it is empty or has only secrets"
	}
	return ""
}

// isWithheld reports whether a file is secret although its setting does not say so, such as a table of tokens.
func (f *File) isWithheld(ref FileRef, missing bool) bool {
	name := filepath.Clean(ref.ConfiguredPath)
	return ref.Kind == schema.File && ((missing && NamesSecret(name)) || IsKeptOutOfGit(f.directory(), name))
}

// pathFor returns the path of the stand-in for n.
func (s *StandIns) pathFor(n FileRef, use schema.PathUse) string {
	switch {
	case n.Pattern != "":
		return s.Dir + "/${domain}"
	case n.Kind == schema.Directory:
		return s.Dir
	case use.Table:
		return s.Table
	}
	return s.PEM
}

// accountExists reports whether the user and group in "user" or "user:group" are known or numeric.
func accountExists(account string) bool {
	name, group, hasGroup := strings.Cut(account, ":")
	_, userErr := user.Lookup(name)
	_, groupErr := user.LookupGroup(group)
	isNumeric := func(s string) bool { return strings.Trim(s, "0123456789") == "" }
	return (userErr == nil || isNumeric(name)) && (!hasGroup || groupErr == nil || isNumeric(group))
}
