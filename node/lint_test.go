package node

import (
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"go.yaml.in/yaml/v3"

	"quorumta/internal/testenv"
	"quorumta/node/setup"
)

// missingFile captures the path in an error about a file or directory that does not exist.
var missingFile = regexp.MustCompile(`cannot read (the directory )?([^\s:;]+)(: it is missing or not a directory)?`)

// expectNoAdvice fails if the configuration at path gets advice. It creates the tables that the configuration names.
func expectNoAdvice(t *testing.T, name, path string) {
	t.Helper()
	o := CheckOptions{Path: path, NoSecrets: true}
	f, cleanup, err := loadForCheck(o)
	defer cleanup()
	for _, m := range missingFile.FindAllStringSubmatch(fmt.Sprint(err), -1) {
		file := filepath.Join(filepath.Dir(path), strings.TrimPrefix(m[2], filepath.Dir(path)))
		err := os.MkdirAll(filepath.Dir(file), 0o700)
		if m[1]+m[3] != "" {
			err = errors.Join(err, os.MkdirAll(file, 0o700))
		} else {
			err = errors.Join(err, os.WriteFile(file, []byte("# no entries\n"), 0o600))
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	if err != nil {
		f, cleanup, err = loadForCheck(o)
		defer cleanup()
	}
	if err != nil {
		t.Errorf("%s: %v", name, err)
		return
	}
	for _, warning := range settingFindings(f) {
		t.Errorf("%s: %s", name, warning)
	}
}

// writeInitFiles writes what init does for one node, and returns the path of its configuration.
func writeInitFiles(t *testing.T, p setup.Plan) string {
	t.Helper()
	p.Dir, p.Domain = filepath.Join(t.TempDir(), "cluster"), "corp.example"
	p.Nodes = setup.PlanNodesOnOneHost(1, "127.0.0.1", 7900)
	p.Now = time.Now()
	if err := setup.Write(p); err != nil {
		t.Fatal(err)
	}
	return filepath.Join(p.Dir, "n1", "quorumta.yaml")
}

func TestInitGetsNoAdvice(t *testing.T) {
	trusted := []netip.Prefix{netip.MustParsePrefix("10.0.0.0/8")}
	for name, p := range map[string]setup.Plan{
		"default": {},
		"smarthost": {
			Smarthost: "smtp.isp.example:587", Login: &setup.SmarthostLogin{User: "relay", Password: []byte("sesame\n")}, Postmaster: "ops@corp.example",
		},
		"all parts": {Trust: trusted, FallbackQueue: true, Signed: true, Submission: true, Web: true, Mailboxes: true},
	} {
		expectNoAdvice(t, name, writeInitFiles(t, p))
	}
}

func TestExamplesGetNoAdvice(t *testing.T) {
	for name, value := range map[string]string{
		"ADMIN": "ops@corp.example", "NAME": "relay.corp.example", "NETS": "10.0.0.0/8", "PROVIDER": "smtp.isp.example:587",
		"SECRET": "sesame", "SENDERS": "corp.example", "USER": "relay",
	} {
		t.Setenv("RELAY_"+name, value)
	}
	dir := t.TempDir()
	if err := os.CopyFS(dir, os.DirFS("../deploy/examples")); err != nil {
		t.Fatal(err)
	}
	paths, _ := filepath.Glob(dir + "/*/quorumta.yaml") // the pattern is valid
	if len(paths) == 0 {
		t.Fatal("found no examples")
	}
	for _, path := range paths {
		expectNoAdvice(t, filepath.Base(filepath.Dir(path)), path)
	}
}

// mergeSections returns the configuration base with the sections of more. Sections that are mappings are combined.
func mergeSections(t *testing.T, base, more string) []byte {
	t.Helper()
	var all, added map[string]any
	if err := errors.Join(yaml.Unmarshal([]byte(base), &all), yaml.Unmarshal([]byte(more), &added)); err != nil {
		t.Fatalf("%s\n%v", more, err)
	}
	for key, value := range added {
		own, _ := all[key].(map[string]any)
		if section, ok := value.(map[string]any); ok && own != nil {
			maps.Copy(own, section)
		} else {
			all[key] = value
		}
	}
	text, err := yaml.Marshal(all)
	if err != nil {
		t.Fatal(err)
	}
	return text
}

func TestManualGetsNoAdvice(t *testing.T) {
	testenv.SkipIfShort(t, "loads every example in the manual")
	t.Setenv("MAIL_NAME", "relay.example")
	t.Setenv("MAIL_NETS", "192.0.2.0/24")
	path := writeInitFiles(t, setup.Plan{Trust: []netip.Prefix{netip.MustParsePrefix("10.0.0.0/8")}})
	initial, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	base := string(mergeSections(t, string(initial), "lists: {ours: [corp.example], old: [old.example]}"))
	pages, _ := filepath.Glob("../docs/*.md") // the pattern is valid
	block, otherFile := regexp.MustCompile("(?ms)^( *)```ya?ml\n(.*?)^ *```"), regexp.MustCompile(`^(nodes:|# values.yaml)`)
	found := 0
	for _, page := range append(pages, "../README.md") {
		text, err := os.ReadFile(page)
		if err != nil {
			t.Fatal(err)
		}
		for _, m := range block.FindAllStringSubmatch(string(text), -1) {
			example := regexp.MustCompile("(?m)^"+m[1]).ReplaceAllString(m[2], "")
			if otherFile.MatchString(example) {
				continue
			}
			if err := os.WriteFile(path, mergeSections(t, base, example), 0o600); err != nil {
				t.Fatal(err)
			}
			expectNoAdvice(t, page+":\n"+example, path)
			found++
		}
	}
	if found < 50 {
		t.Errorf("found only %d examples", found)
	}
}
