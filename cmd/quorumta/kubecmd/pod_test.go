package kubecmd

import (
	"bytes"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"quorumta/config"
	"quorumta/node/setup"
)

func TestHookCreatesOnlyMissingSecrets(t *testing.T) {
	f := newFixture(t)
	f.must(f.check())
	first := f.secret("mail-0")
	f.put("secrets/mail-2", nil)
	f.must(f.check())
	again := f.secret("mail-2")
	if !maps.EqualFunc(first, f.secret("mail-0"), bytes.Equal) {
		t.Error("the hook changed an existing Secret")
	}
	if !bytes.Equal(again[caFile], first[caFile]) || again.firstStart().Cluster != first.firstStart().Cluster {
		t.Error("the second run generated a Secret for another cluster")
	}
	f.must(f.release.setState(t.Context(), map[string]string{keyBootstrap: bootstrapUsed}))
	f.put("secrets/mail-2", nil)
	f.must(f.check())
	if f.secret("mail-2") != nil || f.state()[keyBootstrap] != bootstrapUsed {
		t.Errorf("the hook prepared a second bootstrap; the state is %v", f.state())
	}
}

func TestHookRefusesInvalidConfiguration(t *testing.T) {
	f := newFixture(t)
	f.write(f.release.Source, testConfig+"listners: []\n")
	f.mustFail(f.check(), "listners")
	f.write(f.release.Source, strings.Replace(testConfig, "cert: mx.pem", "cert: /absent/tls.crt", 1))
	f.must(f.check()) // the installation may create the file's Secret
	f.putPods("RRR", "")
	f.mustFail(f.check(), "/absent/tls.crt")
	f.write(f.release.Source, testConfig+`dkim: [{name: d, if: 'true', selector: '"s"', key: '"/absent/" + from.domain + ".pem"'}]`+"\n")
	f.mustFail(f.check(), "/absent/*.pem")
}

func TestHookRefusesUnsafeUpgrades(t *testing.T) {
	const three, five = "mail-0 mail-1 mail-2", "mail-0 mail-1 mail-2 mail-3 mail-4"
	for _, c := range []struct{ name, pods, members, want string }{
		{"healthy", "RRR", three, ""},
		{"lowest pod is down", "-RR", three, "degraded"},
		{"middle pod is catching up", "RrR", three, "degraded"},
		{"highest pod is down", "RR-", three, ""},
		{"all pods are down", "---", three, ""},
		{"growing", "R", "mail-0", ""},
		{"shrinking", "RRRRR", five, "cluster remove mail-4"},
		{"shrinking while down", "-----", five, "cluster remove mail-4"},
		{"shrinking after the removal", "RRR--", three, ""},
		{"resizing with unknown members", "RRRRR", "", "nodes=5 first"},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			f := newFixture(t)
			f.put("configmaps/mail-state", object{"data": object{keyBootstrap: bootstrapUsed, keyMembers: c.members}})
			if f.putPods(c.pods, ""); c.want == "" {
				f.must(f.check())
			} else {
				f.mustFail(f.check(), c.want)
			}
		})
	}
}

func TestHookAdoptsOldReleases(t *testing.T) {
	for _, c := range []struct{ name, first, trusted, pods, wantBootstrap, wantTrusted string }{
		{"running", "yes", "10.0.0.0/8, 127.0.0.0/8", "RRR", bootstrapUsed, oldTrustedNetwork},
		{"upgraded before and down", "no", "192.0.2.0/24", "---", bootstrapUsed, ""},
		{"never ran", "yes", "192.0.2.0/24", "---", bootstrapAllowed, ""},
	} {
		f := newFixture(t)
		f.putOldRelease(c.first, c.trusted)
		f.putPods(c.pods, "")
		f.must(f.check())
		if got := f.state(); got[keyBootstrap] != c.wantBootstrap || got[keyTrusted] != c.wantTrusted {
			t.Errorf("%s: the state is %v, want bootstrap %q and trusted %q", c.name, got, c.wantBootstrap, c.wantTrusted)
		}
	}
}

