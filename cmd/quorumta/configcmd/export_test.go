package configcmd

import (
	"context"
	"errors"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"quorumta/cmd/quorumta/cli"
	"quorumta/internal/testenv"
)

const exportedConfig = `node: n1
hostname: mx1.test
postmaster: ops@corp.test
cluster: {members: {n1: "10.0.0.1:7900"}, tls: {ca: ca.pem, cert: n1.pem, key: n1.key}}
lookups: [{name: people, file: people}, {name: blocked, file: tables/blocked}]
logins: [{name: people, password: lookups.people.get(login), plain: true}]
transports: [{name: isp, smtp: {auth: {hosts: [relay.test], user: relay, password_file: "isp [1]"}}}]
routers: [{name: all, hosts: [relay.test], transport: isp}]
dkim: [{name: ours, selector: '"s1"', key: '"dkim/" + from.domain'}]
`

func findNoDefects(context.Context, string) []string { return nil }

func writeFiles(t *testing.T, dir string, files map[string]string) {
	t.Helper()
	for name, text := range files {
		path := filepath.Join(dir, name)
		if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, []byte(text), 0o600)); err != nil {
			t.Fatal(err)
		}
	}
}

// Git adds no secret of an export, whatever other lists say, and none that a command adds later.
func TestExportKeepsSecretsOutOfGit(t *testing.T) {
	testenv.RequireProgram(t, "git", "git")
	node, repository := t.TempDir(), t.TempDir()
	writeFiles(t, node, map[string]string{
		"quorumta.yaml": exportedConfig, "people": "ann sesame\n", "isp [1]": "sesame\n", "tables/blocked": "spam.example yes\n",
		"dkim/corp.test": "sesame\n", "dkim/.gitignore": "!*",
	})
	writeFiles(t, repository, map[string]string{".gitignore": "!*\n"})
	streams := cli.Streams{Out: io.Discard, Err: io.Discard}
	export := ExportCommand{Directory: filepath.Join(repository, "mail"), Config: filepath.Join(node, "quorumta.yaml")}
	if err := export.Run(t.Context(), streams, findNoDefects); err != nil {
		t.Fatal(err)
	}
	if err := export.Run(t.Context(), streams, findNoDefects); err == nil {
		t.Error("a second export has overwritten the first")
	}
	d, err := SourceFlags{Dir: export.Directory}.read()
	if err != nil {
		t.Fatal(err)
	}
	defer d.close()
	d.secrets["later"] = []byte("sesame\n")
	if err := d.commit(t.Context(), io.Discard); err != nil {
		t.Fatal(err)
	}
	git := exec.CommandContext(t.Context(), "sh", "-c", "git init -q && git add -A && git ls-files mail")
	git.Dir = repository
	const want = "mail/.gitignore mail/quorumta.yaml mail/tables/blocked"
	if out, err := git.Output(); err != nil || strings.Join(strings.Fields(string(out)), " ") != want {
		t.Errorf("Git adds %q (%v), want %s", out, err, want)
	}
}

func TestExportRefusesInlineSecrets(t *testing.T) {
	node := t.TempDir()
	writeFiles(t, node, map[string]string{"quorumta.yaml": strings.Replace(exportedConfig, `password_file: "isp [1]"`, "password: sesame", 1)})
	export := ExportCommand{Directory: filepath.Join(node, "mail"), Config: filepath.Join(node, "quorumta.yaml")}
	err := export.Run(t.Context(), cli.Streams{Out: io.Discard, Err: io.Discard}, findNoDefects)
	if _, missing := os.Stat(export.Directory); err == nil || !strings.Contains(err.Error(), "password_file") || missing == nil {
		t.Errorf("Run() = %v, want advice to use password_file and no directory", err)
	}
}
