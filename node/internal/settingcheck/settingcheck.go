// Package settingcheck finds settings of a valid configuration that cannot work as they are written: entries that an
// earlier entry hides, and settings that another setting, or a missing one, makes ineffective.
//
// It reads no file and queries no table. If the result depends on a table or on another node's own settings, it reports
// nothing, because a false warning teaches administrators to ignore the true ones.
package settingcheck

import (
	"fmt"
	"regexp"
	"strings"

	"quorumta/internal/config"
	"quorumta/internal/config/schema"
)

// Finding describes one setting that cannot work.
type Finding struct {
	// Path is the key path, such as "routers[2].tls".
	Path string
	// Message says what happens instead, and how to correct it.
	Message string
}

// checker collects the findings of one configuration.
type checker struct {
	*config.File
	found []Finding
	// parsed caches the results of parse by source text.
	parsed map[string]*expression
	// hops lists the next hops of all routers, and texts all string values of the configuration.
	hops  []hop
	texts []schema.Value
}

// Find returns the findings for a configuration that has passed validation.
func Find(f *config.File) []Finding {
	if f.Cluster.Witness {
		return nil // it handles no mail
	}
	c := &checker{File: f, parsed: map[string]*expression{}, hops: listHops(f)}
	schema.Visit(config.Schema(), f, func(v schema.Value) {
		if v.Text != "" {
			c.texts = append(c.texts, v)
		}
	})
	c.checkOrder()
	c.checkRouters()
	c.checkTransports()
	c.checkSites()
	c.checkRewrites()
	c.checkHeaderEdits()
	c.checkInbound()
	c.checkSchedules()
	c.checkServices()
	c.checkQuotes()
	return c.found
}

// typographicQuotes matches a value in quotation marks that YAML does not remove.
var typographicQuotes = regexp.MustCompile(`(?s)^[“„‘‚].*[”“’‘]$`)

// checkQuotes warns about values that include their quotation marks. It does not repeat them, since they may be secret.
func (c *checker) checkQuotes() {
	for _, v := range c.texts {
		if typographicQuotes.MatchString(v.Text) && !strings.HasPrefix(v.Path, "lists.") { // list entries have their own warning
			c.warn(v.Path, `the typographic quotes are part of the value of %s; replace them with plain ones (" or ')`, v.Path)
		}
	}
}

// warn adds a finding.
func (c *checker) warn(path, format string, args ...any) {
	c.found = append(c.found, Finding{path, fmt.Sprintf(format, args...)})
}

// key is the name of a setting, and whether the configuration sets it.
type key struct {
	name  string
	isSet bool
}

// warnIgnored adds a finding for each of the keys below path that is set. reason completes "KEY has no effect".
func (c *checker) warnIgnored(path, reason string, keys ...key) {
	for _, k := range keys {
		if k.isSet {
			c.warn(path+"."+k.name, "%q has no effect %s", k.name, reason)
		}
	}
}

// entryPath returns the key path of an entry of a list.
func entryPath(list string, i int) string { return fmt.Sprintf("%s[%d]", list, i) }
