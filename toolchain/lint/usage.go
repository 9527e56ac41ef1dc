package lint

import (
	"slices"
	"strings"

	"quorumta/config"
	"quorumta/policy"
	"quorumta/policy/table"
)

// formShapes maps the keywords of a lookup's find setting to the keys that they try.
var formShapes = map[string]table.Shapes{
	"address": table.AddressShape, "plain": table.AddressShape, "local": table.NameShape, "@domain": table.AtDomainShape,
	"domain": table.NameShape, ".domain": table.SubdomainsShape, ".parents": table.SubdomainsShape, "parents": table.NameShape,
	"local@": table.LocalAtShape, "*": table.StarShape,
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

// freeTextVariables lists the variables in which any character may be intended.
var freeTextVariables = []string{"header", "fields", "parts", "message.subject", "client.name", "client.certificate"}

// keyKindOf classifies a key.
func keyKindOf(key policy.Operand) keyKind {
	switch key.Name {
	case "client.name", "client.helo":
		return domainKey
	case "client.ip":
		return ipKey
	case "login", "client.login":
		return loginKey
	}
	group, part, _ := strings.Cut(key.Name, ".")
	if !slices.Contains([]string{"sender", "rcpt", "from", "address"}, group) {
		return unknownKey
	}
	return map[string]keyKind{"": addressKey, "address": addressKey, "domain": domainKey, "local": localKey}[part]
}

// tableUsage describes all queries of one file, or of one table of pairs. Several lists, lookups and routers may share a file.
type tableUsage struct {
	// triedShapes holds the shapes that some query can match, and findShapes those that it would match with find instead of get.
	triedShapes, findShapes table.Shapes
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

// lookupSource returns the path of a lookup's file, or else its qualified name.
func lookupSource(l *config.Lookup) string {
	if l.File != "" {
		return l.File
	}
	return "lookups." + l.Name
}

// usageFinder collects the usage of each source.
type usageFinder struct {
	file     *config.File
	analyzer *policy.Analyzer
	bySource map[string]*tableUsage
}

// findUsage returns how f queries its tables, by their source.
func findUsage(f *config.File, analyzer *policy.Analyzer) map[string]*tableUsage {
	uf := usageFinder{file: f, analyzer: analyzer, bySource: map[string]*tableUsage{}}
	for _, x := range f.Expressions() {
		for _, use := range analyzer.Analyze(x.Text).TableUses {
			uf.addQuery(use, strings.HasPrefix(x.Path, "rewrites[") && strings.HasSuffix(x.Path, ".to"))
		}
	}
	for _, r := range f.Routers {
		if r.MX != nil {
			for _, list := range slices.Concat(r.MX.MXDomains, r.MX.MXFailDomains, r.MX.FailDeferDomains) {
				uf.addQuery(policy.TableUse{Table: "lists." + list, Key: policy.Operand{Name: "rcpt.domain"}}, false)
			}
		}
		if r.Redirect == nil {
			continue
		}
		sources := slices.Clone(r.Redirect.Files)
		for _, name := range r.Redirect.Lookups {
			if i := lookupIndex(f, name); i >= 0 {
				sources = append(sources, lookupSource(&f.Lookups[i]))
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
	return slices.IndexFunc(f.Lookups, func(l config.Lookup) bool { return l.Name == name })
}

// add returns the usage of a source, after recording the kind of a key.
func (uf usageFinder) add(source string, use policy.TableUse) (*tableUsage, keyKind) {
	if uf.bySource[source] == nil {
		uf.bySource[source] = &tableUsage{}
	}
	u := uf.bySource[source]
	kind := keyKindOf(use.Key)
	u.isOpaque = u.isOpaque || kind == unknownKey
	u.hasFreeText = u.hasFreeText || (kind == unknownKey && use.KeyUses(freeTextVariables...))
	u.triesLocalPart = u.triesLocalPart || kind == localKey || kind == loginKey
	u.triesDomain = u.triesDomain || kind == domainKey
	return u, kind
}

// addRedirect records that a router looks up its recipients in a source. key is the router's setting of that name.
func (uf usageFinder) addRedirect(source, key string) {
	if key != "" {
		u, kind := uf.add(source, uf.analyzer.Analyze(key).AsKey())
		u.triedShapes |= exactShapes(kind)
		return
	}
	u, _ := uf.add(source, policy.TableUse{Key: policy.Operand{Name: "rcpt.local"}})
	u.triedShapes |= table.AddressShape | table.NameShape | table.AtDomainShape
}

// addQuery records which shapes of keys a query of a list or lookup table tries. rewrites is true if a rewrite rule
// takes its result from the query.
func (uf usageFinder) addQuery(use policy.TableUse, rewrites bool) {
	section, name, _ := strings.Cut(use.Table, ".")
	if list := uf.file.Lists[name]; section == "lists" && list != nil {
		u, kind := uf.add(list.File, use)
		u.triedShapes |= exactShapes(kind) | table.SubdomainsShape
		if kind != addressKey {
			u.triedShapes |= table.AtDomainShape
		}
		return
	}
	i := lookupIndex(uf.file, name)
	if section != "lookups" || i < 0 {
		return
	}
	l := &uf.file.Lookups[i]
	u, kind := uf.add(lookupSource(l), use)
	u.rewrites = u.rewrites || rewrites
	u.hasFindList = u.hasFindList || l.Find != nil
	if l.IsPerDomain() || slices.Contains(l.Find, "local") {
		u.triesLocalPart = true
	}
	if l.IsPerDomain() {
		u.triedShapes |= table.NameShape
	}
	if use.Exact {
		u.triedShapes |= exactShapes(kind)
		u.findShapes |= findShapes(kind, l.Find)
	} else {
		u.triedShapes |= findShapes(kind, l.Find)
	}
}

// exactShapes returns the shapes that a key of this kind can have itself.
func exactShapes(kind keyKind) table.Shapes {
	switch kind {
	case unknownKey:
		return table.AnyShape
	case addressKey:
		return table.AddressShape
	case loginKey:
		return table.AddressShape | table.NameShape
	}
	return table.NameShape
}

// findShapes returns the shapes that find tries for a key of this kind. forms is the lookup's find setting.
func findShapes(kind keyKind, forms []string) (tried table.Shapes) {
	for _, form := range forms {
		tried |= formShapes[form]
	}
	if forms == nil {
		tried = table.AnyShape
	}
	switch {
	case kind == unknownKey:
		return table.AnyShape
	case kind == ipKey:
		return table.NameShape | (tried & table.StarShape)
	case kind == addressKey || kind == loginKey:
		return tried
	case forms == nil:
		return table.NameShape | table.SubdomainsShape | table.StarShape
	}
	return tried &^ (table.AddressShape | table.LocalAtShape)
}
