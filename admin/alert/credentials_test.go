package alert

import (
	"strings"
	"testing"
	"time"

	"quorumta/security/credential"
)

func TestExpiringCredentialsAreGroupedByApplication(t *testing.T) {
	now := time.Date(2027, 1, 9, 0, 0, 0, 0, time.UTC)
	found := (&evaluation{now: now}).credentialProblems([]credential.Credential{
		{Application: "billing", ID: "first", Expires: now.Add(-time.Hour)},
		{Application: "billing", ID: "second", Expires: now.Add(time.Hour)},
		{Application: "shop", ID: "third", Expires: now.Add(time.Hour)},
	})
	want := map[string]string{
		"billing": ": first expired at 2027-01-08T23:00:00Z, second expires at 2027-01-09T01:00:00Z", "shop": ": third expires at 2027-01-09T01:00:00Z",
	}
	for _, a := range found {
		if want[a.Subject] == "" || !strings.HasSuffix(a.Summary, want[a.Subject]) || !strings.Contains(a.Action, "add "+a.Subject) {
			t.Errorf("unexpected alert %+v", a)
		}
	}
	if len(found) != len(want) {
		t.Errorf("%d alerts, want %d", len(found), len(want))
	}
}
