package node

import (
	"net/netip"
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	"quorumta/node/setup"
)

// TestApplicationsWalkthrough edits the output of init as docs/company-relay.md says, and checks the result.
func TestApplicationsWalkthrough(t *testing.T) {
	machine := setup.Machine{
		Hostname: "mx1.corp.example",
		State:    setup.StateDir, Run: setup.RunDir,
		Dir: t.TempDir(), Nodes: setup.PlanMachineNode("10.0.0.1", 7900), Now: time.Now(), Postmaster: "ops@corp.example",
		Trust: []netip.Prefix{netip.MustParsePrefix("10.20.9.0/24")}, FallbackQueue: true, Submission: true,
	}
	path, err := machine.Write()
	if err != nil {
		t.Fatal(err)
	}
	initial, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	page, err := os.ReadFile("../docs/company-relay.md")
	if err != nil {
		t.Fatal(err)
	}
	text := regexp.MustCompile(`(?m)^routers:.*\n( .*\n)*`).ReplaceAll(initial, nil)
	for _, block := range regexp.MustCompile("(?ms)^```yaml\n(.*?)^```").FindAllSubmatch(page, -1) {
		text = append(text, block[1]...)
	}
	if err := os.WriteFile(path, text, 0o600); err != nil {
		t.Fatal(err)
	}

	var out strings.Builder
	result, err := Check(t.Context(), CheckOptions{Path: path, NoSecrets: true})
	result.Print(&out)
	if err != nil || result.Warnings > 0 || result.Examples != (ExampleCounts{Passed: 5}) {
		t.Errorf("check returned %v and %+v:\n%s\n%s", err, result, &out, text)
	}
}
