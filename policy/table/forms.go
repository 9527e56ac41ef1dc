package table

import (
	"bytes"
	"iter"
)

// FallbackKeys yields the fallback keys of key for the named forms, in order. An IP address yields itself and its
// shorter prefixes, regardless of forms. For ann+x@a.corp.example, the forms are:
//
//	address   ann+x@a.corp.example
//	plain     ann@a.corp.example
//	local     ann+x, ann
//	@domain   @a.corp.example
//	domain    a.corp.example
//	.domain   .a.corp.example
//	.parents  .corp.example, .example
//	parents   corp.example, example
//	local@    ann+x@, ann@
//	*         *
func FallbackKeys(key string, forms []string) iter.Seq[string] {
	return func(yield func(string) bool) {
		folded := normalizeKey(nil, []byte(key))
		at := bytes.LastIndexByte(folded, '@')
		if at < 0 && isIPAddress(folded) {
			if yield(string(folded)) {
				yieldIPPrefixes(folded, yield)
			}
			return
		}
		for _, form := range forms {
			for _, one := range keysForForm(folded, at, form) {
				if !yield(one) {
					return
				}
			}
		}
	}
}

// yieldIPPrefixes yields the prefixes of an IP address, removing one trailing component at a time.
func yieldIPPrefixes(key []byte, yield func(string) bool) {
	for {
		sep := bytes.LastIndexAny(key, ".:")
		if sep < 0 {
			return
		}
		key = bytes.TrimRight(key[:sep], ":")
		if len(key) == 0 || !yield(string(key)) {
			return
		}
	}
}

// keysForForm returns the fallback keys of a normalized key for one form. at is the index of its @, or -1 for
// a domain.
func keysForForm(key []byte, at int, form string) (list []string) {
	if form == "*" {
		return []string{"*"}
	}
	domain := string(key[at+1:])
	if string(key) == nullKey {
		if form == "address" {
			return []string{nullKey}
		}
		return nil
	}
	switch form {
	case "domain":
		return []string{domain}
	case ".domain":
		return []string{"." + domain}
	case "@domain":
		return []string{"@" + domain}
	case ".parents", "parents":
		return parentDomains(domain, form == ".parents")
	}
	if at < 0 {
		return nil
	}
	locals := []string{string(key[:at])}
	if plus := bytes.IndexByte(key[:at], '+'); plus > 0 {
		locals = append(locals, string(key[:plus]))
	}
	switch form {
	case "address":
		return []string{string(key)}
	case "plain":
		if len(locals) > 1 {
			return []string{locals[1] + "@" + domain}
		}
		return nil
	case "local@":
		for i := range locals {
			locals[i] += "@"
		}
	}
	return locals
}

// parentDomains returns the parents of a domain, with a leading dot if dotted is true. An address literal has
// none.
func parentDomains(domain string, dotted bool) (list []string) {
	if len(domain) > 0 && domain[0] == '[' {
		return nil
	}
	for i := range len(domain) {
		if domain[i] != '.' {
			continue
		}
		if dotted {
			list = append(list, domain[i:])
		} else {
			list = append(list, domain[i+1:])
		}
	}
	return list
}
