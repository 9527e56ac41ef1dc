// Package sqldb runs lookup queries against PostgreSQL, MySQL, MariaDB and SQLite. A Source is safe for
// concurrent use.
package sqldb

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/go-sql-driver/mysql"
	"github.com/jackc/pgx/v5/pgconn"
	"modernc.org/sqlite"

	"quorumta/policy/lookup"
)

const (
	// maxRows limits the size of a result.
	maxRows = 100_000
	// connMaxIdleTime and connMaxLifetime limit a connection's idle time and lifetime, so that one to a server that has lost
	// its role is not kept forever.
	connMaxIdleTime = time.Minute
	connMaxLifetime = 10 * time.Minute
)

// Options configures a Source.
type Options struct {
	// Driver is postgres, mysql or sqlite, and DSN is the connection string for its library.
	Driver, DSN string
	// Query has one parameter for each of Args, which are key, local or domain. The default is the key alone.
	// The first column is the result.
	Query string
	Args  []string
	// Connections limits the concurrent connections. 0 means 4.
	Connections int
}

// Source is a query to a database; it implements lookup.Source.
type Source struct {
	db    *sql.DB
	query string
	args  []string
	// connections is the size of the idle pool.
	connections int
}

// Open returns a Source, which connects on first use. It fails if the driver or the DSN is invalid.
func Open(o Options) (*Source, error) {
	connector, err := newConnector(o.Driver, o.DSN)
	if err != nil {
		return nil, fmt.Errorf("cannot open the database: %w", err)
	}
	db := sql.OpenDB(fipsConnector{connector})
	if o.Connections == 0 {
		o.Connections = 4
	}
	db.SetMaxOpenConns(o.Connections)
	db.SetMaxIdleConns(o.Connections)
	db.SetConnMaxIdleTime(connMaxIdleTime)
	db.SetConnMaxLifetime(connMaxLifetime)
	s := &Source{db: db, query: o.Query, args: o.Args, connections: o.Connections}
	if len(s.args) == 0 {
		s.args = []string{"key"}
	}
	return s, nil
}

// Close implements lookup.Source.
func (s *Source) Close() error { return s.db.Close() }

// Lookup implements lookup.Source. The key is passed as a query parameter, never as part of the SQL text.
func (s *Source) Lookup(ctx context.Context, key string) ([]string, error) {
	args := make([]any, len(s.args))
	for i, name := range s.args {
		part, ok := lookup.KeyPart(key, name)
		if !ok {
			return nil, nil
		}
		args[i] = part
	}
	a := s.hedgedQuery(ctx, args)
	if isDatabaseResponse(a.err) {
		a.err = lookup.MarkQueryError(a.err)
	}
	return a.values, a.err
}

// queryResult is the outcome of one attempt.
type queryResult struct {
	values []string
	err    error
}

// hedgedQuery runs the query, and runs it again on a new connection if half the time passes without a
// response. An old connection may have died silently, through a firewall or a power failure.
func (s *Source) hedgedQuery(ctx context.Context, args []any) queryResult {
	deadline, ok := ctx.Deadline()
	if !ok {
		values, err := s.runQuery(ctx, args)
		return queryResult{values, err}
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel() // abort the slower attempt
	results := make(chan queryResult, 2)
	query := func() {
		values, err := s.runQuery(ctx, args)
		results <- queryResult{values, err}
	}
	go query()
	hedge := time.NewTimer(time.Until(deadline) / 2)
	defer hedge.Stop()
	select {
	case a := <-results:
		return a
	case <-hedge.C:
	}
	s.db.SetMaxIdleConns(-1) // closes the idle connections
	s.db.SetMaxIdleConns(s.connections)
	go query()
	a := <-results
	if a.err != nil && !isDatabaseResponse(a.err) && !lookup.IsQueryError(a.err) {
		a = <-results
	}
	return a
}

// runQuery runs the query and returns the non-empty values of its first column.
func (s *Source) runQuery(ctx context.Context, args []any) ([]string, error) {
	rows, err := s.db.QueryContext(ctx, s.query, args...)
	if err != nil {
		return nil, err
	}
	defer func() { _ = rows.Close() }()
	columns, err := rows.Columns()
	if err != nil {
		return nil, err
	}
	var values []string
	for rows.Next() {
		var value sql.NullString
		scanTargets := make([]any, len(columns))
		for i := range scanTargets {
			scanTargets[i] = new(any)
		}
		scanTargets[0] = &value
		if err := rows.Scan(scanTargets...); err != nil {
			return nil, err
		}
		if len(values) == maxRows {
			return nil, lookup.MarkQueryError(fmt.Errorf("the SQL query returned more than %d rows", maxRows))
		}
		if value.Valid && value.String != "" {
			values = append(values, value.String)
		}
	}
	return values, rows.Err()
}

// isDatabaseResponse reports whether err is the response of a working database, such as a syntax error. Refusing a
// connection does not count.
func isDatabaseResponse(err error) bool {
	var postgresErr *pgconn.PgError
	var mysqlErr *mysql.MySQLError
	var sqliteErr *sqlite.Error
	switch {
	case errors.As(err, &postgresErr): // SQLSTATE classes: data exception, and syntax error or access violation
		return strings.HasPrefix(postgresErr.Code, "22") || strings.HasPrefix(postgresErr.Code, "42")
	case errors.As(err, &mysqlErr):
		return strings.HasPrefix(string(mysqlErr.SQLState[:]), "22") || strings.HasPrefix(string(mysqlErr.SQLState[:]), "42")
	case errors.As(err, &sqliteErr):
		return sqliteErr.Code()&0xff == 1 // SQLITE_ERROR
	}
	return false
}
