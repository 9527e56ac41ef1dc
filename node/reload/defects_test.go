package reload

import (
	"encoding/json"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"quorumta/config"
	"quorumta/config/strict"
)

// buildWithDefects is like buildByHostname. Each label of the host name that starts with "bad" is a defect, and so is
// each such line of the table. A line that starts with "wide" causes a defect in the settings.
func buildWithDefects(text []byte, path string, o config.Options) (*config.File, Findings, error) {
	f, found, err := buildByHostname(text, path, o)
	if err != nil {
		return nil, found, err
	}
	var defects []strict.Finding
	add := func(file, key string, inTable bool) {
		defects = append(defects, strict.Finding{File: file, Message: key, IsDefect: true, InTable: inTable, Key: key})
	}
	for label := range strings.SplitSeq(f.Hostname, ".") {
		if strings.HasPrefix(label, "bad") {
			add(path, label, false)
		}
	}
	table, err := os.ReadFile(f.Lookups[0].File)
	for word := range strings.FieldsSeq(string(table)) {
		if strings.HasPrefix(word, "bad") {
			add(f.Lookups[0].File, word, true)
		} else if strings.HasPrefix(word, "wide") {
			add(path, "relay/"+word, false)
		}
	}
	found.Defects = func() []strict.Finding { return defects }
	return f, found, err
}

func (n *testNode) newDefectGate() *Validator {
	g := n.newGate()
	g.o.Build = buildWithDefects
	return g
}

// start starts a node with the host name in its file, and returns its gate and the host name that it runs.
func (n *testNode) start(hostname string) (*Validator, string) {
	n.Helper()
	n.write("quorumta.yaml", n.settings(hostname))
	g := n.newDefectGate()
	s, err := g.Select()
	if err != nil {
		n.Fatalf("the node does not start with %s: %v", hostname, err)
	}
	g.RecordStart(s, slog.New(slog.DiscardHandler))
	return g, s.File.Hostname
}

// load writes settings with the host name to a file, and returns them with their defects.
func (n *testNode) load(name, hostname string) (*config.File, []strict.Finding) {
	n.Helper()
	n.write(name, n.settings(hostname))
	f, found, err := buildWithDefects([]byte(n.settings(hostname)), filepath.Join(n.dir, name), config.Options{})
	if err != nil {
		n.Fatal(err)
	}
	return f, found.Defects()
}

// expectKeys fails unless the findings have the keys in want, which are separated by spaces.
func (n *testNode) expectKeys(what string, findings []strict.Finding, want string) {
	n.Helper()
	var keys []string
	for _, x := range findings {
		keys = append(keys, x.Key)
	}
	if got := strings.Join(keys, " "); got != want {
		n.Errorf("%s, %s: got %q, want %q", n.cluster, what, got, want)
	}
}

// expectChecked fails unless another process finds the new defects in want in a file with this host name.
func (n *testNode) expectChecked(name, hostname, want string) {
	n.Helper()
	f, defects := n.load(name, hostname)
	g := NewValidator(Options{Path: f.Path(), Build: buildWithDefects})
	n.expectKeys("check of "+hostname+" in "+name, g.NewDefectsInFile(f, defects), want)
}

func TestOnlyNewDefectsNeedForce(t *testing.T) {
	for _, cluster := range []string{clustered, standalone, deployed} {
		n := newTestNode(t, cluster)
		n.expectChecked("quorumta.yaml", "bad1", "bad1")
		g, _ := n.start("bad1")
		for _, step := range []struct {
			hostname string
			route    Trigger
			refused  string
			running  string
		}{
			{"bad1", TriggerReload, "", "bad1"},
			{"other.bad1", TriggerReload, "", "bad1"},
			{"bad1.bad2.bad3", TriggerReload, "bad2 bad3", "bad1"},
			{"bad1.bad2.bad3", TriggerPartial, "bad2 bad3", "bad1"},
			{"bad1.bad2", TriggerForce, "", "bad1 bad2"},
			{"bad2.other", TriggerReload, "", "bad2"},
			{"bad2.bad1", TriggerReload, "bad1", "bad2"},
			{"bad4", TriggerPush, "", "bad4"},
			{"good", TriggerReload, "", ""},
		} {
			if step.route == TriggerReload {
				n.expectChecked("staged.yaml", step.hostname, step.refused)
				n.expectChecked("quorumta.yaml", step.hostname, step.refused)
			}
			n.write("quorumta.yaml", n.settings(step.hostname))
			err := g.Reload(step.route, nil, installNothing)
			got := strings.ReplaceAll(strings.Join(errorMessages(err), ""), g.path+": ", "")
			if got != strings.ReplaceAll(step.refused, " ", "\n") || NeedsForce(err) != (err != nil) {
				t.Errorf("%s: loading %s by route %d: %v, want a refusal of %q", cluster, step.hostname, step.route, err, step.refused)
			}
			n.expectKeys("running after "+step.hostname, g.Defects(), step.running)
		}
	}
}

func TestDefectsStopNoStart(t *testing.T) {
	for _, c := range []struct{ cluster, accepted, file, want string }{
		{clustered, "good", "bad1", "good"},
		{clustered, "bad1", "other.bad1", "other.bad1"},
		{clustered, "old-fatal", "bad1", "bad1"},
		{deployed, "good", "bad1", "bad1"},
	} {
		n := newTestNode(t, c.cluster)
		g, _ := n.start("first")
		n.write("quorumta.yaml", n.settings(c.accepted))
		if err := g.Reload(TriggerForce, nil, installNothing); err != nil {
			t.Fatal(err)
		}
		if _, got := n.start(c.file); got != c.want {
			t.Errorf("%+v: the node starts with %s", c, got)
		}
	}
}

