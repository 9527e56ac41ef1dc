package kubecmd

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"quorumta/cluster/identity"
	"quorumta/node/setup"
)

// expectAgentToStopNode runs one round of an agent whose node does not respond.
func (f *fixture) expectAgentToStopNode() {
	f.t.Helper()
	file, err := f.release.inspectInstalled()
	f.must(err)
	file.Admin.Socket = filepath.Join(f.t.TempDir(), "admin.sock")
	f.putPods("RRR", "")
	f.must(agent{release: &f.release, file: file}.runRound(f.t.Context()))
	own, err := findObject[kubePod](f.t.Context(), f.release.api, "mail-0")
	if err != nil || own != nil || !exists(stopMarker(file)) {
		f.t.Errorf("the agent did not stop its node at once (%v)", err)
	}
}

func TestMaintenanceHoldsThePod(t *testing.T) {
	f := newFixture(t)
	f.maintenance = true
	f.must(f.check())
	f.mustFail(f.prepare(), "held for maintenance")
	first, err := setup.ReadFirstStart(f.release.configDir(), "mail-0")
	f.must(err)
	for _, name := range f.release.podNames() {
		if want := f.secret(name).firstStart().Incarnations[name]; first.Incarnations[name] != want {
			t.Errorf("a restore would give %s the incarnation %q, want %q", name, first.Incarnations[name], want)
		}
	}
	f.maintenance = false
	f.must(f.check())
	f.must(f.prepare())

	f.maintenance = true
	f.putPods("-RR", "")
	f.must(f.check()) // although the cluster is degraded
	f.expectAgentToStopNode()
}

func TestSupersededDataDoesNotRun(t *testing.T) {
	f := newFixture(t)
	f.must(f.check())
	f.must(f.prepare())
	data := filepath.Join(f.release.Volume, "data")
	f.must(os.Mkdir(data, 0o700))
	_, err := identity.Open(identity.Options{FS: vfs.Default, Dir: data, Name: "mail-0", Cluster: "b", Incarnation: "1"})
	f.must(err)
	f.must(f.release.setState(t.Context(), map[string]string{keyBootstrap: bootstrapUsed, keyRecoveries: "a=b"}))
	f.must(f.prepare())

	f.must(f.release.setState(t.Context(), map[string]string{keyRecoveries: "a=b b=c"}))
	f.expectAgentToStopNode()
	f.mustFail(f.prepare(), "no running node has admitted")
	if kept, _ := filepath.Glob(data + ".old-*/id"); len(kept) != 1 || exists(data) {
		t.Errorf("the data was not moved aside: %v", kept)
	}

	f.must(f.release.setState(t.Context(), map[string]string{keyBootstrap: bootstrapAllowed}))
	f.must(f.prepare())
	if got := f.state()[keyRecoveries]; got != "" {
		t.Errorf("a new cluster, which may reuse an ID, inherits the recoveries %q", got)
	}
}

func TestClaimKeepsItsOtherOptions(t *testing.T) {
	f := newFixture(t)
	f.put("persistentvolumeclaims/data-mail-0", object{
		"metadata": object{"name": "data-mail-0", "annotations": object{argoSyncOptions: "Validate=false, Prune=false"}},
	})
	f.must(f.release.protectClaim(t.Context()))
	claim, err := getObject[volumeClaim](t.Context(), f.release.api, "data-mail-0")
	if got := claim.Annotations[argoSyncOptions]; got != "Validate=false,Prune=false,Delete=false" {
		t.Errorf("the options are %q (%v)", got, err)
	}
}
