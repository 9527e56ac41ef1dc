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
)

// connector makes the connections of a driver.
func connector(name, dsn string) (driver.Connector, error) {
	switch name {
	case "postgres":
		if _, err := pgx.ParseConfig(dsn); err != nil {
			return nil, withoutDSN(dsn, err)
		}
		return &postgres{dsn: dsn}, nil
	case "mysql":
		settings, err := mysql.ParseDSN(dsn)
		if err != nil {
			return nil, withoutDSN(dsn, err)
		}
		settings.Logger = &mysql.NopLogger{} // what it tells is in the errors too
		return mysql.NewConnector(settings)
	case "sqlite":
		return &file{dsn: dsn, path: path(dsn)}, nil
	}
	return nil, fmt.Errorf("unknown driver %q", name)
}

// postgres connects to PostgreSQL. The DSN is read for each connection, with the
// files that it names: certificates and passwords are renewed meanwhile.
type postgres struct{ dsn string }

// Driver implements driver.Connector.
func (p *postgres) Driver() driver.Driver { return stdlib.GetDefaultDriver() }

// Connect implements driver.Connector. Of several hosts each gets its part of the
// time, unless the DSN says how much: a silent one does not use up all of it.
func (p *postgres) Connect(ctx context.Context) (driver.Conn, error) {
	config, err := pgx.ParseConfig(p.dsn)
	if err != nil {
		return nil, withoutDSN(p.dsn, err)
	}
	hosts := map[string]bool{fmt.Sprint(config.Host, " ", config.Port): true}
	for _, f := range config.Fallbacks {
		hosts[fmt.Sprint(f.Host, " ", f.Port)] = true
	}
	if deadline, ok := ctx.Deadline(); ok && config.ConnectTimeout == 0 && len(hosts) > 1 {
		// One part is for the question itself.
		config.ConnectTimeout = max(time.Until(deadline)/time.Duration(len(hosts)+1), time.Millisecond)
	}
	return stdlib.GetConnector(*config).Connect(ctx)
}

// file opens an SQLite file.
type file struct{ dsn, path string }

// path is the file that a DSN names; "" for a database in memory.
func path(dsn string) string {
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
func (f *file) Driver() driver.Driver { return &sqlite.Driver{} }

// lockTime is how long a question waits for who writes; the question's own end
// comes first.
const lockTime = "60000" // ms

// Connect implements driver.Connector. A file that is not there is an error: the
// library would make an empty one.
func (f *file) Connect(ctx context.Context) (driver.Conn, error) {
	var info os.FileInfo
	if f.path != "" {
		var err error
		if info, err = os.Stat(f.path); err != nil {
			return nil, err
		}
	}
	c, err := f.Driver().Open(f.dsn)
	if err != nil {
		return nil, err
	}
	asked, ok := c.(asked)
	pooled, too := c.(pooled)
	if !ok || !too {
		return nil, fmt.Errorf("unexpected driver connection type %T", c)
	}
	if !strings.Contains(f.dsn, "busy_timeout") {
		if _, err := asked.ExecContext(ctx, "PRAGMA busy_timeout = "+lockTime, nil); err != nil {
			_ = c.Close()
			return nil, err
		}
	}
	return &opened{asked, pooled, f.path, info}, nil
}

// What the library's connections can do: asked is for questions, and pooled for
// package sql, which keeps them.
type (
	asked interface {
		driver.Conn
		driver.ExecerContext
		driver.QueryerContext
	}
	pooled interface {
		driver.ConnPrepareContext
		driver.SessionResetter
		driver.Validator
	}
)

// opened is a connection to a file. It ends when another file has taken the
// place of that one, as programs do that make a database anew.
type opened struct {
	asked
	pooled
	path string
	info os.FileInfo
}

// ResetSession implements driver.SessionResetter: it comes before each question.
func (o *opened) ResetSession(ctx context.Context) error {
	if o.path != "" {
		if info, err := os.Stat(o.path); err != nil || !os.SameFile(info, o.info) {
			return driver.ErrBadConn
		}
	}
	return o.pooled.ResetSession(ctx)
}