func TestEmptyVolumeBootstrapsOnlyWithPermission(t *testing.T) {
	f := newFixture(t)
	f.mustFail(f.prepare(), "mail-state does not exist")
	f.must(f.check())
	f.must(f.prepare())
	if first, err := setup.ReadFirstStart(f.release.configDir(), "mail-0"); err != nil || len(first.Incarnations) != 3 {
		t.Fatalf("the first-start file is %+v (%v), want three initial members", first, err)
	}
	f.release.Volume, f.release.Founded = t.TempDir(), true
	f.mustFail(f.prepare(), "no running node has admitted")
	f.release.Founded = false
	f.must(f.release.setState(t.Context(), map[string]string{keyBootstrap: bootstrapUsed}))
	f.mustFail(f.prepare(), "no running node has admitted")
	if exists(f.release.configDir()) || string(f.secret("mail-join")["mail-0"]) != tokenRequest {
		t.Error("the pod should have requested a token and written nothing")
	}
	f.must(f.release.setState(t.Context(), map[string]string{keyBootstrap: bootstrapAllowed}))
	f.must(f.prepare())
	if entry := f.secret("mail-join")["mail-0"]; entry != nil {
		t.Errorf("the join Secret has %q after a bootstrap, want no request", entry)
	}
}

func TestVolumeFromOldChartStarts(t *testing.T) {
	f := newFixture(t)
	f.must(f.check())
	f.patchSecret("mail-0", fileContents{caKeyFile: nil})
	f.write(filepath.Join(f.release.Volume, "data", "log"), "")
	f.write(f.etc(configFile), "nets: {trusted: [10.0.0.0/8]}")
	f.must(os.Symlink("/keys/mail-0/mail-0.pem", f.etc("mail-0.pem")))
	f.put("nodes/machine", object{"metadata": object{"labels": object{"zone": "fra"}}})
	f.release.ZoneLabel = "zone"
	f.must(f.prepare())
	if exists(f.etc(setup.FirstStartFile)) || f.state()[keyTrusted] != oldTrustedNetwork {
		t.Errorf("want no first-start file and the old trust; the state is %v", f.state())
	}

	f.must(os.Chmod(f.etc(mailKeyFile), 0o660)) // as the kubelet does for fsGroup
	f.put("secrets/mail-0", nil)
	f.put("configmaps/mail-state", nil)
	f.must(f.prepare())
	file, err := config.Load(f.etc(configFile), "")
	f.must(err)
	if file.Cluster.Zone != "fra" || file.Cluster.TLS.CAKey != "" {
		t.Errorf("got the zone %q and the CA key %q, want fra and none", file.Cluster.Zone, file.Cluster.TLS.CAKey)
	}
}

func TestReplacedSecretChangesOnlyTheCertificateForClients(t *testing.T) {
	f, other := newFixture(t), newFixture(t)
	f.must(f.check())
	f.must(other.check())
	f.must(f.prepare())
	f.write(filepath.Join(f.release.Volume, "data", "log"), "")
	want, foreign := f.secret("mail-0"), other.secret("mail-0")
	want[mailCertFile], want[mailKeyFile] = foreign[mailCertFile], foreign[mailKeyFile]
	for _, change := range []fileContents{foreign, {mailKeyFile: []byte("damaged")}} {
		f.patchSecret("mail-0", change)
		f.must(f.prepare())
		for _, name := range nodeFiles("mail-0") {
			if got, _ := os.ReadFile(f.etc(name)); !bytes.Equal(got, want[name]) {
				t.Errorf("%s has the wrong content", name)
			}
		}
	}
}

func TestAgentDeletesOnlyStuckPods(t *testing.T) {
	for _, c := range []struct {
		name, states, revisions string
		beforeBootstrap         bool
		left                    int
	}{
		{"outdated pod is down", "r-R", "baa", false, 2},
		{"outdated pod is catching up", "rrR", "baa", false, 3},
		{"outdated pods wait to bootstrap", "rrr", "baa", true, 1},
		{"current pod is down", "r-R", "bba", false, 3},
		{"own pod is outdated", "R--", "aab", false, 3},
	} {
		f := newFixture(t)
		f.put("statefulsets/mail", object{"status": object{"updateRevision": "b"}})
		f.putPods(c.states, c.revisions)
		f.must(agent{release: &f.release}.replaceStuckPods(t.Context(), c.beforeBootstrap))
		if pods, err := f.release.pods(t.Context()); len(pods) != c.left {
			t.Errorf("%s: %d pods are left (%v), want %d", c.name, len(pods), err, c.left)
		}
	}
}
