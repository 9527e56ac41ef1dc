package exim

import (
	"errors"
	"strings"

	"quorumta/internal/config/migrate"
	"quorumta/internal/config/migrate/exim/expansion"
	"quorumta/internal/config/migrate/exim/settings"
)

// pathOf is a path as it is for an account; false if it depends on more than the account.
func pathOf(t expansion.Text, a migrate.Account) (string, bool) {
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

// forwards are the routers for one that reads a file of each account; false for others.
func (c *conversion) forwards(d settings.Driver, when migrate.Expression) ([]migrate.Row, bool) {
	o, ok := settings.Get(d.Options, "file")
	local, _ := settings.Get(d.Options, "check_local_user")
	t, err := expansion.Parse(o.Value)
	if _, known := pathOf(t, migrate.Account{}); !ok || err != nil || !known || local.Value != "true" {
		return nil, false
	}
	rows, fate, why := c.result.Forwards(d.Name, when, c.domain(), func(a migrate.Account) string {
		path, _ := pathOf(t, a)
		return path
	})
	for i := range rows {
		rows[i] = c.affixed(d, rows[i])
	}
	c.lost[d.Line] = true
	c.note(settings.Option{Line: d.Line}, fate, why)
	return rows, true
}

// files holds where all files are there that require_files names; ofAccounts: the router is for
// accounts of the machine alone.
func (s scope) files(t expansion.Text, ofAccounts bool) (migrate.Expression, error) {
	is := migrate.Always()
	list, _ := members(t)
	var unknown error
	for _, m := range list {
		sample, known := pathOf(m, migrate.Account{Name: "name", Home: "/home"})
		_, fixed := constant(m)
		var e migrate.Expression
		switch bare := strings.TrimLeft(sample, "!+ "); {
		case known && !strings.HasPrefix(bare, "/"):
			continue // an account that has to read them
		case fixed:
			e = s.exists(bare)
		case known && ofAccounts:
			e = s.having(m)
		default:
			unknown = errors.New("a file name that depends on the message cannot be converted")
			continue
		}
		if strings.HasPrefix(sample, "!") {
			e = migrate.Not(e)
		}
		is = migrate.And(is, e)
	}
	if is.IsNever() { // whatever the others are
		return is, nil
	}
	return is, unknown
}

// having holds for the accounts that have a file now.
func (s scope) having(file expansion.Text) migrate.Expression {
	var names []string
	for _, a := range migrate.Accounts() {
		if path, _ := pathOf(file, a); migrate.There(strings.TrimLeft(path, "!+ ")) {
			names = append(names, a.Name)
		}
	}
	sample, _ := pathOf(file, migrate.Account{Name: "NAME", Home: "~"})
	s.there[strings.TrimLeft(sample, "!+ ")] = len(names) > 0
	return migrate.Among(names)
}
