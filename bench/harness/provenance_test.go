package harness

import (
	"strings"
	"testing"
)

func TestParseCommit(t *testing.T) {
	for version, want := range map[string]string{
		"quorumta 1.2.0 0123456789ab\n":                                    "01234567",
		"quorumta 70ec1b09\n":                                              "70ec1b09",
		"quorumta v0.0.0-20261231120000-0123456789ab 0123456789ab\n":       "01234567",
		"quorumta v0.0.0-20261231120000-0123456789ab+dirty 0123456789ab\n": "",
		"quorumta (devel)\n":                                               "",
		"quorumta 1.2.0\n":                                                 "",
	} {
		if got := parseCommit(version); got != want {
			t.Errorf("parseCommit(%q) = %q, want %q", version, got, want)
		}
	}
}

func TestCommandLineHasNoMachinePaths(t *testing.T) {
	got := CommandLine(strings.Fields("faults --binary /opt/a=b/quorumta --old=../build/old --for 5s --json out/1.json"))
	want := "faults --binary ./quorumta --old=./old --for 5s --json out/1.json"
	if got != want {
		t.Errorf("CommandLine = %q, want %q", got, want)
	}
}
