package e2e

import (
	"cmp"
	"database/sql"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	_ "modernc.org/sqlite"
)

// An imported configuration must behave like the original mail server. Each file in testdata/imported contains
// the old configuration files, and queries with their expected results:
//
//   - "mail IP SENDER RECIPIENT [LOGIN]": the reply to the client
//   - "way RECIPIENT [SENDER]": the next hop and login
//   - "tls RECIPIENT": the router's TLS mode
//   - "address SENDER": the outbound envelope sender
//   - "config" and "report": text that the file must contain
func TestImportedConfigurationsBehaveLikeOriginals(t *testing.T) {
	cases, err := filepath.Glob("testdata/imported/*.txt")
	if err != nil || len(cases) == 0 {
		t.Fatal(err, cases)
	}
	node := t.TempDir()
	must(t, "init", "--dir", node, "--nodes", "1")
	for _, path := range cases {
		t.Run(strings.TrimSuffix(filepath.Base(path), ".txt"), func(t *testing.T) {
			t.Parallel()
			m := importCase(t, path, filepath.Join(node, "n1"))
			for line := range strings.Lines(m.queries) {
				if query, want, ok := strings.Cut(strings.TrimSpace(line), ": "); ok && query[0] != '#' {
					if file := map[string]string{"config": m.config, "report": filepath.Join(m.dir, "report")}[query]; file != "" {
						if text, err := os.ReadFile(file); !strings.Contains(string(text), want) {
							t.Errorf("read error %v; %q is missing in\n%s", err, want, text)
						}
					} else if got := m.query(t, strings.Fields(query)); got != want {
						t.Errorf("%s: %s, want %s", query, got, want)
					}
				}
			}
			if t.Failed() {
				text, _ := os.ReadFile(m.config)
				t.Logf("%s", text)
			}
		})
	}
}

// importedCase is an imported configuration with the queries to run against it.
type importedCase struct{ dir, config, queries string }

// fileMarker matches the line that starts an embedded file in a test case.
var fileMarker = regexp.MustCompile(`(?m)^-- (\S+) --\n`)

// importCase extracts and imports the files of a test case. In them, "@/" stands for their directory.
func importCase(t *testing.T, path, node string) importedCase {
	t.Helper()
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	m := importedCase{dir: t.TempDir()}
	m.config = filepath.Join(m.dir, "quorumta.yaml")
	names, parts := fileMarker.FindAllStringSubmatch(string(text), -1), fileMarker.Split(string(text), -1)
	m.queries = parts[0]
	keys := strings.NewReplacer("@/", m.dir+"/", "CERTIFICATE", filepath.Join(node, "mx.pem"), "PRIVATE", filepath.Join(node, "mx.key"))
	var args []string
	for i, name := range names {
		file := filepath.Join(m.dir, name[1])
		if filepath.Ext(file) == ".db" {
			fillDatabase(t, file, parts[i+1])
			continue
		}
		if err := os.WriteFile(file, []byte(keys.Replace(parts[i+1])), 0o600); err != nil {
			t.Fatal(err)
		}
		switch name[1] {
		case "main.cf":
			args = append(args, "postfix", file)
		case "master.cf":
			args = append(args, file)
		case "exim.conf":
			args = append(args, "exim", file)
		case "sendmail.mc":
			args = append(args, "sendmail", file)
		}
	}
	must(t, slices.Concat([]string{"import"}, args, []string{
		"--node", filepath.Join(node, "quorumta.yaml"), "--out", m.config, "--report", filepath.Join(m.dir, "report"),
	})...)
	must(t, "check", "--config", m.config)
	zone, err := filepath.Abs("testdata/imported/zone")
	if err != nil {
		t.Fatal(err)
	}
	f, err := os.OpenFile(m.config, os.O_APPEND|os.O_WRONLY, 0)
	if err != nil {
		t.Fatal(err)
	}
	_, err = fmt.Fprintf(f, "dns: {servers: ['127.0.0.1:9'], zones: {test: {file: %s}}}\n", zone)
	if err := cmp.Or(err, f.Close()); err != nil {
		t.Fatal(err)
	}
	return m
}

