package reload

import (
	"encoding/json"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"quorumta/config"
	"quorumta/config/strict"
	"quorumta/toolchain/relaycheck"
)

// testNode is a directory whose host name describes its settings: "fatal" and "open" have these faults, and one that
// starts with "trial" is unconfirmed.
type testNode struct {
	*testing.T
	dir, cluster string
	// confirmed is the host name of the last confirmed configuration.
	confirmed string
}

// The values of testNode.cluster.
const (
	clustered  = `{members: {n1: "10.0.0.1:7900", n2: "10.0.0.2:7900"}}`
	standalone = `{members: {n1: "127.0.0.1:7900"}}`
	deployed   = `{managed_by: files}`
)

const firstTable = "a.example REJECT\nb.example REJECT\n"

func newTestNode(t *testing.T, cluster string) *testNode {
	n := &testNode{T: t, dir: t.TempDir(), cluster: cluster, confirmed: "confirmed"}
	n.write("access", firstTable)
	return n
}

func (n *testNode) write(name, text string) {
	n.Helper()
	path := filepath.Join(n.dir, name)
	if err := errors.Join(os.WriteFile(path+".new", []byte(text), 0o600), os.Rename(path+".new", path)); err != nil {
		n.Fatal(err)
	}
}

func (n *testNode) settings(hostname string) string {
	return "node: n1\ndata: .\nlookups: [{name: access, file: access}]\ncluster: " + n.cluster + "\nhostname: " + hostname + "\n"
}

func buildByHostname(text []byte, path string, o config.Options) (*config.File, Findings, error) {
	f, err := config.Decode(text, path, o)
	var found Findings
	if err == nil && strings.HasSuffix(f.Hostname, "fatal") {
		found.Fatal = strict.ConfigErrors{{Message: "the key is invalid"}}
	}
	if err == nil && strings.HasPrefix(f.Hostname, "open") {
		found.OpenRelays = map[string]string{"mx": "an open relay"}
	}
	return f, found, err
}

func (n *testNode) newGate() *Validator {
	return NewValidator(Options{Path: filepath.Join(n.dir, "quorumta.yaml"), Build: buildByHostname, BeforeTrial: func(text []byte) ([]byte, error) {
		if strings.Contains(string(text), "hostname: trial") {
			return []byte(n.settings(n.confirmed)), nil
		}
		return nil, nil
	}})
}

// run returns the gate of a node that has accepted the settings with this host name.
func (n *testNode) run(hostname string) *Validator {
	n.Helper()
	n.write("quorumta.yaml", n.settings("first"))
	g := n.newGate()
	s, err := g.Select()
	if err != nil {
		n.Fatal(err)
	}
	g.RecordStart(s, slog.New(slog.DiscardHandler))
	n.write("quorumta.yaml", n.settings(hostname))
	if err := g.Reload(TriggerPush, nil, installNothing); err != nil {
		n.Fatal(err)
	}
	return g
}

func installNothing(*config.File) error { return nil }

func TestChoiceAtTheStart(t *testing.T) {
	files := []string{"new", "[", "fatal", "open", "trial", "trial-fatal"}
	for _, row := range []struct {
		clusters            []string
		accepted, confirmed string
		// want has the choice for each of files, or "-" if the node does not start.
		want string
	}{
		{[]string{clustered, standalone}, "", "confirmed", "new - - open confirmed confirmed"},
		{[]string{clustered, standalone}, "old", "confirmed", "new old old old confirmed old"},
		{[]string{clustered, standalone}, "old", "fatal", "new old old old - old"},
		{[]string{clustered, standalone}, "old-fatal", "confirmed", "new - - - confirmed confirmed"},
		{[]string{clustered, standalone}, "trial", "confirmed", "new confirmed confirmed confirmed confirmed confirmed"},
		{[]string{clustered, standalone}, "trial", "fatal", "new - - - - -"},
		{[]string{deployed}, "", "confirmed", "new - - open trial -"},
		{[]string{deployed}, "old", "confirmed", "new - - - trial -"},
	} {
		for _, cluster := range row.clusters {
			n := newTestNode(t, cluster)
			n.confirmed = row.confirmed
			if row.accepted != "" {
				n.run(row.accepted)
			}
			for i, want := range strings.Fields(row.want) {
				n.write("quorumta.yaml", n.settings(files[i]))
				got := "-"
				if s, err := n.newGate().Select(); err == nil {
					got = s.File.Hostname
				}
				if got != want {
					t.Errorf("%s with the file %q, after %q and %q: the node starts with %q, want %q",
						cluster, files[i], row.accepted, row.confirmed, got, want)
				}
				if p := n.newGate().PredictStart(); row.accepted != "" && files[i] != "[" && (p.Outcome == "") != (got == files[i]) {
					t.Errorf("%s with the file %q: the node starts with %q, but the prediction is %+v", cluster, files[i], got, p)
				}
			}
		}
	}
}

