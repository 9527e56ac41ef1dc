package kubecmd

import (
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"
)

// setTexts sets the values configText and files.
func (f *fixture) setTexts(text string, files map[string]string) {
	f.release.Files = f.t.TempDir()
	f.write(filepath.Join(f.release.Files, configTextFile), text)
	for name, content := range files {
		f.write(filepath.Join(f.release.Files, name), content)
	}
}

// flatten returns the tags and literal values of a YAML tree.
func flatten(n *yaml.Node) []string {
	all := []string{n.Tag + " " + n.Value}
	for _, inner := range n.Content {
		all = append(all, flatten(inner)...)
	}
	return append(all, "end")
}

func TestTextReachesTheNodeAsWritten(t *testing.T) {
	texts := []string{"lists:\n  no: [no, 0660, 1.10, 1e3, 2026-12-31, 12345678901234567890, '', a:25] # comment\n  empty: {file: }\n" +
		"  blocks:\n    - >\n      folded\n        indented\n      end\n    - |+\n\n      kept\n\n"}
	examples, err := filepath.Glob("../../../deploy/examples/*/quorumta.yaml")
	if len(examples) == 0 {
		t.Fatalf("no examples found: %v", err)
	}
	f := newFixture(t)
	for _, path := range examples {
		if _, rest, ok := strings.Cut(f.read(path), "\npolicy:"); ok {
			texts = append(texts, "policy:"+rest)
		}
	}
	for _, text := range texts {
		f.setTexts(text, nil)
		dir := t.TempDir()
		f.must(f.release.writeConfig(dir, ""))
		var written, installed yaml.Node
		f.must(yaml.Unmarshal([]byte(text), &written))
		f.must(yaml.Unmarshal([]byte(f.read(filepath.Join(dir, configFile))), &installed))
		for _, section := range []string{"lists", "policy", "routers", "transports", "rewrites"} {
			want := yamlChild(&written, section)
			if got := flatten(yamlChild(&installed, section)); !want.IsZero() && !reflect.DeepEqual(got, flatten(want)) {
				t.Errorf("%s is %q, want %q", section, got, flatten(want))
			}
		}
	}
}

func TestFilesFollowTheValues(t *testing.T) {
	f := newFixture(t)
	f.setTexts("include: parts/*.yaml\ncluster: {zone: fra}\ntls:\nlookups: [{name: a, file: tables/aliases}]\n",
		map[string]string{"tables/aliases": "root: ann@corp.example\n", "parts/routers.yaml": "routers: [{name: own, mx: {}}]"})
	f.must(f.check())
	f.must(f.prepare())
	file, err := f.release.inspectInstalled()
	f.must(err)
	if len(file.Routers) != 1 || file.Routers[0].Name != "own" || file.Cluster.Zone != "fra" || len(file.Cluster.Members) != 3 || file.TLS.Cert == "" {
		t.Errorf("the text was not merged with the chart's settings:\n%s", f.read(f.etc(configFile)))
	}
	if got := f.read(f.etc("tables/aliases")); got != "root: ann@corp.example\n" {
		t.Errorf("the table is %q", got)
	}
	f.must(os.MkdirAll(filepath.Join(file.DataDir, "log"), 0o700))
	f.release.Files = ""
	f.must(f.prepare())
	if exists(f.etc("tables")) {
		t.Error("the table of the previous revision is still on the volume")
	}
}

func TestHookRefusesInvalidText(t *testing.T) {
	f := newFixture(t)
	for text, want := range map[string]string{
		"# comment\n\nlistners: []":          "configText:3:1",
		"limits: {}\nlimits: {}":             "duplicate key",
		"limits: {}\n---\nrouters: []":       "more than one YAML document",
		"quorumta.yaml":                      "--set-file",
		"data: /tmp/queue":                   "configText sets data",
		"admin: {metrics: '127.0.0.1:9125'}": "config.admin.metrics",
		"include: absent/*.yaml":             "does not exist",
		"lookups: [{name: a, file: absent}]": "absent",
	} {
		f.setTexts(text, nil)
		f.mustFail(f.check(), want)
	}
	for _, name := range []string{caFile, "mail-2.key", configFile, "pushed-files/x"} {
		f.setTexts("", map[string]string{name: ""})
		f.mustFail(f.check(), "the node's own files")
	}
}
