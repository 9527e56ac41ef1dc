package sqldb

import (
	"context"
	"database/sql"
	"encoding/pem"
	"fmt"
	"io"
	"net"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

// accept serves connections until the test ends, and returns the port.
func accept(t *testing.T, serve func(net.Conn)) (port int) {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	var serving sync.WaitGroup
	ctx, cancel := context.WithCancel(context.Background())
	serving.Go(func() {
		for {
			c, err := l.Accept()
			if err != nil {
				return
			}
			context.AfterFunc(ctx, func() { _ = c.Close() })
			serving.Go(func() { serve(c) })
		}
	})
	t.Cleanup(func() { _ = l.Close(); cancel(); serving.Wait() })
	return l.Addr().(*net.TCPAddr).Port
}

func lookUp(t *testing.T, s *Source, key string, limit time.Duration) ([]string, error) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), limit)
	defer cancel()
	return s.Lookup(ctx, key)
}

func source(t *testing.T, o Options) *Source {
	t.Helper()
	s, err := Open(o)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = s.Close() })
	return s
}

const byAddress = "SELECT goto FROM alias WHERE address = "

// nextHost checks that a working host is reached within the deadline after two silent ones.
func nextHost(t *testing.T, sockets string) {
	quiet := func(c net.Conn) { _, _ = io.Copy(io.Discard, c) }
	for _, mode := range []string{"disable", "prefer"} {
		dsn := fmt.Sprintf("host=127.0.0.1,127.0.0.1,%s port=%d,%d,5432 user=asker dbname=postgres sslmode=%s",
			sockets, accept(t, quiet), accept(t, quiet), mode)
		s := source(t, Options{Driver: "postgres", DSN: dsn, Query: byAddress + "$1"})
		if got, err := lookUp(t, s, "o'neil@corp.example", 5*time.Second); err != nil || !slices.Equal(got, []string{"o@corp.example"}) {
			t.Errorf("sslmode=%s: Lookup() = %q, %v; want o@corp.example", mode, got, err)
		}
	}
}

// forgotten checks that a connection that a firewall has dropped is detected within one query.
func forgotten(t *testing.T, socket string) {
	var forget atomic.Int64 // connections up to this number are dropped
	var count atomic.Int64
	port := accept(t, func(c net.Conn) {
		number := count.Add(1)
		up, err := net.Dial("unix", socket)
		if err != nil {
			return
		}
		defer func() { _ = up.Close() }()
		go func() { _, _ = io.Copy(c, up) }()
		buffer := make([]byte, 4096)
		for {
			n, err := c.Read(buffer)
			if err != nil {
				return
			}
			if number > forget.Load() {
				_, _ = up.Write(buffer[:n])
			}
		}
	})
	dsn := fmt.Sprintf("host=127.0.0.1 port=%d user=asker dbname=postgres sslmode=disable", port)
	s := source(t, Options{Driver: "postgres", DSN: dsn, Query: byAddress + "$1"})
	for range 2 {
		if got, err := lookUp(t, s, "o'neil@corp.example", 5*time.Second); err != nil || len(got) != 1 {
			t.Errorf("Lookup() = %q, %v; want one value", got, err)
		}
		forget.Store(count.Load())
	}
}

// makeFile creates an SQLite file with one alias, which points to the given address.
func makeFile(t *testing.T, path, to string) *sql.DB {
	t.Helper()
	db, err := sql.Open("sqlite", path)
	if err == nil {
		_, err = db.Exec("CREATE TABLE alias (address TEXT, goto TEXT); INSERT INTO alias VALUES ('a@corp.example', '" + to + "')")
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = db.Close() })
	return db
}

