package sqldb

import (
	"context"
	"database/sql/driver"
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/go-sql-driver/mysql"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/stdlib"
	"modernc.org/sqlite"

	"quorumta/internal/tlsutil"
)

// newConnector returns the connector for the named driver.
func newConnector(name, dsn string) (driver.Connector, error) {
	switch name {
	case "postgres":
		if _, err := pgx.ParseConfig(dsn); err != nil {
			return nil, redactDSN(dsn, err)
		}
		return &postgresConnector{dsn: dsn}, nil
	case "mysql":
		settings, err := mysql.ParseDSN(dsn)
		if err != nil {
			return nil, redactDSN(dsn, err)
		}
		settings.Logger = &mysql.NopLogger{} // the errors contain the same information
		return mysql.NewConnector(settings)
	case "sqlite":
		return &sqliteConnector{dsn: dsn, path: sqlitePath(dsn)}, nil
	}
	return nil, fmt.Errorf("unknown database driver %q", name)
}

// fipsConnector returns an error instead of panicking if a server requests a hash that FIPS mode does not allow.
type fipsConnector struct{ driver.Connector }

// Connect implements driver.Connector.
func (c fipsConnector) Connect(ctx context.Context) (_ driver.Conn, err error) {
	defer tlsutil.RecoverFIPSPanic(&err, "the database's authentication method")
	return c.Connector.Connect(ctx)
}

// postgresConnector connects to PostgreSQL. It parses the DSN for each connection, so that renewed certificate and
// password files take effect.
type postgresConnector struct{ dsn string }

// Driver implements driver.Connector.
func (p *postgresConnector) Driver() driver.Driver { return stdlib.GetDefaultDriver() }

// Connect implements driver.Connector. Unless the DSN sets a timeout, each host gets a share of the remaining
// time, so that an unresponsive one cannot use it all.
func (p *postgresConnector) Connect(ctx context.Context) (driver.Conn, error) {
	config, err := pgx.ParseConfig(p.dsn)
	if err != nil {
		return nil, redactDSN(p.dsn, err)
	}
	hosts := map[string]bool{fmt.Sprint(config.Host, " ", config.Port): true}
	for _, f := range config.Fallbacks {
		hosts[fmt.Sprint(f.Host, " ", f.Port)] = true
	}
	if deadline, ok := ctx.Deadline(); ok && config.ConnectTimeout == 0 && len(hosts) > 1 {
		// Reserve one share for the query itself.
		config.ConnectTimeout = max(time.Until(deadline)/time.Duration(len(hosts)+1), time.Millisecond)
	}
	return stdlib.GetConnector(*config).Connect(ctx)
}

// sqliteConnector opens an SQLite file.
type sqliteConnector struct{ dsn, path string }

// sqlitePath returns the file path in a DSN, or "" for an in-memory database.
func sqlitePath(dsn string) string {
	name, query, _ := strings.Cut(strings.TrimPrefix(dsn, "file:"), "?")
	if name == "" || strings.HasPrefix(name, ":memory:") || strings.Contains(query, "mode=memory") {
		return ""
	}
	if rest, ok := strings.CutPrefix(name, "//"); ok && strings.HasPrefix(dsn, "file:") {
		_, rest, _ = strings.Cut(rest, "/") // file://localhost/path
		name = "/" + rest
	}
	return name
}

// Driver implements driver.Connector.
func (f *sqliteConnector) Driver() driver.Driver { return &sqlite.Driver{} }

// busyTimeoutMillis is how long a query waits for a writer. The query's own deadline comes first.
const busyTimeoutMillis = "60000" // ms

// Connect implements driver.Connector. A missing file is an error, because the library would create an empty
// database.
func (f *sqliteConnector) Connect(ctx context.Context) (driver.Conn, error) {
	var info os.FileInfo
	if f.path != "" {
		var err error
		info, err = os.Stat(f.path)
		if err != nil {
			return nil, err
		}
	}
	c, err := f.Driver().Open(f.dsn)
	if err != nil {
		return nil, err
	}
	querier, ok := c.(queryConn)
	pooled, isPooled := c.(pooledConn)
	if !ok || !isPooled {
		return nil, fmt.Errorf("internal error: the database driver returned a connection of unexpected type %T", c)
	}
	if !strings.Contains(f.dsn, "busy_timeout") {
		if _, err := querier.ExecContext(ctx, "PRAGMA busy_timeout = "+busyTimeoutMillis, nil); err != nil {
			_ = c.Close()
			return nil, err
		}
	}
	return &sqliteConn{querier, pooled, f.path, info}, nil
}

// The methods of the library's connections: queryConn for queries, and pooledConn for the pool of package sql.
type (
	queryConn interface {
		driver.Conn
		driver.ExecerContext
		driver.QueryerContext
	}
	pooledConn interface {
		driver.ConnPrepareContext
		driver.SessionResetter
		driver.Validator
	}
)

// sqliteConn is a connection to an SQLite file. It becomes invalid when the file is replaced, as happens when
// a program rebuilds the database.
type sqliteConn struct {
	queryConn
	pooledConn
	path string
	info os.FileInfo
}

// ResetSession implements driver.SessionResetter. It runs before a connection is reused, and rejects it if the
// file was replaced.
func (c *sqliteConn) ResetSession(ctx context.Context) error {
	if c.path != "" {
		if info, err := os.Stat(c.path); err != nil || !os.SameFile(info, c.info) {
			return driver.ErrBadConn
		}
	}
	return c.pooledConn.ResetSession(ctx)
}
