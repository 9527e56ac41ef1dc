package compile

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"

	"quorumta/config"
	"quorumta/config/strict"
	"quorumta/delivery/route"
	"quorumta/internal/memo"
	"quorumta/internal/timeutil"
	"quorumta/mail"
	"quorumta/policy"
	"quorumta/policy/lookup"
	"quorumta/policy/table"
	"quorumta/policy/taint"
)

// Table is an open lookup. Expressions use it as a policy.Table, and redirects through Items.
type Table struct {
	policy.Table
	Items interface {
		Find(ctx context.Context, keys ...string) (values []string, key string, err error)
	}
	// Local is the underlying local table (file, directory or pairs). It is nil for SQL and LDAP.
	Local table.Table
}

// remoteTable adapts an SQL or LDAP lookup to policy.Table. forms lists the key variants that Find tries; nil
// means only the key.
type remoteTable struct {
	*lookup.Table
	forms []string
}

var _ policy.SkippingTable = (*remoteTable)(nil)

// Find implements policy.Table.
func (t remoteTable) Find(ctx context.Context, key string) (text string, found bool, err error) {
	if t.forms == nil {
		return t.Get(ctx, key)
	}
	values, _, err := t.Table.Find(ctx, slices.Collect(table.FallbackKeys(key, t.forms))...)
	return strings.Join(values, ", "), len(values) > 0, err
}

// Get implements policy.Table.
func (t remoteTable) Get(ctx context.Context, key string) (text string, found bool, err error) {
	if key != "<>" {
		key = mail.Fold(key)
	}
	values, _, err := t.Table.Find(ctx, key)
	return strings.Join(values, ", "), len(values) > 0, err
}

// LookupExcept implements policy.SkippingTable. It returns the first value that skip does not reject. With fallbacks,
// it also tries the table's other forms of the key.
func (t remoteTable) LookupExcept(ctx context.Context, key string, fallbacks bool, skip func(string) bool) (string, bool, error) {
	if !fallbacks || t.forms == nil {
		text, found, err := t.Get(ctx, key)
		if found && skip(text) {
			return "", false, nil
		}
		return text, found, err
	}
	for candidate := range table.FallbackKeys(key, t.forms) {
		values, _, err := t.Table.Find(ctx, candidate)
		if err != nil {
			return "", false, err
		}
		if text := strings.Join(values, ", "); len(values) > 0 && !skip(text) {
			return text, true, nil
		}
	}
	return "", false, nil
}

// MayBlock implements policy.Table.
func (remoteTable) MayBlock() bool { return true }

// localTable adapts a local table to policy.Table.
type localTable struct{ table.Table }

var _ policy.SkippingTable = (*localTable)(nil)

// Find implements policy.Table.
func (t localTable) Find(_ context.Context, key string) (string, bool, error) {
	a, found, err := t.Lookup(table.Query{Key: key, Fallbacks: true, Mark: taint.Mark})
	return a.Text, found, err
}

// Get implements policy.Table.
func (t localTable) Get(_ context.Context, key string) (string, bool, error) {
	a, found, err := t.Lookup(table.Query{Key: key, Mark: taint.Mark})
	return a.Text, found, err
}

// LookupExcept implements policy.SkippingTable.
func (t localTable) LookupExcept(_ context.Context, key string, fallbacks bool, skip func(string) bool) (string, bool, error) {
	a, found, err := t.Lookup(table.Query{Key: key, Fallbacks: fallbacks, Mark: taint.Mark, Skip: skip})
	return a.Text, found, err
}

// redirectTable adapts a local table in virtual(5) or virtusertable format for redirects.
type redirectTable struct{ table.Table }

// Find returns the value of the first key that has one. It also tries each address without its +detail.
func (t redirectTable) Find(_ context.Context, keys ...string) (values []string, key string, err error) {
	for _, key := range keys {
		tried := []string{key}
		if at := strings.LastIndexByte(key, '@'); at > 0 {
			if plus := strings.IndexByte(key[:at], '+'); plus > 0 {
				tried = append(tried, key[:plus]+key[at:])
			}
		}
		for _, candidate := range tried {
			a, found, err := t.Lookup(table.Query{Key: candidate, Mark: taint.Mark})
			if err != nil {
				return nil, candidate, err
			}
			if found && a.Text != "" {
				return []string{toAliasSyntax(a.Text)}, candidate, nil
			}
		}
	}
	return nil, "", nil
}

// toAliasSyntax converts a virtusertable value to aliases(5) syntax. "%1@corp.example" keeps the local part,
// and "error:5.1.1:550 text" rejects.
func toAliasSyntax(text string) string {
	if domain, ok := strings.CutPrefix(text, "%1@"); ok && !strings.ContainsAny(domain, "%, \t") {
		return "@" + domain
	}
	if len(text) < 6 || !strings.EqualFold(text[:6], "error:") {
		return text
	}
	reply := route.ParseErrorReply(text[6:], "5.1.1")
	directive := ":fail:"
	if reply.Code < 500 {
		directive = ":defer:"
	}
	return fmt.Sprintf("%s %d %s %s", directive, reply.Code, reply.Enhanced, reply.Text)
}

// openLocalTable opens a table in a file, a directory or inline pairs. With single, each line of the file is
// an entry.
func openLocalTable(store *memo.Store, l *config.Lookup, single bool) (table.Table, error) {
	return openGuardedTable(store, l, single, nil)
}