func TestReplacedSQLiteFileIsReopened(t *testing.T) {
	dir := t.TempDir()
	path := filepath.Join(dir, "alias.db")
	for name, dsn := range map[string]string{"path": path, "URL": "file:" + path + "?mode=ro", "localhost": "file://localhost" + path} {
		_ = makeFile(t, path+".old", "old@corp.example").Close()
		if err := os.Rename(path+".old", path); err != nil {
			t.Fatal(err)
		}
		s := source(t, Options{Driver: "sqlite", DSN: dsn, Query: byAddress + "?"})
		expect := func(want string) {
			t.Helper()
			if got, err := lookUp(t, s, "a@corp.example", 5*time.Second); err != nil || !slices.Equal(got, []string{want}) {
				t.Errorf("%s: Lookup() = %q, %v; want %s", name, got, err, want)
			}
		}
		expect("old@corp.example")
		_ = makeFile(t, path+".new", "new@corp.example").Close()
		if err := os.Rename(path+".new", path); err != nil {
			t.Fatal(err)
		}
		expect("new@corp.example")
		if err := os.Remove(path); err != nil {
			t.Fatal(err)
		}
		if _, err := lookUp(t, s, "a@corp.example", 5*time.Second); err == nil || !strings.Contains(err.Error(), "no such file") {
			t.Errorf("%s: Lookup() in a deleted file: error = %v, want no such file", name, err)
		}
		if _, err := os.Stat(path); err == nil {
			t.Errorf("%s: Lookup() created an empty database", name)
		}
	}
}

func TestLockedSQLiteFileIsAwaitedUntilDeadline(t *testing.T) {
	path := filepath.Join(t.TempDir(), "alias.db")
	db := makeFile(t, path, "b@corp.example")
	s := source(t, Options{Driver: "sqlite", DSN: path, Query: byAddress + "?"})
	writer, err := db.Conn(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	exec := func(text string) {
		t.Helper()
		if _, err := writer.ExecContext(t.Context(), text); err != nil {
			t.Fatal(err)
		}
	}
	exec("BEGIN EXCLUSIVE")
	if _, err := lookUp(t, s, "a@corp.example", 100*time.Millisecond); err == nil || strings.HasPrefix(err.Error(), "query failed: ") {
		t.Errorf("Lookup() while locked: error = %v, want a failure that is not a refusal", err)
	}
	time.AfterFunc(200*time.Millisecond, func() { _, _ = writer.ExecContext(context.Background(), "COMMIT") })
	if got, err := lookUp(t, s, "a@corp.example", 10*time.Second); err != nil || len(got) != 1 {
		t.Errorf("Lookup() = %q, %v; want one value once the lock is released", got, err)
	}
}

// This lets a CA be renewed without a restart.
func TestDSNFilesAreReadPerConnection(t *testing.T) {
	server := httptest.NewTLSServer(nil)
	defer server.Close()
	roots := filepath.Join(t.TempDir(), "ca.pem")
	write := func(text []byte) {
		t.Helper()
		if err := os.WriteFile(roots, text, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	write(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw}))
	port := accept(t, func(c net.Conn) { _ = c.Close() })
	dsn := fmt.Sprintf("host=127.0.0.1 port=%d user=x dbname=x sslmode=verify-ca sslrootcert=%s", port, roots)
	s := source(t, Options{Driver: "postgres", DSN: dsn, Query: byAddress + "$1"})
	if _, err := lookUp(t, s, "x", 5*time.Second); err == nil || strings.Contains(err.Error(), "unable to add CA") {
		t.Errorf("Lookup() with a valid CA: error = %v, want a connection error", err)
	}
	write([]byte("renewed by mistake"))
	if _, err := lookUp(t, s, "x", 5*time.Second); err == nil || !strings.Contains(err.Error(), "unable to add CA") {
		t.Errorf("Lookup() with an invalid CA: error = %v, want an error about the CA", err)
	}
}

// An invalid DSN may be the content of some other file, so it is never quoted.
func TestDSNErrorsHideSecrets(t *testing.T) {
	for _, driver := range []string{"postgres", "mysql"} {
		for _, dsn := range []string{
			"-----BEGIN PRIVATE KEY-----\nc2VjcmV0\n-----END PRIVATE KEY-----", "c2VjcmV0", "postgres://u:c2VjcmV0@h:port/db", "c2VjcmV0@tcp(h/db",
			"host=h port=c2VjcmV0", "u:c2VjcmV0 with spaces@tcp(h:1)", "postgres://%zzc2VjcmV0",
		} {
			if err := CheckDSN(driver, dsn); err != nil && strings.Contains(err.Error(), "c2VjcmV0") {
				t.Errorf("CheckDSN(%s) = %v, want an error without the secret", driver, err)
			}
		}
		if CheckDSN(driver, "c2VjcmV0") == nil {
			t.Errorf("CheckDSN(%s) accepted a single word, want an error", driver)
		}
	}
}
