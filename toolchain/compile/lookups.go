package compile

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"maps"
	"reflect"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"go.opentelemetry.io/otel/metric"
	"go.opentelemetry.io/otel/metric/noop"

	"quorumta/config"
	"quorumta/config/strict"
	"quorumta/delivery/route"
	"quorumta/internal/errutil"
	"quorumta/internal/memo"
	"quorumta/internal/textfile"
	"quorumta/policy"
	"quorumta/policy/lookup"
	"quorumta/policy/lookup/sqldb"
	"quorumta/policy/table"
)

// TableCache holds the open lookup tables and file-based sets. Unchanged ones survive a reload with their
// connections and caches. Watch, MayHaveChangedSince and Probe may run concurrently with the one goroutine that opens tables.
type TableCache struct {
	// Budget, if set before Open, limits the SQL and LDAP queries.
	Budget *lookup.Budget

	queries metric.Int64Counter
	// stale and skippedRejects are per-table gauges of a rejected file and of skipped reject entries.
	stale, skippedRejects metric.Int64Gauge
	open                  map[string]cachedTable
	watched               atomic.Pointer[[]namedTable]
	changes               tableChanges
	// active holds the lookups of the running configuration, by name.
	active atomic.Pointer[map[string]*Table]
	// admit and rejected are set by SetValidator.
	admit    func(path string) error
	rejected func(table string) bool
}

type cachedTable struct {
	settings config.Lookup
	// secret is the content of the credentials file in settings.
	secret string
	table  *Table
	// closer is nil if there is nothing to close.
	closer io.Closer
}

// close closes the table, if it needs closing.
func (d *cachedTable) close() {
	if d.closer != nil {
		_ = d.closer.Close()
	}
}

// NewTableCache returns an empty TableCache and registers its metrics.
func NewTableCache(meter metric.Meter) (*TableCache, error) {
	queries, err := meter.Int64Counter("quorumta_lookup_questions",
		metric.WithDescription("SQL and LDAP lookups. The result is kept (cache hit), found, none (not found), error or resting (backing off after failures); by lookup, result"))
	stale, staleErr := meter.Int64Gauge("quorumta_table_stale",
		metric.WithDescription("1 if a table's file has changed but could not be loaded, so the previous version is still in use; by table"))
	skippedRejects, skippedErr := meter.Int64Gauge("quorumta_table_refusals_skipped",
		metric.WithDescription("1 if a table has invalid lines that appear to be reject or exclusion entries; by table"))
	return &TableCache{queries: queries, stale: stale, skippedRejects: skippedRejects, open: map[string]cachedTable{}}, errors.Join(err, staleErr, skippedErr)
}

// SetValidator leaves the decision about changed table files to the node's validation. admit returns an error if a file must
// not be loaded, and rejected reports this for a table such as "nets.trusted". It must precede Open.
func (d *TableCache) SetValidator(admit func(path string) error, rejected func(table string) bool) {
	d.admit = admit
	d.rejected = rejected
}

// isRejected reports whether the file of a table has a rejected edit.
func (d *TableCache) isRejected(name string) bool { return d.rejected != nil && d.rejected(name) }

// ForDryRun returns a TableCache that reuses the unchanged table files of d, which can be large. What they open must be
// discarded.
func (d *TableCache) ForDryRun() *TableCache {
	shared := map[string]cachedTable{}
	for name, x := range d.open {
		if _, isFile := x.table.Local.(*table.File); isFile {
			shared[name] = x
		}
	}
	return &TableCache{queries: noop.Int64Counter{}, open: shared}
}

// Probe checks the server of the named SQL or LDAP lookup. A local table always passes.
func (d *TableCache) Probe(ctx context.Context, name string) error {
	tables := d.active.Load()
	if tables == nil || (*tables)[name] == nil {
		return errutil.ErrDependencyNotConfigured
	}
	t := (*tables)[name]
	remote, ok := t.Table.(remoteTable)
	if !ok {
		return nil
	}
	if err := remote.Probe(ctx); err != nil {
		return err
	}
	if items, ok := t.Items.(*lookup.Table); ok && items != remote.Table {
		return items.Probe(ctx) // it has its own backoff
	}
	return nil
}

