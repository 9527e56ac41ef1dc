package store

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"quorumta/internal/encryption"
	"quorumta/internal/rpc"
)

// writeTree creates files in a new directory. Content that starts with "-> " makes a symbolic link.
func writeTree(t *testing.T, files map[string]string) string {
	t.Helper()
	dir := filepath.Join(t.TempDir(), "mail")
	for name, text := range files {
		path := filepath.Join(dir, name)
		err := os.MkdirAll(filepath.Dir(path), 0o700)
		if target, isLink := strings.CutPrefix(text, "-> "); isLink {
			err = errors.Join(err, os.Symlink(target, path))
		} else {
			err = errors.Join(err, os.WriteFile(path, []byte(text), 0o644))
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	return dir
}

func pemKey(content string) string { return "-----BEGIN PRIVATE KEY-----\n" + content + "\n" }

// upload stores a directory with these files, and returns its manifest.
func upload(t *testing.T, s *FileSets, files map[string]string) *Manifest {
	t.Helper()
	d, err := openDirectory(writeTree(t, files))
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = d.Close() }()
	m, err := d.Manifest(s.ChecksumKey(""))
	if err != nil {
		t.Fatal(err)
	}
	missing, err := s.Begin(m)
	for _, i := range missing {
		err = errors.Join(err, d.Send(m.Files[i], func(offset int64, part []byte) error { return s.Write(m.ID(), i, offset, part) }))
	}
	if err = errors.Join(err, s.Verify(m.ID())); err != nil {
		t.Fatal(err)
	}
	return m
}

func TestDirectoryHasOnlyWhatTheConfigurationNames(t *testing.T) {
	m := upload(t, NewFileSets(t.TempDir()), map[string]string{
		MainFile: `cluster: {tls: {ca: ca.pem, cert: n1.pem, key: n1.key}}
tls: {cert: mx.pem, key: mx.key}
api: {listen: ":8025", keys: apps}
lookups:
  - {name: users, file: users}
  - {name: hooks, file: hooks}
  - {name: panel, file: /etc/panel/domains}
  - {name: later, file: later, optional: true}
  - {name: each, file: "domains/${domain}/aliases"}
  - {name: unset, file: "${env.FILESET_UNSET}/table"}
logins: [{name: a, password: lookups.users.get(login)}]
transports: [{name: h, http: {url: "https://a.example/", headers: {X-Id: "${lookups.hooks.get(rcpt)}"}}}]
routers: [{name: a, redirect: {files: [aliases]}}]
dkim: [{name: d, key: 'from.domain + ".key"'}, {name: e, key: lookups.panel.get(from.domain)}]
`,
		"aliases": "-> tables/aliases", "tables/aliases": "a: b\n", "users": "ann x\n", "hooks": "a b\n", "apps": "", "notes.txt": "",
		"domains/a.example/aliases": "", "domains/a.example/other": "", "a.example.key": pemKey("a"), "more/b.pem": pemKey("b"),
		"ca.key": pemKey("ca"), "n1.key": pemKey("n1"), "mx.key": pemKey("mx"), "copy.key": pemKey("ca"), "link.key": "-> n1.key", ".git/c.key": pemKey("c"),
	})
	var got []string
	for _, f := range m.Files {
		got = append(got, f.Path+map[bool]string{true: " (secret)"}[f.Secret])
	}
	want := []string{
		"a.example.key (secret)", "aliases", "apps (secret)", "domains/a.example/aliases", "hooks (secret)", "more/b.pem (secret)", "users (secret)",
	}
	if !slices.Equal(got, want) {
		t.Errorf("files = %q, want %q", got, want)
	}
}

func TestDirectoryIsRefused(t *testing.T) {
	table := func(path string) string { return "lookups: [{name: t, file: " + path + "}]" }
	for _, c := range []struct{ text, want string }{
		{table("missing"), "not in the directory"},
		{table("../outside"), "outside the directory"},
		{table("out"), "symbolic link"},
		{table("up/outside"), "symbolic link"},
		{table("tables"), "not a regular file"},
		{"lookups: [{name: t, folder: tables}]", "symbolic link"},
		{table("ca.key"), "never pushed"},
		{table("innocent"), "never pushed"},
		{table("generated"), "never pushed"},
		{table("named") + "\nencryption: {key_file: named}", "never pushed"},
		{table("huge"), "200 MB"},
		{"transports: [{name: t, smtp: {auth: [{user: a, password: hunter2}]}}]", "password_file"},
	} {
		dir := writeTree(t, map[string]string{
			MainFile: c.text, "../outside": "", "out": "-> ../outside", "up": "-> ..", "tables/a": "-> ../../outside",
			"ca.key": pemKey("ca"), "innocent": "-> ca.key", "huge": "",
			"generated": encryption.KeyFileHeader, "named": "0123\n",
		})
		if err := os.Truncate(filepath.Join(dir, "huge"), maxSetBytes+1); err != nil {
			t.Fatal(err)
		}
		if _, err := openDirectory(dir); err == nil || !strings.Contains(err.Error(), c.want) || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("OpenDirectory() with %s = %v, want an error with %q and no secret", c.text, err, c.want)
		}
	}
}

