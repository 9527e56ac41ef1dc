package exim

import (
	"strings"

	"quorumta/internal/migrate"
	"quorumta/internal/migrate/exim/expansion"
	"quorumta/internal/migrate/exim/settings"
)

// expandAccountPath expands the path t for account a. It returns false if t depends on anything other than the
// account's name and home directory.
func expandAccountPath(t expansion.Text, a migrate.Account) (string, bool) {
	var b strings.Builder
	for _, n := range t {
		switch {
		case n.Kind == expansion.Literal:
			b.WriteString(n.Text)
		case n.Kind == expansion.Variable && n.Name == "home":
			b.WriteString(a.Home)
		case n.Kind == expansion.Variable && (n.Name == "local_part" || n.Name == "local_part_data"):
			b.WriteString(a.Name)
		default:
			return "", false
		}
	}
	return b.String(), true
}

// convertForwardRouter converts a redirect router that reads a file of each local account, such as .forward.
// It returns false for any other router.
func (c *conversion) convertForwardRouter(d settings.Driver, cond migrate.Expression) ([]migrate.Mapping, bool) {
	o, ok := settings.Get(d.Options, "file")
	local, _ := settings.Get(d.Options, "check_local_user")
	t, err := expansion.Parse(o.Value)
	if _, known := expandAccountPath(t, migrate.Account{}); !ok || err != nil || !known || local.Value != "true" {
		return nil, false
	}
	rows, outcome, reason := c.result.Forwards(d.Name, cond, c.qualifyDomain(), func(a migrate.Account) string {
		path, _ := expandAccountPath(t, a)
		return path
	})
	for i := range rows {
		rows[i] = c.withAffixes(d, rows[i])
	}
	c.skippedDrivers[d.Line] = true
	c.note(settings.Option{Line: d.Line}, outcome, reason)
	return rows, true
}

// requiredFiles converts require_files to a condition, based on the files that exist at import time.
// ofAccounts is set if the router applies only to local accounts.
func (s scope) requiredFiles(t expansion.Text, ofAccounts bool) (migrate.Expression, error) {
	is := migrate.Always()
	list, _ := splitItems(t)
	var unknown error
	for _, m := range list {
		sample, known := expandAccountPath(m, migrate.Account{Name: "name", Home: "/home"})
		_, fixed := constant(m)
		var e migrate.Expression
		switch bare := strings.TrimLeft(sample, "!+ "); {
		case known && !strings.Contains(bare, "/"):
			continue // this item is the user who must be able to read the files
		case fixed:
			e = s.fileExists(bare)
		case known && ofAccounts:
			e = s.accountsWithFile(m)
		default:
			var err error
			sample, m[0].Text = m[0].Text, strings.TrimLeft(m[0].Text, "!+ ")
			if e, err = s.compileExists(m); err != nil {
				unknown = err
				continue
			}
		}
		if strings.HasPrefix(sample, "!") {
			e = migrate.Not(e)
		}
		is = migrate.And(is, e)
	}
	if is.IsNever() { // the unconvertible items cannot change the result
		return is, nil
	}
	return is, unknown
}

// accountsWithFile returns a condition that matches the accounts for which file exists at import time.
func (s scope) accountsWithFile(file expansion.Text) migrate.Expression {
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
