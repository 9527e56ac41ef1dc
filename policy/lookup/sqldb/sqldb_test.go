package sqldb

import (
	"context"
	"database/sql"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"quorumta/internal/testenv"
)

// rows is the content of each test database.
var rows = [][2]string{
	{"info@corp.example", "a@corp.example"},
	{"info@corp.example", "b@corp.example, c@corp.example"},
	{"o'neil@corp.example", "o@corp.example"},
	{"grüße@corp.example", "g@corp.example"},
	{"%@corp.example", "percent@corp.example"},
	{"empty@corp.example", ""},
	{`back\slash@corp.example`, "back@corp.example"},
}

// drivers maps the driver names in the configuration to those of the libraries.
var drivers = map[string]string{"postgres": "pgx", "mysql": "mysql", "sqlite": "sqlite"}

// check fills a database and looks up keys, some of which contain SQL syntax.
func check(t *testing.T, o Options, bind func(int) string) {
	t.Helper()
	db, err := sql.Open(drivers[o.Driver], o.DSN)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = db.Close() }()
	ready(t, db)
	create := "CREATE TABLE alias (address VARCHAR(200), local VARCHAR(100), domain VARCHAR(100), goto VARCHAR(200))"
	if _, err := db.Exec(create); err != nil {
		t.Fatal(err)
	}
	for _, r := range rows {
		local, domain, _ := strings.Cut(r[0], "@")
		insert := "INSERT INTO alias VALUES (" + strings.Join([]string{bind(1), bind(2), bind(3), bind(4)}, ", ") + ")"
		if _, err := db.Exec(insert, r[0], local, domain, sql.NullString{String: r[1], Valid: r[1] != ""}); err != nil {
			t.Fatal(err)
		}
	}
	query := func(o Options, key string) ([]string, error) {
		t.Helper()
		s, err := Open(o)
		if err != nil {
			t.Fatal(err)
		}
		defer func() { _ = s.Close() }()
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		return s.Lookup(ctx, key)
	}
	o.Query = "SELECT goto, 1 FROM alias WHERE address = " + bind(1) + " ORDER BY goto"
	parts := o
	parts.Query = "SELECT goto FROM alias WHERE domain = " + bind(1) + " AND local = " + bind(2) + " ORDER BY goto"
	parts.Args = []string{"domain", "local"}
	for key, want := range map[string][]string{
		"info@corp.example": {"a@corp.example", "b@corp.example, c@corp.example"}, "o'neil@corp.example": {"o@corp.example"},
		"grüße@corp.example": {"g@corp.example"}, "%@corp.example": {"percent@corp.example"}, `back\slash@corp.example`: {"back@corp.example"},
		"empty@corp.example": nil, "x@corp.example": nil, "' OR 1=1 --": nil, `" OR ""="`: nil,
		"x@corp.example'; DROP TABLE alias; --": nil, `\' OR 1=1 #`: nil,
	} {
		for name, o := range map[string]Options{"key": o, "parts": parts} {
			if got, err := query(o, key); err != nil || !slices.Equal(got, want) {
				t.Errorf("Lookup(%s) by %s = %q, %v; want %q", key, name, got, err, want)
			}
		}
	}
	broken := o
	broken.Query = "SELECT nonsense FROM nowhere WHERE x = " + bind(1)
	if _, err := query(broken, "x"); err == nil || !strings.HasPrefix(err.Error(), "query failed: ") {
		t.Errorf("invalid query: error = %v, want a refusal", err)
	}
	if o.Driver == "sqlite" {
		return
	}
	away := o
	away.DSN = strings.NewReplacer("sock", "none").Replace(o.DSN)
	if _, err := query(away, "x"); err == nil || strings.HasPrefix(err.Error(), "query failed: ") {
		t.Errorf("unreachable database: error = %v, want a failure that is not a refusal", err)
	}
}

// ready waits until the database responds.
func ready(t *testing.T, db *sql.DB) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	tick := time.NewTicker(50 * time.Millisecond)
	defer tick.Stop()
	for {
		err := db.PingContext(ctx)
		if err == nil {
			return
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			t.Fatal(errors.Join(ctx.Err(), err))
		}
	}
}