// openGuardedTable is like openLocalTable, with a value for table.Options.Admit.
func openGuardedTable(store *memo.Store, l *config.Lookup, singleLine bool, admit func(path string) error) (table.Table, error) {
	o := table.Options{
		Form: table.FormNamed(l.Form), Tag: l.Tag, Subdomains: l.Subdomains, FallbackForms: l.Find, SingleLine: singleLine, Admit: admit, Memo: store,
	}
	switch {
	case l.Dir != "":
		return table.OpenDir(l.Dir)
	case l.IsPerDomain():
		return table.OpenDomains(l.File, o)
	case l.Optional:
		return table.OpenLazy(l.File, o)
	case l.File != "":
		return table.Open(l.File, o)
	}
	return table.ParsePairs(*l.Pairs, o)
}

// tableErrors converts a table error to strict.ConfigErrors, located in the table's files or else at path in the
// configuration.
func tableErrors(f *config.File, path string, err error) error {
	var all strict.ConfigErrors
	for _, x := range table.ErrorsOf(err) {
		if x.File != "" {
			all = append(all, strict.ConfigError{File: x.File, Line: max(x.Line, 1), Column: 1, Message: x.Message})
			continue
		}
		placed, ok := errors.AsType[strict.ConfigErrors](f.ErrorAt(path, x.Message))
		if !ok {
			return err
		}
		all = append(all, placed...)
	}
	return all
}

// lineSkipper is a table that skips invalid lines.
type lineSkipper interface{ Skipped() table.LineErrors }

var (
	_ lineSkipper = (*table.File)(nil)
	_ lineSkipper = (*table.Lazy)(nil)
	_ lineSkipper = (*table.Domains)(nil)
)

// pollInterval is how often Watch checks the table files.
const pollInterval = 500 * time.Millisecond

// namedTable is a table with the name used in logs and metrics.
type namedTable struct {
	name  string
	table table.Table
}

// Watch reloads changed table files until ctx ends. A file that fails validation is logged, and the old table
// stays until it is fixed or a reload forces it.
func (d *TableCache) Watch(ctx context.Context, log *slog.Logger) error {
	seen := map[string]*tableStatus{}
	for timeutil.Sleep(ctx, timeutil.UntilAlignedTick(pollInterval)) {
		if list := d.watched.Load(); list != nil {
			for _, w := range *list {
				if seen[w.name] == nil {
					seen[w.name] = &tableStatus{}
				}
				d.pollTable(ctx, w, seen[w.name], log)
			}
			d.forgetRemoved(ctx, seen, *list)
		}
	}
	return nil
}

// forgetRemoved ends the alerts about the tables that the configuration no longer has.
func (d *TableCache) forgetRemoved(ctx context.Context, seen map[string]*tableStatus, watched []namedTable) {
	for name, last := range seen {
		if slices.ContainsFunc(watched, func(w namedTable) bool { return w.name == name }) {
			continue
		}
		delete(seen, name)
		label := metric.WithAttributes(attribute.String("table", name))
		if last.stale {
			d.changes.rejected.Delete(name)
			d.stale.Record(ctx, 0, label)
		}
		if len(last.skipped) > 0 {
			d.skippedRejects.Record(ctx, 0, label)
		}
	}
}

// tableStatus is the last reported status of a table.
type tableStatus struct {
	// stale is set while its changed file is rejected.
	stale   bool
	skipped table.LineErrors
}

// pollTable reloads one table if its file has changed, and logs and records changes in its status.
func (d *TableCache) pollTable(ctx context.Context, w namedTable, last *tableStatus, log *slog.Logger) {
	name := metric.WithAttributes(attribute.String("table", w.name))
	defer d.reportSkippedLines(ctx, w, last, log)
	if !last.stale && !w.table.IsCurrent() {
		d.changes.markChanged(time.Now())
		defer func() { d.changes.markChanged(time.Now()) }() // loading takes time
	}
	if err := w.table.Poll(); err != nil {
		log.ErrorContext(ctx, "changed table file failed validation; using the previous version until the file is fixed", "table", w.name, "error", err)
		last.stale = true
		d.changes.rejected.Store(w.name, true)
		d.stale.Record(ctx, 1, name)
	} else if d.isRejected(w.name) { // the table may read the last good copy of its file
		last.stale = true
		d.stale.Record(ctx, 1, name)
	} else if last.stale && w.table.IsCurrent() {
		log.InfoContext(ctx, "table reloaded and up to date again", "table", w.name)
		last.stale = false
		d.changes.rejected.Delete(w.name)
		d.stale.Record(ctx, 0, name)
	}
}

// reportSkippedLines logs a table's invalid lines whenever they change. Invalid reject or exclusion entries
// raise an alert, since mail that they should block gets through.
func (d *TableCache) reportSkippedLines(ctx context.Context, w namedTable, last *tableStatus, log *slog.Logger) {
	s, ok := w.table.(lineSkipper)
	if !ok {
		return
	}
	skipped := s.Skipped()
	if slices.Equal(skipped, last.skipped) {
		return
	}
	skipsRejects := slices.ContainsFunc(skipped, func(f table.LineError) bool { return f.Rejects })
	last.skipped = skipped
	switch {
	case len(skipped) == 0:
		log.InfoContext(ctx, "table has no more invalid lines", "table", w.name)
	case skipsRejects:
		log.ErrorContext(ctx, "skipped invalid table lines that appear to be reject or exclusion entries; mail they should block may be accepted", "table", w.name, "error", skipped)
	default:
		log.WarnContext(ctx, "skipped invalid table lines; the remaining entries are in use", "table", w.name, "error", skipped)
	}
	value := int64(0)
	if skipsRejects {
		value = 1
	}
	d.skippedRejects.Record(ctx, value, metric.WithAttributes(attribute.String("table", w.name)))
}