// fillDatabase creates an SQLite database from SQL statements.
func fillDatabase(t *testing.T, path, statements string) {
	t.Helper()
	db, err := sql.Open("sqlite", path)
	if err != nil {
		t.Fatal(err)
	}
	_, err = db.ExecContext(t.Context(), statements)
	if err := cmp.Or(err, db.Close()); err != nil {
		t.Fatal(err)
	}
}

// query runs one query from a test case and returns its result.
func (m *importedCase) query(t *testing.T, words []string) string {
	t.Helper()
	if words[0] == "way" || words[0] == "tls" {
		args := []string{"test", "address", words[1], "--config", m.config, "--json"}
		if len(words) > 2 {
			args = append(args, "--sender", words[2])
		}
		out, errs, _ := command(t, args...)
		var w routeResult
		if err := json.Unmarshal([]byte(out), &w); err != nil {
			t.Fatalf("query %v: cannot parse test address output: %v: %s%s", words, err, out, errs)
		}
		if words[0] == "tls" {
			return w.TLS
		}
		all := w.upstreams()
		slices.Sort(all)
		return strings.Join(slices.Compact(all), " and ")
	}
	if words[0] == "address" { // the outbound envelope sender
		out, errs, _ := command(t, "test", "rewrite", words[1], "--in", "envelope_from", "--config", m.config, "--json")
		var resp struct{ Places []struct{ Result string } }
		if err := json.Unmarshal([]byte(out), &resp); err != nil || len(resp.Places) == 0 {
			t.Fatalf("query %v: cannot parse test rewrite output: %v: %s%s", words, err, out, errs)
		}
		return resp.Places[0].Result
	}
	listener := "smtp"
	if name, ok := strings.CutPrefix(words[0], "mail@"); ok {
		listener = name
	}
	script := filepath.Join(t.TempDir(), "script")
	if err := os.WriteFile(script, []byte("EHLO client.test\nMAIL FROM:<"+strings.Trim(words[2], "<>")+">\nRCPT TO:<"+words[3]+">\nQUIT\n"),
		0o600); err != nil {
		t.Fatal(err)
	}
	address, name, named := strings.Cut(words[1], "/")
	if !named {
		name = "client.test"
	}
	args := []string{"test", "session", script, "--config", m.config, "--from", address, "--name", name, "--listener", listener}
	if len(words) > 4 {
		args = append(args, "--tls", "--login", words[4])
	}
	out, errs, _ := command(t, args...)
	for _, reply := range regexp.MustCompile(`(?m)^< (\d)\d\d`).FindAllStringSubmatch(out, -1) {
		if word := map[string]string{"4": "later", "5": "refused"}[reply[1]]; word != "" {
			return word
		}
	}
	if !strings.Contains(out, "> RCPT") {
		t.Fatalf("query %v: the session did not reach RCPT: %s%s", words, out, errs)
	}
	return "taken"
}

// routeResult is the output of "test address --json".
type routeResult struct {
	Address, Result, TLS string
	Into                 []routeResult
	Leaves               []string
	Hosts                []struct {
		Name string
		Port int
	}
}

func (w *routeResult) upstreams() (all []string) {
	for i := range w.Into {
		all = append(all, w.Into[i].upstreams()...)
	}
	if w.Into != nil || w.Result == "duplicate" {
		return all
	}
	if w.Result != "deliver" {
		return []string{w.Result}
	}
	text := w.Address + " by"
	for _, h := range w.Hosts {
		if host := fmt.Sprintf(" %s:%d", h.Name, h.Port); !strings.Contains(text, host) {
			text += host
		}
	}
	for _, output := range w.Leaves {
		if user, ok := strings.CutPrefix(output, "login "); ok {
			text += " as " + user
		}
	}
	return []string{text}
}
