package config

import (
	"os"
	"path/filepath"
	"strings"

	"quorumta/config/strict"
)

// domainPlaceholder in a file path is replaced by the domain of the lookup key.
const domainPlaceholder = "${domain}"

// IsLocal reports whether the table's data is in local files or the configuration, as opposed to SQL or LDAP.
func (l *Lookup) IsLocal() bool { return l.SQL == nil && l.LDAP == nil }

// IsPerDomain reports whether the table has a separate file for each domain.
func (l *Lookup) IsPerDomain() bool { return strings.Contains(l.File, domainPlaceholder) }

// checkTable validates a lookup that uses file, folder or pairs.
func (l *Lookup) checkTable(c sectionChecker) {
	for key, set := range map[string]bool{
		"timeout": l.Timeout != 0, "cache_ttl": l.CacheTTL != 0, "negative_ttl": l.NegativeTTL != 0, "connections": l.Connections != 0,
	} {
		if set {
			c.AddError(key, "this setting applies only to sql and ldap lookups", "remove it (table files are reloaded automatically when they change)")
		}
	}
	if l.File == "" && l.Form != "" {
		c.AddError("form", "\"form\" applies only to lookups that use \"file\"", "")
	}
	if isKeyValueTable := l.Dir == "" && l.Form == ""; !isKeyValueTable && (l.Tag != "" || l.Subdomains) {
		c.AddError("", "\"tag\" and \"subdomains\" cannot be combined with \"form\" or \"folder\"", "these two keys apply only to key-value tables")
	}
	if l.Optional && (l.File == "" || l.IsPerDomain()) {
		c.AddError("optional", "\"optional\" applies only to lookups that use a single file", "")
	}
	if l.Tag != "" && !strings.HasSuffix(l.Tag, ":") {
		c.AddError("tag", "\"tag\" must end with a colon", `write tag: "`+l.Tag+`:"`)
	}
	switch {
	case l.Dir != "":
		if info, err := os.Stat(l.Dir); err != nil || !info.IsDir() {
			c.AddError("folder", "cannot read "+l.Dir+": it is missing or not a directory", strict.PathHint(err))
		}
	case l.IsPerDomain():
		// The "x" stands for the domain, so Dir returns the constant directory above it.
		dir := filepath.Dir(l.File[:strings.Index(l.File, domainPlaceholder)] + "x")
		if info, err := os.Stat(dir); err != nil || !info.IsDir() {
			c.AddError("file", "cannot read "+dir+": it is missing or not a directory", strict.PathHint(err))
		}
	case l.File != "" && !l.Optional:
		checkTableFile(c, "file", l.File)
	}
}
