package lint

import (
	"fmt"
	"strings"

	"quorumta/config"
	"quorumta/config/schema"
	"quorumta/config/strict"
	"quorumta/internal/lazyregexp"
	"quorumta/policy"
)

// settingChecker collects the findings of one configuration.
type settingChecker struct {
	*config.File
	analyzer *policy.Analyzer
	found    []strict.Finding
	// hops lists the next hops of all routers, and texts all string values of the configuration.
	hops  []routerHop
	texts []schema.Value
	// expressions lists all expressions, also those in templates.
	expressions []config.Expression
	// jumpTargets holds the names of the routers at which routing can start or continue.
	jumpTargets map[string]bool
	// applicationRouters holds the names of the routers that replace the catch-all router for an application.
	applicationRouters map[string]bool
	// turnedOff holds the key paths of the entries whose condition is always false.
	turnedOff map[string]bool
}

// newSettingChecker returns a checker without findings.
func newSettingChecker(f *config.File, analyzer *policy.Analyzer) *settingChecker {
	c := &settingChecker{File: f, analyzer: analyzer, hops: listHops(f), expressions: f.Expressions(), jumpTargets: map[string]bool{}}
	schema.Visit(config.Schema(), f, func(v schema.Value) {
		if v.Text != "" {
			c.texts = append(c.texts, v)
		}
	})
	for i := range f.Routers {
		c.jumpTargets[f.Routers[i].PassRouter] = true
		c.jumpTargets[f.Routers[i].RedirectRouter] = true
	}
	c.applicationRouters = map[string]bool{}
	for i := range f.Applications {
		c.applicationRouters[f.Applications[i].Router] = true
	}
	c.turnedOff = map[string]bool{}
	for _, e := range c.expressions {
		if entry, ok := strings.CutSuffix(e.Path, ".if"); ok && c.analyze(e.Text).IsFalse() {
			c.turnedOff[entry] = true
		}
	}
	return c
}

// isTurnedOff reports whether a key path leads to or into an entry whose condition is always false.
func (c *settingChecker) isTurnedOff(path string) bool {
	for i := range len(path) {
		if path[i] == '.' && c.turnedOff[path[:i]] {
			return true
		}
	}
	return c.turnedOff[path]
}

// CheckSettings returns the findings for a configuration that has passed validation. z analyzes its expressions.
func CheckSettings(f *config.File, analyzer *policy.Analyzer) []strict.Finding {
	c := newSettingChecker(f, analyzer)
	c.checkAll()
	return c.found
}

// checkAll runs every check.
func (c *settingChecker) checkAll() {
	c.checkOrder()
	c.checkRouters()
	c.checkTransports()
	c.checkCredentials()
	c.checkSites()
	c.checkRewrites()
	c.checkHeaderEdits()
	c.checkInbound()
	c.checkSchedules()
	c.checkServices()
	c.checkQuotes()
}

// typographicQuotes matches a value in quotation marks that YAML does not remove.
var typographicQuotes = lazyregexp.New(`(?s)^[“„‘‚].*[”“’‘]$`)

// checkQuotes warns about values that include their quotation marks. It does not repeat them, since they may be secret.
func (c *settingChecker) checkQuotes() {
	for _, v := range c.texts {
		if typographicQuotes.MatchString(v.Text) && !strings.HasPrefix(v.Path, "lists.") { // list entries have their own warning
			c.addWarning(v.Path, `the typographic quotes are part of the value of %s; replace them with plain ones (" or ')`, v.Path)
		}
	}
}

// addWarning adds a warning.
func (c *settingChecker) addWarning(path, format string, args ...any) {
	c.addFinding(false, path, "", format, args...)
}

// addDefect adds a defect.
func (c *settingChecker) addDefect(path, format string, args ...any) {
	c.addFinding(true, path, "", format, args...)
}

// addFinding adds a finding. Its identity consists of format and subject, but not of args, which may name other entries.
// An entry that is turned off has no defects.
func (c *settingChecker) addFinding(isDefect bool, path, subject, format string, args ...any) {
	x := c.FindingAt(path, fmt.Sprintf(format, args...), format+subject)
	x.IsDefect = isDefect && !c.isTurnedOff(path)
	c.found = append(c.found, x)
}

// settingKey is the name of a setting, and whether the configuration sets it.
type settingKey struct {
	name  string
	isSet bool
}

// warnIgnored adds a warning for each of the keys below path that is set. reason completes "KEY has no effect".
func (c *settingChecker) warnIgnored(path, reason string, keys ...settingKey) {
	c.reportIgnored(false, path, reason, keys...)
}

// reportIgnored is like warnIgnored, but the findings are defects if isDefect is set.
func (c *settingChecker) reportIgnored(isDefect bool, path, reason string, keys ...settingKey) {
	for _, k := range keys {
		if k.isSet {
			c.addFinding(isDefect, path+"."+k.name, "", "%q has no effect %s", k.name, reason)
		}
	}
}

// entryPath returns the key path of an entry of a list.
func entryPath(list string, i int) string { return fmt.Sprintf("%s[%d]", list, i) }
