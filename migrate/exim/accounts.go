package exim

import (
	"strings"

	"quorumta/migrate"
)

// expandAccountPath expands the path t for account a. It returns false if t depends on anything other than the
// account's name and home directory.
func expandAccountPath(t expansionText, a migrate.Account) (string, bool) {
	var b strings.Builder
	for _, n := range t {
		switch {
		case n.Kind == nodeLiteral:
			b.WriteString(n.Text)
		case n.Kind == nodeVariable && n.Name == "home":
			b.WriteString(a.Home)
		case n.Kind == nodeVariable && (n.Name == "local_part" || n.Name == "local_part_data"):
			b.WriteString(a.Name)
		default:
			return "", false
		}
	}
	return b.String(), true
}

// convertForwardRouter converts a redirect router that reads a file of each local account, such as .forward. It
// returns false for any other router. Otherwise it adds the outcome to the report, and marks the router's options as
// needing no report lines.
func (c *conversion) convertForwardRouter(d driverConfig, cond migrate.Expression) ([]migrate.Mapping, bool) {
	o, ok := findOption(d.Options, "file")
	checkLocalUser, _ := findOption(d.Options, "check_local_user")
	t, err := parseExpansion(o.Value)
	if _, isExpanded := expandAccountPath(t, migrate.Account{}); !ok || err != nil || !isExpanded || checkLocalUser.Value != "true" {
		return nil, false
	}
	rows, outcome, reason := c.result.ForwardRouters(d.Name, cond, c.qualifyDomain(), func(a migrate.Account) string {
		path, _ := expandAccountPath(t, a)
		return path
	})
	for i := range rows {
		rows[i] = c.withAffixes(d, rows[i])
	}
	c.skippedDrivers[d.configLine] = true
	c.report(configOption{configLine: d.configLine}, outcome, reason)
	return rows, true
}

// requiredFiles converts require_files to a condition, based on the files that exist at import time.
// perAccount is set if the router applies only to local accounts.
func (s scope) requiredFiles(t expansionText, perAccount bool) (migrate.Expression, error) {
	condition := migrate.Always()
	list, _ := splitItems(t)
	var unknown error
	for _, m := range list {
		sample, isExpanded := expandAccountPath(m, migrate.Account{Name: "name", Home: "/home"})
		_, fixed := constantText(m)
		var e migrate.Expression
		switch bare := strings.TrimLeft(sample, "!+ "); {
		case isExpanded && !strings.Contains(bare, "/"):
			continue // this item is the user who must be able to read the files
		case fixed:
			e = s.fileExists(bare)
		case isExpanded && perAccount:
			e = s.accountsWithFile(m)
		default:
			var err error
			sample = m[0].Text
			m[0].Text = strings.TrimLeft(m[0].Text, "!+ ")
			e, err = s.compileExists(m)
			if err != nil {
				unknown = err
				continue
			}
		}
		if strings.HasPrefix(sample, "!") {
			e = migrate.Not(e)
		}
		condition = migrate.And(condition, e)
	}
	if condition.IsNever() { // the unconvertible items cannot change the result
		return condition, nil
	}
	return condition, unknown
}

// accountsWithFile returns a condition that matches the accounts for which file exists at import time.
func (s scope) accountsWithFile(file expansionText) migrate.Expression {
	var names []string
	for _, a := range migrate.Accounts() {
		if path, _ := expandAccountPath(file, a); migrate.FileMayExist(strings.TrimLeft(path, "!+ ")) {
			names = append(names, a.Name)
		}
	}
	sample, _ := expandAccountPath(file, migrate.Account{Name: "NAME", Home: "~"})
	s.fileChecks[strings.TrimLeft(sample, "!+ ")] = len(names) > 0
	return migrate.LocalPartIn(names)
}