func TestEditedTableAtAStartAndAReload(t *testing.T) {
	for _, c := range []struct {
		text string
		// taken applies to a reload and a start, and takenIfDeployed to a start with managed_by: files.
		taken, takenIfDeployed bool
	}{
		{"# a.example REJECT\n", true, true},
		{firstTable + "c.example HOLD", true, true},
		{"a.example REJECT", true, true},
		{"b.example HOLD", true, true},
		{"a.example REJECT\n#", true, true},
		{"a.example REJECT\nb.exam", false, true},
		{"", false, true},
		{"<!DOCTYPE html>\n", false, false},
	} {
		for cluster, want := range map[string]bool{clustered: c.taken, deployed: c.takenIfDeployed} {
			n := newTestNode(t, cluster)
			g := n.run("old")
			n.write("access", c.text)
			path := filepath.Join(n.dir, "access")
			if g.Admit(path) == nil {
				t.Errorf("%s: %q is loaded without a request", cluster, c.text)
			}
			s, err := n.newGate().Select()
			if got := err == nil && s.File.Lookups[0].File == path; got != want {
				t.Errorf("%s: a start uses %q: %v, want %v (%v)", cluster, c.text, got, want, err)
			}
			if p := n.newGate().PredictStart(); (len(p.Errors) == 0) != want {
				t.Errorf("%s: the prediction for %q is %+v", cluster, c.text, p)
			}
			if err := g.Reload(TriggerReload, nil, installNothing); cluster == clustered && (err == nil) != want {
				t.Errorf("reloading %q: %v, want success: %v", c.text, err, want)
			}
		}
	}
}

func TestSocketThatCannotBeCreatedIsRejected(t *testing.T) {
	for path, usable := range map[string]bool{"mailq": true, "new/mailq": true, "access": false, "access/mailq": false} {
		n := newTestNode(t, standalone)
		g := n.run("old")
		n.write("quorumta.yaml", n.settings("new")+"admin: {queue: "+path+"}\n")
		if s, err := n.newGate().Select(); err != nil || (s.File.Hostname == "new") != usable {
			t.Errorf("%s: Select() = %+v, %v", path, s, err)
		}
		if found := g.Hazards(nil, g.path); (len(found) == 0) != usable {
			t.Errorf("%s: Hazards() = %q", path, found)
		}
		if err := g.Reload(TriggerReload, nil, installNothing); (err == nil) != usable {
			t.Errorf("%s: Reload() = %v", path, err)
		}
	}
}

func TestStartWithAnotherIdentityIsPredictedToFail(t *testing.T) {
	n := newTestNode(t, clustered)
	n.run("old")
	for old, edited := range map[string]string{"node: n1": "node: n2", "data: .": "data: elsewhere"} {
		n.write("quorumta.yaml", strings.Replace(n.settings("old"), old, edited, 1))
		if p := n.newGate().PredictStart(); len(p.Errors) == 0 {
			t.Errorf("%s: the prediction is %+v", edited, p)
		}
	}
}

// setRelayCheck rewrites the record as a release with this version of the check writes it.
func (n *testNode) setRelayCheck(version relaycheck.Version) {
	r := readRecord(n.dir)
	r.Profile.RelayCheck = version
	if version == 0 {
		r.Path = ""
	}
	text, err := json.Marshal(r)
	if err != nil {
		n.Fatal(err)
	}
	n.write(recordFile, string(text))
}

// The test node has no listener, so its record never says that one was open.
func TestFirstStartWithAStricterRelayCheck(t *testing.T) {
	for _, c := range []struct {
		cluster string
		version relaycheck.Version
		// want is the host name with which the node starts, or "-".
		before, after, table, want string
	}{
		{deployed, 0, "open", "open", firstTable, "open"},
		{deployed, relaycheck.VersionCurrent - 1, "open", "open", firstTable, "open"},
		{deployed, relaycheck.VersionCurrent - 1, "open", "open", firstTable + "c.example OK\n", "-"},
		{deployed, relaycheck.VersionCurrent - 1, "old", "open", firstTable, "-"},
		{deployed, relaycheck.VersionCurrent, "open", "open", firstTable, "-"},
		{deployed, relaycheck.VersionCurrent, "old", "open", firstTable, "-"},
		{clustered, 0, "open", "open", firstTable, "open"},
		{clustered, 0, "open", "open-renamed", firstTable, "open-renamed"},
		{clustered, relaycheck.VersionCurrent - 1, "old", "open", firstTable, "old"},
	} {
		n := newTestNode(t, c.cluster)
		n.run(c.before)
		n.setRelayCheck(c.version)
		n.write("access", c.table)
		n.write("quorumta.yaml", n.settings(c.after))
		got := "-"
		if s, err := n.newGate().Select(); err == nil {
			got = s.File.Hostname
		}
		if p := n.newGate().PredictStart(); got != c.want || (len(p.Errors) == 0) != (got == c.after) || (c.before == "old" && got == "-" && p.Forcible) {
			t.Errorf("%+v: the node starts with %q, and the prediction is %+v", c, got, p)
		}
		n.write("staged.yaml", n.settings(c.after))
		staged := n.newGate().o
		staged.Path = filepath.Join(n.dir, "staged.yaml")
		if p := NewValidator(staged).PredictStart(); p.Outcome != "" {
			t.Errorf("%+v: the prediction for a staged copy is %+v", c, p)
		}
	}
}