func TestChangeCanBeADefectByItself(t *testing.T) {
	n := newTestNode(t, standalone)
	compare := func(previous, next *config.File) []strict.Finding {
		if previous.Hostname == next.Hostname {
			return nil
		}
		return []strict.Finding{{Message: "moved", IsDefect: true, Key: "moved"}}
	}
	g, _ := n.start("here")
	g.o.Compare = compare
	g.o.Load = config.Decode
	f, _ := n.load("quorumta.yaml", "there")
	added, _ := g.ClassifyVersionDefects(f, nil, true)
	n.expectKeys("push", added, "moved")
	n.expectKeys("check", NewValidator(g.o).NewDefectsInFile(f, nil), "moved")
	if s, err := NewValidator(g.o).Select(); err != nil || s.File.Hostname != "here" {
		t.Errorf("Select() = %+v, %v; want the accepted settings", s, err)
	}
	if err := g.Reload(TriggerReload, nil, installNothing); !NeedsForce(err) {
		t.Errorf("Reload() = %v, want it to need force", err)
	}
	if err := g.Reload(TriggerForce, nil, installNothing); err != nil {
		t.Fatal(err)
	}
	n.expectKeys("check after force", NewValidator(g.o).NewDefectsInFile(f, nil), "")
}

func TestDefectsFromBeforeAnUpgradeAreOld(t *testing.T) {
	for _, cluster := range []string{clustered, deployed} {
		n := newTestNode(t, cluster)
		n.write("access", firstTable+"bad-line REJECT\n")
		n.start("bad1")
		old := readRecord(n.dir)
		old.Defects = nil
		text, _ := json.Marshal(old) // it has been read as JSON
		n.write(recordFile, string(text))

		n.expectChecked("quorumta.yaml", "bad1", "")
		n.expectChecked("staged.yaml", "other.bad1", "")
		n.expectChecked("staged.yaml", "bad1.bad2", "bad2")
		g, got := n.start("other.bad1")
		if got != "other.bad1" {
			t.Errorf("%s: the node starts with %s, want the unrelated edit", cluster, got)
		}
		if err := g.Reload(TriggerReload, nil, installNothing); err != nil || len(g.IneffectiveLines()) > 0 {
			t.Errorf("%s: Reload() = %v with %v, want no objection", cluster, err, g.IneffectiveLines())
		}
		n.expectKeys("running", g.Defects(), "bad1 bad-line")
	}
}

func TestUselessLineIsLoadedAndReportedOnce(t *testing.T) {
	for _, cluster := range []string{standalone, deployed} {
		for _, polled := range []bool{false, true} {
			n := newTestNode(t, cluster)
			n.write("access", firstTable+"bad-old REJECT\n")
			g, _ := n.start("good")
			n.write("access", "bad-new REJECT\n"+firstTable+"bad-old REJECT\n")
			if polled {
				if err := g.Admit(filepath.Join(n.dir, "access")); err != nil {
					t.Fatal(err)
				}
				n.expectKeys("running", g.Defects(), "bad-new bad-old")
				g, _ = n.start("good")
				f, defects := n.load("staged.yaml", "good")
				added, _ := g.ClassifyVersionDefects(f, defects, false)
				n.expectKeys("another node's push", added, "")
			}
			n.expectChecked("quorumta.yaml", "good", "bad-new")
			f, defects := n.load("quorumta.yaml", "good")
			added, _ := g.ClassifyVersionDefects(f, defects, true)
			n.expectKeys("apply", added, "bad-new")
			for _, want := range []string{"bad-new", ""} {
				if err := g.Reload(TriggerReload, nil, installNothing); err != nil {
					t.Fatal(err)
				}
				n.expectKeys(fmt.Sprint("reload, polled: ", polled), g.IneffectiveLines(), want)
			}
		}
	}
}

func TestTableCannotAddADefectToTheSettings(t *testing.T) {
	for _, cluster := range []string{standalone, deployed} {
		n := newTestNode(t, cluster)
		g, _ := n.start("good")
		n.write("access", firstTable+"wide OK\n")
		if err := g.Admit(filepath.Join(n.dir, "access")); err == nil {
			t.Errorf("%s: the table was admitted", cluster)
		}
		if err := g.Reload(TriggerReload, nil, installNothing); !NeedsForce(err) {
			t.Errorf("%s: Reload() = %v, want it to need force", cluster, err)
		}
		n.expectKeys("running", g.Defects(), "")
		if err := g.Reload(TriggerForce, nil, installNothing); err != nil {
			t.Fatal(err)
		}
		g, _ = n.start("good")
		n.expectKeys("running after force and a restart", g.Defects(), "relay/wide")
	}
}

func TestNewDefectIsNamedBehindManyOldOnes(t *testing.T) {
	n := newTestNode(t, standalone)
	var lines strings.Builder
	for i := range 3 * maxPerTable {
		fmt.Fprintf(&lines, "bad%d REJECT\n", i)
	}
	n.write("access", lines.String())
	g, _ := n.start("good")
	if got := DescribeFindings(g.Defects()); len(got) != maxPerTable+1 || !strings.HasSuffix(got[maxPerTable], "20 more") {
		t.Errorf("Describe() = %q, want the first lines and a count", got)
	}
	n.write("access", lines.String()+"bad-last REJECT\n")
	n.expectChecked("quorumta.yaml", "good", "bad-last")
}
