package clustercmd

import (
	"strings"
	"testing"

	"quorumta/admin/api"
)

// Settings that must be identical but differ are printed with each node's value.
func TestStatusReportsDifferingSettings(t *testing.T) {
	node := func(name, digest string) api.Node {
		return api.Node{Name: name, Configuration: &api.Configuration{Digest: digest}}
	}
	witness := node("w", "cc")
	witness.Witness = true
	for _, c := range []struct {
		status api.Status
		want   []string
	}{
		{api.Status{Nodes: []api.Node{node("n1", "aa"), node("n2", "aa"), witness, {Name: "dead"}}}, nil},
		{
			api.Status{Nodes: []api.Node{node("n1", "bb"), node("n2", "aa"), node("n3", "aa")}},
			[]string{"different configurations: aa (n2, n3), bb (n1)", "quorumta apply"},
		},
		{
			api.Status{Differences: []api.SettingDifference{{Setting: "cluster.acknowledge", Text: "zones (n1, n2), majority (n3)"}}},
			[]string{"cluster.acknowledge", "zones (n1, n2), majority (n3)", "restart"},
		},
	} {
		var out strings.Builder
		printDifferences(&out, &c.status)
		if len(c.want) == 0 && out.Len() > 0 {
			t.Errorf("printDifferences() printed %q, want nothing", out.String())
		}
		for _, want := range c.want {
			if !strings.Contains(out.String(), want) {
				t.Errorf("printDifferences() printed %q, want it to contain %q", out.String(), want)
			}
		}
	}
}

// Once most nodes have replaced a push by their files, the node that still runs it is the one that differs.
func TestStatusMarksTheWrongNode(t *testing.T) {
	node := func(name, digest, mode string) api.Node {
		return api.Node{Name: name, Configuration: &api.Configuration{Digest: digest, ManagedBy: mode}}
	}
	status := &api.Status{
		Nodes:          []api.Node{node("n1", "new", ""), node("n2", "new", ""), node("n3", "old", "push")},
		Configurations: []api.StoredConfiguration{{Number: 7, Digest: "old"}}, Outdated: true,
		Drift: &api.Drift{Files: []api.FileDrift{{File: "quorumta.yaml", Differing: []string{"n3"}, Agreeing: []string{"n1", "n2"}}}, Unknown: []string{"n4"}},
	}
	if warnings := configWarnings(status.Nodes[0].LocalStatus, status); len(warnings) > 0 {
		t.Errorf("configWarnings() = %q for a node that is right", warnings)
	}
	var out strings.Builder
	printDifferences(&out, status)
	for _, want := range []string{"(7) is outdated", "file quorumta.yaml differs on n3 ", "not set (n1, n2), push (n3)", "the files of n4 were not compared"} {
		if !strings.Contains(out.String(), want) {
			t.Errorf("printDifferences() printed %q, want it to contain %q", out.String(), want)
		}
	}
}

func TestStatusRecommendsApplyOnlyWhereItWorks(t *testing.T) {
	differing := []string{"n1", "n2"}
	for _, c := range []struct {
		mode string
		file api.FileDrift
		want string
	}{
		{"push", api.FileDrift{File: "aliases", Differing: differing}, "apply"},
		{"", api.FileDrift{File: "aliases", Missing: []string{"n1"}, Agreeing: []string{"n2"}}, "apply"},
		{"files", api.FileDrift{File: "aliases", Differing: differing}, "reload"},
		{"push", api.FileDrift{File: "/etc/aliases", Differing: differing}, "reload"}, // as an older node reports it
		{"push", api.FileDrift{File: "mx.key", Differing: differing, NotPushed: true}, "reload"},
		{"push", api.FileDrift{File: "aliases", Missing: differing}, "reload"},
	} {
		node := api.Node{Name: "n1", Configuration: &api.Configuration{ManagedBy: c.mode}}
		var out strings.Builder
		printDifferences(&out, &api.Status{Nodes: []api.Node{node}, Drift: &api.Drift{Files: []api.FileDrift{c.file}}})
		if strings.Count(out.String(), "quorumta ") != 1 || !strings.Contains(out.String(), "quorumta "+c.want) {
			t.Errorf("mode %q: the status is %q, want only the advice to %s", c.mode, out.String(), c.want)
		}
	}
}
