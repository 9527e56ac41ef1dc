package setup

import (
	"errors"
	"maps"
	"net/netip"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"go.yaml.in/yaml/v3"

	"quorumta/config"
	"quorumta/config/strict"
	"quorumta/internal/testenv"
)

// usualSetups returns the paths of the configurations that init writes with the fewest and with the most flags.
func usualSetups(t *testing.T) map[string]string {
	t.Helper()
	key := SigningKey{Domain: "corp.example", Selector: "s1"}
	local, hosts := plan(t), Plan{Dir: t.TempDir(), Domain: "corp.example", Now: time.Now()}
	hosts.Nodes = PlanNodesOnHosts(map[string]string{"n1": "10.0.0.1"}, []string{"n1"}, 7900)
	err := errors.Join(key.GenerateEd25519(), Write(local), Write(hosts))
	full := Machine{Hostname: "mx1.corp.example", State: StateDir, Run: RunDir,
		Dir: t.TempDir(), Nodes: PlanMachineNode("10.0.0.1", 7900), Now: time.Now(), Trust: []netip.Prefix{netip.MustParsePrefix("10.20.0.0/16")},
		Smarthost: "smtp.isp.example:587",
		Login:     &SmarthostLogin{"relay", []byte("sesame\n")}, Submission: true, Web: true, Signed: true, DKIM: []SigningKey{key}}
	path, also := full.Write()
	if err = errors.Join(err, also); err != nil {
		t.Fatal(err)
	}
	return map[string]string{
		"one host": filepath.Join(local.Dir, "n1", configFile), "own hosts": filepath.Join(hosts.Dir, "n1", configFile), "everything": path,
	}
}

// manualFragments maps each example of a node's configuration to its page.
func manualFragments(t *testing.T) map[string]string {
	t.Helper()
	pages, _ := filepath.Glob("../../docs/*.md") // the pattern is valid
	fragments := map[string]string{}
	for _, path := range append(pages, "../../README.md") {
		page, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		for _, m := range regexp.MustCompile("(?ms)^ *```ya?ml\n(.*?)^ *```").FindAllStringSubmatch(string(page), -1) {
			if !strings.HasPrefix(m[1], "nodes:") && !strings.HasPrefix(m[1], "# values.yaml") { // for the sendmail command and for Helm
				fragments[m[1]] = filepath.Base(path)
			}
		}
	}
	if len(fragments) < 50 {
		t.Fatalf("found only %d examples", len(fragments))
	}
	return fragments
}

// addFragment adds settings to a configuration as docs/configuration.md describes it.
func addFragment(sections, fragment map[string]any) {
	for key, value := range fragment {
		section, _ := sections[key].(map[string]any)
		more, isSection := value.(map[string]any)
		own, _ := sections[key].([]any)
		entries, _ := value.([]any)
		if isSection && section != nil {
			addFragment(section, more)
			continue
		}
		for _, entry := range own {
			if fields, ok := entry.(map[string]any); ok && !slices.ContainsFunc(entries, func(x any) bool { return replaces(x, fields) }) {
				entries = append(entries, entry)
				value = entries
			}
		}
		sections[key] = value
	}
}

// replaces reports whether a new list entry has the name or the port of an old one.
func replaces(entry any, old map[string]any) bool {
	fields, _ := entry.(map[string]any)
	port := func(fields map[string]any) string {
		address, _ := fields["address"].(string)
		return address[strings.LastIndexByte(address, ':')+1:]
	}
	return fields["name"] == old["name"] || port(old) != "" && port(fields) == port(old)
}

// Every example in the manual loads on top of the output of init. Only the files that it names may be missing.
func TestManualFragmentsFitTheUsualSetups(t *testing.T) {
	testenv.SkipIfShort(t, "loads hundreds of configurations")
	t.Setenv("MAIL_NAME", "relay.example")
	t.Setenv("MAIL_NETS", "192.0.2.0/24")
	fragments := manualFragments(t)
	for name, path := range usualSetups(t) {
		base, err := os.ReadFile(path)
		if f, also := config.Load(path, ""); errors.Join(err, also) != nil {
			t.Fatalf("%s: %v\n%s", name, errors.Join(err, also), base)
		} else if warnings := f.Warnings(); len(warnings) > 0 {
			t.Errorf("%s has warnings: %q", name, warnings)
		}
		for _, fragment := range slices.Sorted(maps.Keys(fragments)) {
			var sections, added map[string]any
			if err := errors.Join(yaml.Unmarshal(base, &sections), yaml.Unmarshal([]byte(fragment), &added)); err != nil {
				t.Fatalf("%s:\n%s%v", fragments[fragment], fragment, err)
			}
			addFragment(sections, added)
			text, _ := yaml.Marshal(sections) // it was decoded from YAML
			var faults strict.ConfigErrors
			if _, err := config.LoadText(text, path, config.Options{Node: ""}); err != nil && !errors.As(err, &faults) {
				t.Fatal(err)
			}
			for _, fault := range faults {
				if !strings.Contains(fault.String(), ": cannot read ") {
					t.Errorf("%s, on top of %s:\n%s%v", fragments[fragment], name, fragment, fault)
				}
			}
		}
	}
}
