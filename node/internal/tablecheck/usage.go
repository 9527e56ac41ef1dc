package tablecheck

import (
	"regexp"
	"slices"
	"strings"

	"quorumta/internal/config"
	"quorumta/internal/config/lookups"
	"quorumta/internal/policy"
)

// shapes is a set of the forms that a normalized key can have.
type shapes uint8

const (
	address    shapes = 1 << iota // ann@corp.example
	name                          // corp.example, ann or 192.0.2
	atDomain                      // @corp.example
	subdomains                    // .corp.example
	localAt                       // ann@
	star                          // *

	anyShape = star<<1 - 1
)

// shapeOf returns the shape of a normalized key that is not empty.
func shapeOf(key string) shapes {
	switch at := strings.LastIndexByte(key, '@'); {
	case key == "*":
		return star
	case at == 0:
		return atDomain
	case at > 0 && at == len(key)-1:
		return localAt
	case at > 0:
		return address
	case key[0] == '.':
		return subdomains
	}
	return name
}

// formShapes maps the keywords of a lookup's find setting to the keys that they try.
var formShapes = map[string]shapes{
	"address": address, "plain": address, "local": name, "@domain": atDomain, "domain": name, ".domain": subdomains,
	".parents": subdomains, "parents": name, "local@": localAt, "*": star,
}

// keyKind says what the key of a query holds.
type keyKind uint8

const (
	unknownKey keyKind = iota
	addressKey
	domainKey
	localKey
	ipKey
	loginKey
)

var (
	// addressVariable matches a variable that holds an address, and captures the selected field.
	addressVariable = regexp.MustCompile(`^(?:sender|rcpt|from|address)(\.address|\.domain|\.local)?$`)
	// messageText matches an expression that reads free text, in which any character may be intended.
	messageText = regexp.MustCompile(`\b(?:header|fields|subject|parts|name|certificate)\b`)
)

// kindOf classifies the source of a key.
func kindOf(key string) keyKind {
	key = strings.TrimSuffix(key, ".lowerAscii()")
	switch key {
	case "client.name", "client.helo":
		return domainKey
	case "client.ip", "string(client.ip)":
		return ipKey
	case "login", "client.login":
		return loginKey
	}
	m := addressVariable.FindStringSubmatch(key)
	if m == nil {
		return unknownKey
	}
	return map[string]keyKind{"": addressKey, ".address": addressKey, ".domain": domainKey, ".local": localKey}[m[1]]
}

// usage describes all queries of one file, or of one table of pairs. Several lists, lookups and routers may share a file.
type usage struct {
	// tried holds the shapes that some query can match, and broader those that it would match with find instead of get.
	tried, broader shapes
	// isOpaque is set if the key of a query is computed, and so may be any text.
	isOpaque bool
	// hasFreeText is set if a key is a header or similar text.
	hasFreeText bool
	// triesLocalPart is set if a query tries the local part of an address by itself.
	triesLocalPart bool
	// triesDomain is set if a query's key is a domain or a host name.
	triesDomain bool
	// hasFindList is set if a lookup has its own search order.
	hasFindList bool
	// rewrites is set if a rewrite rule takes its result from the table.
	rewrites bool
}

// sourceOf returns the path of a lookup's file, or else its qualified name.
func sourceOf(l *lookups.Lookup) string {
	if l.File != "" {
		return l.File
	}
	return "lookups." + l.Name
}

// usageFinder collects the usage of each source.
type usageFinder struct {
	file     *config.File
	bySource map[string]*usage
}

