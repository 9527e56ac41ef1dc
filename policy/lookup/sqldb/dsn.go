package sqldb

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"regexp"
	"slices"
	"strings"
	"unicode"

	"github.com/go-sql-driver/mysql"
	"github.com/jackc/pgx/v5/pgconn"
)

// CheckDSN validates a DSN without connecting. For SQLite, the file must exist. The error never contains a
// password.
func CheckDSN(driver, dsn string) error {
	switch driver {
	case "postgres":
		if _, err := pgconn.ParseConfig(dsn); err != nil {
			return fmt.Errorf("invalid connection string (expected postgres://user:password@host/database): %w", redactDSN(dsn, err))
		}
	case "mysql":
		if _, err := mysql.ParseDSN(dsn); err != nil {
			return fmt.Errorf("invalid connection string (expected user:password@tcp(host:3306)/database): %w", redactDSN(dsn, err))
		}
	case "sqlite":
		path, options, _ := strings.Cut(strings.TrimPrefix(dsn, "file:"), "?")
		if path == "" || strings.HasPrefix(path, ":memory:") || strings.Contains(options, "mode=memory") {
			return nil
		}
		if _, err := os.Stat(path); err != nil {
			return fmt.Errorf("cannot find the database file: %w", err)
		}
	}
	return nil
}

// dsnKeys matches the parameter names and the URL scheme in a DSN.
var dsnKeys = regexp.MustCompile(`[A-Za-z_]+(=|://)`)

// redactDSN returns a driver's parse error without any part of the DSN. Drivers quote their input, which could
// be a private key or any other file if dsn_file is wrong.
func redactDSN(dsn string, err error) error {
	if file, ok := errors.AsType[*fs.PathError](err); ok {
		return file
	}
	reason := err.Error()
	if _, cause, ok := strings.CutLast(reason, "`: "); ok { // pgconn starts with the whole DSN
		reason = cause
	}
	// Use a generic message if the driver's still contains any word of three or more characters from the DSN's values.
	values := strings.FieldsFunc(dsnKeys.ReplaceAllString(dsn, " "), func(r rune) bool { return !unicode.IsLetter(r) && !unicode.IsDigit(r) })
	if slices.ContainsFunc(values, func(word string) bool { return len(word) > 2 && strings.Contains(reason, word) }) {
		return errors.New("the database driver cannot parse the connection string")
	}
	return errors.New(reason)
}
