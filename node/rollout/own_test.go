package rollout

import (
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"quorumta/config"
	"quorumta/toolchain/compile"
)

func TestIgnoredSettingsAreThoseThatDifferFromRunning(t *testing.T) {
	const (
		zoneA, zoneB = "node: n1\ncluster: {zone: a}\n", "node: n1\ncluster: {zone: b}\n"
		other        = "node: n2\nhostname: b.example\ncluster: {zone: b, tls: {cert: n2.pem}}\n"
		one, two     = "listeners: [{name: mx, tls: offer}]\n", "listeners: [{name: mx, tls: offer}, {name: sub}]\n"
	)
	for _, x := range []struct {
		name, reloaded, restart, pushed, want string
	}{
		{"reloaded listener", zoneA + two, "", zoneA + two, ""},
		{"shared key waits for a restart", zoneA + two, "keep.free_disk", zoneA + two, ""},
		{"own key waits for a restart", zoneB + two, "cluster.zone", zoneB + two, "cluster.zone"},
		{"file has the value before the restart", zoneB + two, "cluster.zone", zoneA + two, ""},
		{"listener waits for a restart", zoneA + two, "listeners", zoneA + two, "listeners[sub].name"},
		{"file lacks the reloaded listener", zoneA + two, "keep.free_disk", zoneA + one, "listeners[sub].name"},
		{"another node's file", zoneA + one, "", other + one, ""},
		{"another node's file with a new listener", zoneA + one, "", other + two, "listeners[sub].name"},
		{"own file with a new host name", zoneA + one, "", zoneA + one + "hostname: b.example\n", "hostname"},
	} {
		synctest.Test(t, func(t *testing.T) {
			n := newFakeCluster(t, 1).nodes[0]
			n.writeFile(x.reloaded + sharedText(0))
			n.RecordLoaded(n.runningDigest(), strings.Fields(x.restart))
			node, _, err := config.SplitText(nil, []byte(x.pushed))
			if err != nil {
				t.Fatal(err)
			}
			ignored, err := n.ignoredSettings(node)
			if got := compile.SettingLocations(ignored); err != nil || !slices.Equal(got, strings.Fields(x.want)) {
				t.Errorf("%s: ignoredSettings() = %q, %v; want %q", x.name, got, err, x.want)
			}
			if own := n.ownSettings().Text; x.restart == "keep.free_disk" && !strings.Contains(string(own), "sub") {
				t.Errorf("%s: previews lack the reloaded listener:\n%s", x.name, own)
			}
		})
	}
}