// findUsage returns how f queries its tables, by their source.
func findUsage(f *config.File) map[string]*usage {
	uf := usageFinder{file: f, bySource: map[string]*usage{}}
	for _, x := range f.Expressions() {
		if !strings.Contains(x.Text, "lookups") && !strings.Contains(x.Text, "lists") {
			continue
		}
		for _, use := range f.Env().TableUses(x.Text) {
			uf.addQuery(use, strings.HasPrefix(x.Path, "rewrites[") && strings.HasSuffix(x.Path, ".to"))
		}
	}
	for _, r := range f.Routers {
		if r.MX != nil {
			for _, list := range slices.Concat(r.MX.MXDomains, r.MX.MXFailDomains, r.MX.FailDeferDomains) {
				uf.addQuery(policy.TableUse{Table: "lists." + list, Key: "rcpt.domain"}, false)
			}
		}
		if r.Redirect == nil {
			continue
		}
		sources := slices.Clone(r.Redirect.Files)
		for _, name := range r.Redirect.Lookups {
			if i := lookupIndex(f, name); i >= 0 {
				sources = append(sources, sourceOf(&f.Lookups[i]))
			}
		}
		for _, source := range sources {
			uf.addRedirect(source, r.Redirect.Key)
		}
	}
	return uf.bySource
}

// lookupIndex returns the index of the named lookup, or -1.
func lookupIndex(f *config.File, name string) int {
	return slices.IndexFunc(f.Lookups, func(l lookups.Lookup) bool { return l.Name == name })
}

// add returns the usage of a source, after recording the kind of a key.
func (uf usageFinder) add(source, key string) (*usage, keyKind) {
	if uf.bySource[source] == nil {
		uf.bySource[source] = &usage{}
	}
	u, kind := uf.bySource[source], kindOf(key)
	u.isOpaque = u.isOpaque || kind == unknownKey
	u.hasFreeText = u.hasFreeText || (kind == unknownKey && messageText.MatchString(key))
	u.triesLocalPart = u.triesLocalPart || kind == localKey || kind == loginKey
	u.triesDomain = u.triesDomain || kind == domainKey
	return u, kind
}

// addRedirect records that a router looks up its recipients in a source. key is the router's setting of that name.
func (uf usageFinder) addRedirect(source, key string) {
	if key != "" {
		u, kind := uf.add(source, strings.TrimSpace(key))
		u.tried |= exactShapes(kind)
		return
	}
	u, _ := uf.add(source, "rcpt.local")
	u.tried |= address | name | atDomain
}

// addQuery records a query in an expression.
func (uf usageFinder) addQuery(use policy.TableUse, rewrites bool) {
	section, table, _ := strings.Cut(use.Table, ".")
	if list := uf.file.Lists[table]; section == "lists" && list != nil {
		u, kind := uf.add(list.File, use.Key)
		u.tried |= exactShapes(kind) | subdomains
		if kind != addressKey {
			u.tried |= atDomain
		}
		return
	}
	i := lookupIndex(uf.file, table)
	if section != "lookups" || i < 0 {
		return
	}
	l := &uf.file.Lookups[i]
	u, kind := uf.add(sourceOf(l), use.Key)
	u.rewrites = u.rewrites || rewrites
	u.hasFindList = u.hasFindList || l.Find != nil
	if l.PerDomain() || slices.Contains(l.Find, "local") {
		u.triesLocalPart = true
	}
	if l.PerDomain() {
		u.tried |= name
	}
	if use.Exact {
		u.tried |= exactShapes(kind)
		u.broader |= findShapes(kind, l.Find)
	} else {
		u.tried |= findShapes(kind, l.Find)
	}
}

// exactShapes returns the shapes that a key of this kind can have itself.
func exactShapes(kind keyKind) shapes {
	switch kind {
	case unknownKey:
		return anyShape
	case addressKey:
		return address
	case loginKey:
		return address | name
	}
	return name
}

// findShapes returns the shapes that find tries for a key of this kind. forms is the lookup's find setting.
func findShapes(kind keyKind, forms []string) (tried shapes) {
	for _, form := range forms {
		tried |= formShapes[form]
	}
	if forms == nil {
		tried = anyShape
	}
	switch {
	case kind == unknownKey:
		return anyShape
	case kind == ipKey:
		return name | (tried & star)
	case kind == addressKey || kind == loginKey:
		return tried
	case forms == nil:
		return name | subdomains | star
	}
	return tried &^ (address | localAt)
}
