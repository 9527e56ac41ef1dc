package config

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"quorumta/config/strict"
	"quorumta/config/value"
)

// writeSiblings writes files by their paths relative to a configuration file.
func writeSiblings(t *testing.T, path string, files map[string]string) {
	t.Helper()
	for name, text := range files {
		name = filepath.Join(filepath.Dir(path), name)
		if err := os.MkdirAll(filepath.Dir(name), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(name, []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
}

// TestIncludesEqualSingleFile checks that splitting a configuration into files does not change it.
func TestIncludesEqualSingleFile(t *testing.T) {
	whole, err := Load(writeConfig(t, example), "")
	if err != nil {
		t.Fatal(err)
	}
	const (
		spam    = "    - {name: spam, if: rcpt.local == \"trap\", do: reject, reply: 550 5.7.1 no}\n"
		inbound = "    - {name: inbound, if: rcpt.domain in lists.ours, do: accept}\n"
		nets    = `nets:  {trusted: [127.0.0.0/8, "::1", 10.20.0.0/16], balancers: [10.0.0.250]}` + "\n"
		lists   = "lists: {ours: [corp.example, example.com]}\n"
		log     = "log: {format: json, level: debug}\n"
		tls     = "tls: {cert: mx.pem, key: mx.key}\n"
	)
	text := strings.Replace(example, spam+inbound, "    - include: rules/*.yaml\n", 1)
	for _, section := range []string{nets, lists, log, tls} {
		text = strings.Replace(text, section, "", 1)
	}
	path := writeConfig(t, text+"include: [sections/names.yaml, 'tls*']\n")
	writeSiblings(t, path, map[string]string{
		"rules/10-spam.yaml":     "# those that nobody wants\n" + spam,
		"rules/20-rest.yaml":     "- include: ../more/*\n",
		"rules/.30-old.yaml":     "- {broken",
		"rules/30-none.yaml":     "# nothing yet\n",
		"rules/40-folder.yaml/x": "",
		"more/inbound":           "\uFEFF" + strings.ReplaceAll(inbound, "\n", "\r\n"),
		"sections/names.yaml":    nets + "include: lists.yaml\n" + log,
		"sections/lists.yaml":    "lists:\n  ours:\n  - include: ours\n  - example.com\n",
		"sections/ours":          "- corp.example\n",
		"tls.yaml":               tls,
	})
	f, err := Load(path, "")
	if err != nil {
		t.Fatal(err)
	}
	same := cmp.Options{cmpopts.IgnoreUnexported(File{}), cmp.Comparer(func(a, b value.Prefix) bool { return a == b }), cmp.FilterPath(func(p cmp.Path) bool {
		return p.Last().Type().Kind().String() == "string"
	}, cmp.Comparer(func(a, b string) bool { return filepath.Base(a) == filepath.Base(b) }))}
	if d := cmp.Diff(whole, f, same); d != "" {
		t.Error(d)
	}
	if f.TLS.Cert != filepath.Join(filepath.Dir(path), "mx.pem") {
		t.Errorf("tls.cert = %s, want a path relative to the main file", f.TLS.Cert)
	}
	if len(f.Files()) != 9 || f.Files()[0] != path || len(f.Warnings()) != 0 {
		t.Errorf("Files(), Warnings() = %v, %v; want 9 files and no warnings", f.Files(), f.Warnings())
	}
	// The shared part has its includes expanded.
	shared, err := f.MarshalShared()
	if err != nil || strings.Contains(string(shared), "include") || !strings.Contains(string(shared), "name: spam") {
		t.Errorf("Shared() returned error %v, want includes expanded:\n%s", err, shared)
	}
}

// TestErrorsNameIncludedFile checks that every kind of error points into the file that contains it.
func TestErrorsNameIncludedFile(t *testing.T) {
	const rows = "    - {name: spam, if: rcpt.local == \"trap\", do: reject, reply: 550 5.7.1 no}\n"
	for name, x := range map[string]struct {
		pattern string
		files   map[string]string
		want    string
	}{
		"a key": {
			"a.yaml", map[string]string{"a.yaml": "- name: x\n  iff: true\n  do: accept\n"}, `a.yaml:2:3: unknown key "iff"; did you mean if?`,
		},
		"a value": {"a.yaml", map[string]string{"a.yaml": "- {name: x, do: accept, reply: no}\n"}, `a.yaml:1:32: "no" is not a valid value`},
		"a check": {"a.yaml", map[string]string{"a.yaml": "\n- {name: x, do: perhaps}\n"}, `a.yaml:2:17: "perhaps" is not a valid value`},
		"a condition": {
			"a.yaml", map[string]string{"a.yaml": "- name: x\n  do: accept\n  if: rcpt.domian == \"x\"\n"}, `a.yaml:3:7: unknown name rcpt.domian`,
		},
		"a name twice": {"a.yaml", map[string]string{"a.yaml": "- {name: inside, do: accept}\n"}, `a.yaml:1:10: the name inside is used more than once`},
		"no YAML":      {"a.yaml", map[string]string{"a.yaml": "- {name: x\n"}, `a.yaml:1:3: invalid YAML: the { is not closed`},
		"no UTF-8":     {"a.yaml", map[string]string{"a.yaml": "# x\n- {name: \xfc}\n"}, `a.yaml:2:1: the line is not valid UTF-8`},
		"two documents": {
			"a.yaml", map[string]string{"a.yaml": "- {name: x}\n---\n- {name: y}\n"}, `a.yaml:2:1: the file contains more than one YAML document`,
		},
		"no list": {
			"a.yaml", map[string]string{"a.yaml": "name: x\ndo: accept\n"},
			`a.yaml:1:1: this included file must contain a list; the file is included in the list at `,
		},
		"no file":           {"a.yaml", nil, `quorumta.yaml:21:17: cannot read `},
		"a folder":          {"rules", map[string]string{"rules/x": ""}, `not a regular file (relative paths start`},
		"no pattern":        {"'[a'", nil, `quorumta.yaml:21:18: "[a" is not a valid glob pattern`},
		"no name":           {"''", nil, `quorumta.yaml:21:18: "include" has no file name`},
		"itself":            {"a.yaml", map[string]string{"a.yaml": "- include: ./b.yaml\n", "b.yaml": "\n- include: a.y*l\n"}, `b.yaml:2:12: `},
		"the first file":    {"quorumta.yaml", nil, `quorumta.yaml includes itself; the include chain is `},
		"too deep":          {"a0", deeplyNestedIncludes(), `a7:1:12: too many includes: the limits are 8 levels`},
		"more than include": {"a.yaml, name: x", map[string]string{"a.yaml": "[]"}, `quorumta.yaml:21:8: "include" must be the only key in its list entry`},
	} {
		t.Run(name, func(t *testing.T) {
			row := "    - {include: " + x.pattern + "}\n"
			path := writeConfig(t, strings.Replace(example, rows, row, 1))
			writeSiblings(t, path, x.files)
			_, err := Load(path, "")
			if err == nil || !strings.Contains(err.Error(), x.want) {
				t.Errorf("Load() = %v, want an error containing %s", err, x.want)
			}
		})
	}
}

func deeplyNestedIncludes() map[string]string {
	files := map[string]string{}
	for i := range 9 {
		files["a"+string(rune('0'+i))] = "- include: a" + string(rune('1'+i)) + "\n"
	}
	return files
}

// TestSectionInTwoFilesIsRejected checks that one file's section cannot silently replace another's.
func TestSectionInTwoFilesIsRejected(t *testing.T) {
	path := writeConfig(t, example+"include: '*.more'\n")
	writeSiblings(t, path, map[string]string{"a.more": "freeze: {auto_thaw: 1h}\n", "b.more": "\nlog: {level: info}\nfreeze: {}\n", "c.more": "- x\n"})
	_, err := Load(path, "")
	if err == nil {
		t.Fatal("Load() succeeded, want errors for duplicate sections")
	}
	for _, want := range []string{
		"b.more:2:1: the section \"log\" is already defined at ", "quorumta.yaml:31; define", "b.more:3:1: the section \"freeze\" is already defined at ",
		"a.more:1; define", "c.more:1:1: this included file must contain top-level sections",
	} {
		if !strings.Contains(err.Error(), want) {
			t.Errorf("Load() = %v, want an error containing %s", err, want)
		}
	}
}

// TestIncludeOfMissingDirectoryWarns checks that a pattern without matches warns only if its directory does
// not exist.
func TestIncludeOfMissingDirectoryWarns(t *testing.T) {
	path := writeConfig(t, strings.Replace(example, "  rcpt:\n", "  rcpt:\n    - include: ruels/*.yaml\n    - include: rules/*.yaml\n", 1))
	writeSiblings(t, path, map[string]string{"rules/x": ""})
	f, err := Load(path, "")
	if err != nil {
		t.Fatal(err)
	}
	if w := strict.Lines(f.Warnings()); len(w) != 1 || !strings.Contains(w[0], "quorumta.yaml:20: the include pattern ruels/*.yaml matches no files because the directory ") {
		t.Errorf("Warnings() = %q, want one about the missing directory", w)
	}
}

// TestFileFaultNamesIncludedFile covers the errors that components report after loading.
func TestFileFaultNamesIncludedFile(t *testing.T) {
	path := writeConfig(t, example+"include: dsn.more\nsites:\n- include: sites.more\n")
	writeSiblings(t, path, map[string]string{"dsn.more": "freeze: {auto_thaw: 1h}\n", "sites.more": "\n- {name: x, connections: 1}\n"})
	f, err := Load(path, "")
	if err != nil {
		t.Fatal(err)
	}
	for at, want := range map[string]string{
		"freeze.auto_thaw": "dsn.more:1:21: odd", "sites[0].connections": "sites.more:2:26: odd", "log.level": "quorumta.yaml:31:28: odd",
	} {
		if got := f.ErrorAt(at, "odd").Error(); !strings.HasSuffix(got, want) {
			t.Errorf("ErrorAt(%s) = %s, want suffix %s", at, got, want)
		}
		if holder := filepath.Base(f.FileContaining(at)); !strings.HasPrefix(want, holder+":") {
			t.Errorf("file containing %s = %s, want the file in %s", at, holder, want)
		}
	}
}

// TestEnvironmentValuesEqualLiterals checks that values from environment variables mean the same as literal
// ones.
func TestEnvironmentValuesEqualLiterals(t *testing.T) {
	path := writeConfig(t, example)
	whole, err := Load(path, "")
	if err != nil {
		t.Fatal(err)
	}
	text := example
	for i, x := range [][3]string{
		{"hostname: relay1.example.com", "hostname: ${env.V}", "relay1.example.com\n"},
		{"postmaster: postmaster@corp.example", "postmaster: postmaster@${env.V}", "corp.example"},
		{"{n1: 10.0.0.1:7900, n2: 10.0.0.2:7900, n3: 10.0.0.3:7900}", "${env.V}", "n1=10.0.0.1:7900,n2=10.0.0.2:7900 n3=10.0.0.3:7900"},
		{"replicas: 5", "replicas: ${env.V}", "5"},
		{"log_keep: 2GB", "log_keep: ${env.V}GB", "2"},
		{`[127.0.0.0/8, "::1", 10.20.0.0/16]`, `"127.0.0.0/8 ${env.V}"`, "::1, 10.20.0.0/16"},
		{"[corp.example, example.com]", `"${env.V}"`, " corp.example\texample.com "},
		{"key: mx.key}", `key: "${env.V}.key"}`, "mx"},
		{`address: ":25"`, `address: ":${env.V}"`, "25"},
		{"message: 50MB", `message: "${env.V}"`, "50000000"},
		{"[mail1.corp.example:25, [mail2.corp.example, \"[::1]:26\"]]", `["${env.V}:25", [mail2.corp.example, "[::1]:26"]]`, "mail1.corp.example"},
		{"trace: true", `trace: "${env.V}"`, "true"},
		{"warn_after: [4h]", `warn_after: "${env.V:-4h}"`, ""},
		{"submit_wait: 20s", "submit_wait: ${env.UNSET:-20s}", ""},
	} {
		name := "TEST_" + string(rune('A'+i))
		if !strings.Contains(text, x[0]) {
			t.Fatalf("the example has no %s", x[0])
		}
		text = strings.Replace(text, x[0], strings.Replace(x[1], "env.V", "env."+name, 1), 1)
		t.Setenv(name, x[2])
	}
	if err := os.WriteFile(path, []byte(text), 0o644); err != nil {
		t.Fatal(err)
	}
	f, err := Load(path, "")
	if err != nil {
		t.Fatal(err)
	}
	if d := cmp.Diff(whole, f, cmpopts.IgnoreUnexported(File{}), cmp.Comparer(func(a, b value.Prefix) bool { return a == b })); d != "" {
		t.Error(d)
	}
	// The shared part keeps the variable references.
	if shared, err := f.MarshalShared(); err != nil || !strings.Contains(string(shared), "${env.TEST_J}") || strings.Contains(string(shared), "50000000") {
		t.Errorf("Shared() returned error %v, want unexpanded variables:\n%s", err, shared)
	}
	if f.FileContaining("limits.message") != "" || f.FileContaining("limits.recipients") != path {
		t.Error("the source of a value is wrong: want no file for limits.message and the main file for limits.recipients")
	}
}

// TestEnvironmentValuesStayLiteralAndConcealed checks that a value is never parsed as YAML or an expression,
// and never appears in errors.
func TestEnvironmentValuesStayLiteralAndConcealed(t *testing.T) {
	for name, x := range map[string]struct{ old, text, value, want string }{
		"not set": {
			"hostname: relay1.example.com", "hostname: relay-${env.NOT_SET}", "",
			"quorumta.yaml:2:17: the environment variable NOT_SET is not set; set it in the node's environment, or give a default with ${env.NOT_SET:-DEFAULT}",
		},
		"empty": {
			"hostname: relay1.example.com", "hostname: ${env.TEST}", "", "quorumta.yaml:2:11: ${env.TEST} is empty: the key \"hostname\" is missing",
		},
		"empty size": {"message: 50MB", `message: "${env.TEST}"`, "", "${env.TEST} is empty; expected a size"},
		"a size":     {"message: 50MB", `message: "${env.TEST}"`, "5 sesame", `"${env.TEST}" is not a valid value; expected a size such as 512, 50KB`},
		"a choice":   {"level: debug", `level: "${env.TEST}"`, "loud", `"${env.TEST}" is not a valid value`},
		"a net":      {"[10.0.0.250]", `"${env.TEST}"`, "10.0.0.1 sesame", `"item 2 of ${env.TEST}" is not a valid value`},
		"YAML":       {"[10.0.0.250]", `"${env.TEST}"`, "[10.0.0.1]", `"${env.TEST}" is not a valid value`},
		"a tag":      {"level: debug", `level: "${env.TEST}"`, "!!str debug", `"${env.TEST}" is not a valid value`},
		"itself":     {"level: debug", `level: "${env.TEST}"`, "${env.TEST}", `is not a valid value`},
		"a condition": {
			"if: rcpt.domain in lists.ours, do", `if: "${env.TEST}", do`,
			"true", `quorumta.yaml:22:28: environment variables are written without ${…} inside an expression; write env.TEST`,
		},
		"a constant": {
			"if: rcpt.domain in lists.ours, do", `if: 'rcpt.domain == "${env.TEST}"', do`,
			"true", `quorumta.yaml:22:44: environment variables are written without ${…}`,
		},
		"a name": {
			"if: rcpt.domain in lists.ours, do", `if: rcpt.domain == env.NOT_SET, do`,
			"", "quorumta.yaml:22:42: the environment variable NOT_SET is not set; set it in the node's environment",
		},
		"of the shell":  {"hostname: relay1.example.com", "hostname: ${MAIL_NAME}", "", "environment variables are written as ${env.MAIL_NAME}"},
		"members":       {"{n1: 10.0.0.1:7900, n2: 10.0.0.2:7900, n3: 10.0.0.3:7900}", `"${env.TEST}"`, "10.0.0.1:7900", "write NAME=VALUE pairs"},
		"a section":     {"{history: 7d, free_disk: 5GB}", `"${env.TEST}"`, "{history: 7d}", "expected a mapping"},
		"a command":     {"[/usr/local/bin/archive, --for, \"${rcpt.address}\"]", `"${env.TEST}"`, "/bin/sh -c id", "expected a list"},
		"no UTF-8":      {"level: debug", `level: "${env.TEST}"`, "\xfc", "the environment variable TEST is not valid UTF-8"},
		"quoted":        {"level: debug", `level: "${env.TEST}"`, `se"sa\me`, `"${env.TEST}" is not a valid value`},
		"a name's part": {"[10.0.0.250]", `"${env.TEST}"`, "10.0.0.0/40", `"${env.TEST}" is not a valid value`},
	} {
		t.Run(name, func(t *testing.T) {
			if !strings.Contains(example, x.old) {
				t.Fatalf("the example has no %s", x.old)
			}
			t.Setenv("TEST", x.value)
			_, err := Load(writeConfig(t, strings.Replace(example, x.old, x.text, 1)), "")
			if err == nil || !strings.Contains(err.Error(), x.want) {
				t.Fatalf("Load() = %v, want an error containing %s", err, x.want)
			}
			if strings.Contains(err.Error(), "sesame") || strings.Count(err.Error(), "quorumta.yaml:") > 1 {
				t.Errorf("Load() = %v, want a single error without the variable's value", err)
			}
		})
	}
}