func TestSQLite(t *testing.T) {
	check(t, Options{Driver: "sqlite", DSN: filepath.Join(t.TempDir(), "alias.db")}, func(int) string { return "?" })
}

// own creates a directory owned by the user that the database runs as.
func own(t *testing.T, debian, name string) (dir string, as *syscall.SysProcAttr) {
	t.Helper()
	dir, err := os.MkdirTemp("", "sqldb-")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	if os.Getuid() != 0 {
		return dir, nil
	}
	u := testenv.RequireUser(t, debian, name)
	uid, _ := strconv.Atoi(u.Uid)
	gid, _ := strconv.Atoi(u.Gid)
	if err := os.Chown(dir, uid, gid); err != nil {
		t.Fatal(err)
	}
	return dir, &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: uint32(uid), Gid: uint32(gid)}}
}

// run runs a command to completion.
func run(t *testing.T, as *syscall.SysProcAttr, dir, name string, args ...string) {
	t.Helper()
	cmd := exec.Command(name, args...)
	cmd.SysProcAttr, cmd.Dir, cmd.Env = as, dir, append(os.Environ(), "TMPDIR="+dir)
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%s: %v\n%s", name, err, out)
	}
}

func serve(t *testing.T, as *syscall.SysProcAttr, dir, name string, args ...string) {
	t.Helper()
	cmd := exec.Command(name, args...)
	cmd.SysProcAttr, cmd.Dir, cmd.Env = as, dir, append(os.Environ(), "TMPDIR="+dir)
	var output strings.Builder
	cmd.Stdout, cmd.Stderr = &output, &output
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = cmd.Process.Signal(syscall.SIGQUIT)
		_ = cmd.Process.Kill()
		_ = cmd.Wait()
		if t.Failed() {
			t.Log(output.String())
		}
	})
}

func TestPostgreSQL(t *testing.T) {
	testenv.SkipIfShort(t, "takes several seconds")
	found, _ := filepath.Glob("/usr/lib/postgresql/*/bin/initdb")
	if len(found) == 0 {
		testenv.SkipMissing(t, "needs the Debian package postgresql")
	}
	bin := filepath.Dir(found[len(found)-1])
	dir, as := own(t, "postgresql", "postgres")
	data := filepath.Join(dir, "data")
	run(t, as, dir, filepath.Join(bin, "initdb"), "-D", data, "-A", "trust", "-U", "asker", "-E", "UTF8", "--no-sync", "--no-instructions")
	sockets := filepath.Join(dir, "sock")
	run(t, as, dir, "mkdir", sockets)
	serve(t, as, dir, filepath.Join(bin, "postgres"), "-D", data, "-k", sockets, "-c", "listen_addresses=", "-c", "fsync=off")
	check(t, Options{Driver: "postgres", DSN: "host=" + sockets + " user=asker dbname=postgres"}, func(n int) string { return "$" + strconv.Itoa(n) })
	t.Run("next host", func(t *testing.T) { nextHost(t, sockets) })
	t.Run("forgotten connection", func(t *testing.T) { forgotten(t, filepath.Join(sockets, ".s.PGSQL.5432")) })
}

func TestMariaDB(t *testing.T) {
	server := testenv.RequireProgram(t, "mariadb-server", "mariadbd")
	testenv.RequireProgram(t, "mariadb-server", "mariadb-install-db")
	dir, as := own(t, "mariadb-server", "mysql")
	data, socket := filepath.Join(dir, "data"), filepath.Join(dir, "sock")
	run(t, as, dir, "mariadb-install-db", "--no-defaults", "--datadir="+data, "--auth-root-authentication-method=normal", "--skip-test-db")
	serve(t, as, dir, server, "--no-defaults", "--datadir="+data, "--socket="+socket, "--skip-networking", "--character-set-server=utf8mb4")
	check(t, Options{Driver: "mysql", DSN: "root@unix(" + socket + ")/mysql"}, func(int) string { return "?" })
}
