package postfix

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"quorumta/internal/testenv"
)

// machineDefaults lists the parameters whose defaults depend on the machine.
var machineDefaults = []string{"alias_maps", "config_directory", "mail_version", "mydomain", "myhostname", "mynetworks"}

// The built-in defaults are those of the installed Postfix, and cover every parameter that a converter names.
func TestDefaultsAgreeWithPostconf(t *testing.T) {
	out, err := exec.CommandContext(t.Context(), testenv.RequireProgram(t, "postfix", "postconf"), "-d").Output()
	if err != nil {
		t.Fatal(err)
	}
	installed := map[string]string{}
	for line := range strings.Lines(string(out)) {
		name, value, _ := strings.Cut(line, " =")
		installed[name] = strings.TrimSpace(value)
	}
	read := map[string]bool{}
	for name := range parameterDefaults {
		read[name] = true
	}
	files, _ := filepath.Glob("*.go")
	for _, file := range files {
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		// instance.go is no converter: it gets its values from the installed postconf.
		if !slices.Contains([]string{"defaults.go", "server.go", "instance.go"}, file) && !strings.HasSuffix(file, "_test.go") {
			for _, m := range regexp.MustCompile(`"(\w+_\w+)"`).FindAllStringSubmatch(string(text), -1) {
				read[m[1]] = read[m[1]] || installed[m[1]] != ""
			}
		}
	}
	for name, is := range read {
		if is && !slices.Contains(machineDefaults, name) && !slices.Equal(splitList(parameterDefaults[name]), splitList(installed[name])) {
			t.Errorf("the default of %s is %q, but postconf -d has %q", name, parameterDefaults[name], installed[name])
		}
	}
}

// An import after Postfix has been removed gives the same configuration as one before.
func TestImportDoesNotNeedPostconf(t *testing.T) {
	postconf := testenv.RequireProgram(t, "postfix", "postconf")
	for _, level := range []string{"0", "2", "3.6"} {
		path := filepath.Join(t.TempDir(), "main.cf")
		text := "compatibility_level = " + level + "\nmyhostname = mx.corp.example\nmynetworks = 127.0.0.0/8\nrelayhost = [hub.corp.example]\n"
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		var results []string
		for _, program := range []string{postconf, ""} {
			r, err := Convert(Source{Main: path, Postconf: program, SendmailSocket: "/run/sendmail"})
			if err != nil {
				t.Fatal(err)
			}
			results = append(results, r.Format("", ""))
		}
		if !strings.Contains(results[1], "full_name: true") {
			t.Errorf("the sendmail command would omit the account's name from a generated From header:\n%s", results[1])
		}
		if results[0] != results[1] {
			t.Errorf("with postconf:\n%s\nwithout it:\n%s", results[0], results[1])
		}
	}
}