func TestManifestPathsStayInside(t *testing.T) {
	for _, name := range []string{"../a", "/etc/passwd", "a/../../b", "", ".", "a//b", "a\nb"} {
		for _, m := range []Manifest{{Files: []File{{Path: name}}}, {Dirs: []string{name}}} {
			m.Key = make([]byte, keyBytes)
			if _, err := ParseManifest(m.Encode()); err == nil {
				t.Errorf("Parse(%s) succeeded", m.Encode())
			}
		}
	}
}

// largeTable returns a directory with a table that takes several parts.
func largeTable(last string) map[string]string {
	var table strings.Builder
	for i := range 60_000 {
		fmt.Fprintf(&table, "user%d: box%d\n", i, i)
	}
	return map[string]string{MainFile: "routers: [{name: a, redirect: {files: [aliases]}}]", "aliases": table.String() + last}
}

func TestFetchVerifiesAndTriesTheNextPeer(t *testing.T) {
	source, dir := NewFileSets(t.TempDir()), t.TempDir()
	id, s := upload(t, source, largeTable("")).ID(), NewFileSets(dir)
	peers := Peers{Names: []string{"damaged"}, Call: func(_ context.Context, node, _ string, request []byte) ([]byte, error) {
		part, err := rpc.NewHandler(func(_ context.Context, q FetchRequest) (rpc.Raw, error) { return source.ServeFetch(q) })(t.Context(), node, request)
		if node == "damaged" && len(part) == maxPartBytes {
			part[0]++
		}
		return part, err
	}}
	if err := s.Fetch(t.Context(), id, peers); !errors.Is(err, ErrIncomplete) || s.Verify(id) == nil {
		t.Errorf("Fetch() of damaged data = %v, want ErrIncomplete", err)
	}
	peers.Names = append(peers.Names, "good")
	if err := s.Fetch(t.Context(), id, peers); err != nil {
		t.Fatal(err)
	}
	if info, err := os.Stat(filepath.Join(dir, id, "aliases")); err != nil || info.Mode() != 0o600 {
		t.Errorf("the fetched file is %v (%v), want mode 0600", info, err)
	}
	if other := upload(t, NewFileSets(t.TempDir()), largeTable("")).ID(); other == id {
		t.Error("another cluster has the same ID for the same files, so the checksums are not keyed")
	}
}

func TestDiffOfLargeTable(t *testing.T) {
	s := NewFileSets(t.TempDir())
	diff, err := s.Diff(upload(t, s, largeTable("old: a\n")).ID(), upload(t, s, largeTable("new: \x1b\n")).ID())
	if want := "file aliases: changed\n-old: a\n+new: \ufffd\n"; err != nil || diff != want {
		t.Errorf("Diff() = %q, %v; want %q", diff, err, want)
	}
}

func TestDiffOmitsBinaryContent(t *testing.T) {
	s := NewFileSets(t.TempDir())
	key := s.ChecksumKey("")
	add := func(content string) string {
		id, err := s.Add(&Manifest{Key: key, Files: []File{{Path: "aliases.db"}}}, func(string) (io.ReadCloser, error) {
			return io.NopCloser(strings.NewReader(content)), nil
		})
		if err != nil {
			t.Fatal(err)
		}
		return id
	}
	for _, before := range []string{"", "SQLite format 3\x00old", strings.Repeat("\x00", 2*maxUnifiedBytes)} {
		diff, err := s.Diff(add(before), add("SQLite format 3\x00new"))
		if want := "file aliases.db: changed\n(binary content is not shown)\n"; err != nil || diff != want {
			t.Errorf("Diff() = %.100q, %v; want %q", diff, err, want)
		}
	}
}

func TestDiffDecodesUTF16(t *testing.T) {
	s := NewFileSets(t.TempDir())
	key := s.ChecksumKey("")
	add := func(text string) string {
		content := []byte{0xff, 0xfe}
		for _, r := range text {
			content = append(content, byte(r), byte(r>>8))
		}
		id, err := s.Add(&Manifest{Key: key, Files: []File{{Path: "aliases"}}}, func(string) (io.ReadCloser, error) {
			return io.NopCloser(strings.NewReader(string(content))), nil
		})
		if err != nil {
			t.Fatal(err)
		}
		return id
	}
	const line = "ann: ann@corp.example\r\n"
	for _, lines := range []int{1, maxUnifiedBytes / len(line)} {
		before := strings.Repeat(line, lines)
		diff, err := s.Diff(add(before), add(before+"上海: wang@corp.example\r\n"))
		if err != nil || !strings.Contains(diff, "\n+上海: wang@corp.example") {
			t.Errorf("with %d lines, Diff() = %.300q, %v; want the added line as text", lines, diff, err)
		}
	}
}
