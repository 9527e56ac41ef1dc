package kubecmd

import (
	"io"
	"strings"
	"testing"

	"quorumta/cmd/quorumta/cli"
)

// trusting returns a configuration in which the networks may relay.
func trusting(networks string) string {
	return testConfig + `listeners: [{name: mx, address: ":2525"}]
nets: {trusted: [` + networks + `]}
policy: {rcpt: [{name: trusted, if: client.ip in nets.trusted, do: accept}]}
`
}

// putRelease stores a statefulSet whose pods have this configuration.
func (f *fixture) putRelease(text string) {
	item := object{"path": configFile, "fieldRef": object{"fieldPath": "metadata.annotations['quorumta/config']"}}
	f.put("statefulsets/mail", object{"spec": object{"template": object{
		"metadata": object{"annotations": object{"quorumta/config": text}},
		"spec":     object{"volumes": []object{{"name": "config", "downwardAPI": object{"items": []object{item}}}}},
	}}})
}

func TestHookRefusesOnlyNewDefects(t *testing.T) {
	f := newFixture(t)
	for _, step := range []struct {
		networks string
		revision int
		skip     bool
		// want is part of the error, or "".
		want string
	}{
		{"172.0.0.0/8", 1, false, "with 172.16.0.0/12"},
		{"0.0.0.0/0", 1, false, "is an open relay"},
		{"172.0.0.0/8", 1, true, ""},
		{"172.0.0.0/8, 10.0.0.0/8", 2, false, ""},
		{"172.0.0.0/8, 192.0.0.0/8", 3, false, "with 192.168.0.0/16"},
		{"10.0.0.0/8", 4, false, ""},
		{"172.0.0.0/8", 5, false, "with 172.16.0.0/12"},
		{"172.0.0.0/8, 10.0.0.0/8", 2, false, ""},
	} {
		f.write(f.release.Source, trusting(step.networks))
		c := checkCmd{Release: f.release, Revision: step.revision, SkipDefects: step.skip, Wait: pollInterval / 2}
		c.Release.Volume = t.TempDir()
		err := c.Run(t.Context(), cli.Streams{Err: io.Discard}, passesCheck)
		if (err != nil) != (step.want != "") || (err != nil && !strings.Contains(err.Error(), step.want)) {
			t.Fatalf("%+v: got %v", step, err)
		}
		if err == nil {
			f.putRelease(trusting(step.networks))
			f.putPods("RRR", "")
		}
	}
}