// closeDelay is how long a replaced table or backend stays open. It exceeds the duration of any query.
const closeDelay = time.Minute + 5*time.Second

// OpenedTables holds the tables of one configuration until Activate or Discard is called. Only the first of these calls has
// an effect.
type OpenedTables struct {
	// Tables holds the lookups by name.
	Tables map[string]*Table

	nets  map[string]policy.NetSet
	lists map[string]policy.NameSet
	cache *TableCache
	next  map[string]cachedTable
	done  bool
}

// Open opens the tables of f, reusing unchanged ones, and binds them to its expressions. Table errors are
// strict.ConfigErrors.
func (d *TableCache) Open(f *config.File) (*OpenedTables, error) {
	o := &OpenedTables{
		Tables: map[string]*Table{}, nets: map[string]policy.NetSet{}, lists: map[string]policy.NameSet{}, cache: d, next: map[string]cachedTable{},
	}
	if err := o.openAll(f); err != nil {
		o.Discard()
		return nil, err
	}
	if env := f.Env(); env != nil {
		named := map[string]policy.Table{}
		for name, t := range o.Tables {
			named[name] = t.Table
		}
		env.Bind(o.nets, o.lists, named)
	}
	return o, nil
}

// openAll opens every table, and continues after errors so that all are reported together.
func (o *OpenedTables) openAll(f *config.File) error {
	var all strict.ConfigErrors
	openOne := func(key, path string, l config.Lookup, single bool) *Table {
		x, err := o.cache.openTable(f.Memo(), key, l, single)
		switch {
		case err == nil:
			o.next[key] = x
		case l.IsLocal():
			err = tableErrors(f, path, err)
		default:
			err = f.ErrorAt(path, fmt.Sprintf("lookup %s: %v", l.Name, err))
		}
		if errs, ok := errors.AsType[strict.ConfigErrors](err); ok {
			all = append(all, errs...)
		} else if err != nil {
			all = append(all, strict.ConfigError{File: f.Path(), Line: 1, Column: 1, Message: err.Error()})
		}
		return x.table
	}
	for i, l := range f.Lookups {
		o.Tables[l.Name] = openOne("lookups."+l.Name, fmt.Sprintf("lookups[%d]", i), l, false)
	}
	for name, n := range f.Nets {
		if n.File == "" {
			continue
		}
		if t := openOne("nets."+name, "nets."+name, config.Lookup{File: n.File, Form: "nets"}, true); t != nil {
			o.nets[name] = table.NetSet{File: t.Local.(*table.File)}
		}
	}
	for name, n := range f.Lists {
		if n.File == "" {
			continue
		}
		if t := openOne("lists."+name, "lists."+name, config.Lookup{File: n.File}, true); t != nil {
			o.lists[name] = table.NameSet{File: t.Local.(*table.File)}
		}
	}
	if len(all) > 0 {
		return all
	}
	return nil
}

// Fingerprint returns a text that identifies the loaded content of the local tables. It reports false if lookups read files.
func (o *OpenedTables) Fingerprint() (text string, ok bool) {
	var all strings.Builder
	for _, key := range slices.Sorted(maps.Keys(o.next)) {
		if t := o.next[key].table.Local; t != nil {
			text, ok = table.Fingerprint(t)
			if !ok {
				return "", false
			}
			all.WriteString(key + "=" + text + " ")
		}
	}
	return all.String(), true
}

// Activate activates the tables. Replaced ones are closed once their queries must have finished.
func (o *OpenedTables) Activate() {
	if o.done {
		return
	}
	o.done = true
	for name, old := range o.cache.open {
		if old.closer != nil && o.next[name].table != old.table { // the timer retains the table
			time.AfterFunc(closeDelay, old.close)
		}
	}
	o.cache.open = o.next
	o.cache.active.Store(&o.Tables)
	var list []namedTable
	for name, x := range o.next {
		if x.table.Local != nil {
			list = append(list, namedTable{name, x.table.Local})
		}
	}
	o.cache.watched.Store(&list)
}

