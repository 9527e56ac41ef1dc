package config

import (
	"strings"
	"testing"
)

// TestWitnessCannotHaveListeners checks that a witness loads only without listeners.
func TestWitnessCannotHaveListeners(t *testing.T) {
	witness := strings.Replace(example, "cluster:\n", "cluster:\n  witness: true\n", 1)
	_, err := Load(writeConfig(t, witness), "")
	if err == nil || !strings.Contains(err.Error(), "a witness (cluster.witness) cannot have SMTP listeners, a web UI or an HTTP API; set listeners: []") {
		t.Errorf("Load() of a witness with listeners = %v, want an error", err)
	}
	from, to := strings.Index(witness, "listeners:\n"), strings.Index(witness, "policy:\n")
	if from < 0 || to < from {
		t.Fatal("the example has no listeners before its policy")
	}
	f, err := Load(writeConfig(t, witness[:from]+"listeners: []\n"+witness[to:]), "")
	if err != nil || !f.Cluster.Witness {
		t.Errorf("Load() without listeners returned error %v, want a witness", err)
	}
}

func TestEncryptionSettings(t *testing.T) {
	witness := strings.Replace(example, "cluster:\n", "cluster:\n  witness: true\n", 1)
	for text, want := range map[string]string{
		example + "encryption: {key_file: absent}":                   "", // a node must start without its keys
		example + "encryption: {key_command: [print-keys]}":          "absolute path of a program",
		example + "encryption: {key_command: []}":                    "absolute path of a program",
		example + "encryption: {key_file: a, key_command: [/bin/b]}": "cannot both be set",
		witness + "encryption: {key_file: a}":                        "must not have encryption keys",
	} {
		if _, err := Load(writeConfig(t, text), ""); (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("Load() with %q = %v, want %q", text[strings.LastIndexByte(text, '\n'):], err, want)
		}
	}
}