// Discard closes the newly opened tables when a configuration is not applied.
func (o *OpenedTables) Discard() {
	if o.done {
		return
	}
	o.done = true
	for name, x := range o.next {
		if o.cache.open[name].table != x.table {
			x.close()
		}
	}
}

// openTable returns the cached table for key if its settings and its file or credentials are unchanged, and otherwise
// opens a new one. With singleLine, each line of its file is an entry.
func (d *TableCache) openTable(store *memo.Store, key string, l config.Lookup, singleLine bool) (cachedTable, error) {
	opened := cachedTable{settings: l}
	old, isOpen := d.open[key]
	if l.IsLocal() {
		if isOpen && reflect.DeepEqual(old.settings, l) && (d.isRejected(key) || table.IsUnchanged(old.table.Local)) {
			return old, nil
		}
		t, err := openGuardedTable(store, &l, singleLine, d.admit)
		if err != nil {
			return opened, err
		}
		opened.table = &Table{Table: localTable{t}, Items: redirectTable{t}, Local: t}
		opened.closer, _ = t.(io.Closer)
		return opened, nil
	}
	path := ""
	if l.SQL != nil {
		path = l.SQL.DSNFile
	} else {
		path = l.LDAP.PasswordFile
	}
	if path != "" {
		text, err := textfile.Read(path)
		if err != nil {
			return opened, fmt.Errorf("cannot read the credentials file: %w", err)
		}
		opened.secret = strings.TrimRight(string(text), "\r\n")
	}
	if isOpen && old.secret == opened.secret && reflect.DeepEqual(old.settings, l) {
		return old, nil
	}
	source, err := openRemoteSource(l, opened.secret)
	if err != nil {
		return opened, err
	}
	o := lookup.Options{
		Name: l.Name, Source: source, Timeout: time.Duration(l.Timeout),
		CacheTTL: time.Duration(l.CacheTTL), NegativeTTL: time.Duration(l.NegativeTTL), Queries: d.queries,
	}
	t := lookup.NewTable(d.Budget.Restrict(o))
	opened.table = &Table{Table: remoteTable{t, l.Find}, Items: t}
	opened.closer = t
	if s, ok := source.(*lookup.LDAPSource); ok && slices.ContainsFunc(l.LDAP.Attributes, lookup.HasTypedAddresses) {
		o.Source = s.ForDelivery() // expressions see the values as they are stored
		opened.table.Items = lookup.NewTable(d.Budget.Restrict(o))
	}
	return opened, nil
}

// openRemoteSource opens the SQL or LDAP source of l. secret is the content of its credentials file.
func openRemoteSource(l config.Lookup, secret string) (lookup.Source, error) {
	if s := l.SQL; s != nil {
		dsn := s.DSN
		if s.DSNFile != "" {
			dsn = secret
		}
		return sqldb.Open(sqldb.Options{Driver: s.Driver, DSN: dsn, Query: s.Query, Args: s.Args, Connections: strict.WithDefaults(l).Connections})
	}
	s := l.LDAP
	o := lookup.LDAPOptions{
		Servers: s.Servers, StartTLS: s.StartTLS, TLS: &tls.Config{MinVersion: tls.VersionTLS12}, CA: s.CA,
		BindDN: s.BindDN, Password: secret, Base: s.Base, Scope: s.Scope, Filter: s.Filter, Attributes: s.Attributes, FailOnReferral: !s.IgnoreReferrals,
		Connections: strict.WithDefaults(l).Connections,
	}
	return lookup.OpenLDAP(o)
}

// redirectLookups returns the named tables in the form that a redirect router uses.
func redirectLookups(names []string, tables map[string]*Table) []route.Lookup {
	var list []route.Lookup
	for _, name := range names {
		list = append(list, route.Lookup{Name: name, Table: tables[name].Items})
	}
	return list
}
