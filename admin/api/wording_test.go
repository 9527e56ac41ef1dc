package api

import (
	"strings"
	"testing"
)

func TestArgumentsAreDescribedInPlainWords(t *testing.T) {
	for arguments, want := range map[string]string{
		"all; only dead_letters; zone UTC":              "all dead letters",
		"dry run; only failed; query to:x":              "only recipients whose delivery had failed; the search “to:x”",
		"drop a@x; replace new c@x old b@x":             "removed a@x; c@x instead of b@x",
		"matching from:hacked; partial; all else":       "only recipients that match “from:hacked”; including partial matches; all else",
		"older than 48h0m0s; query for 1m0s; for 1m30s": "older than 2d; the search “for 1m0s”; for 90s",
		"": "",
	} {
		record := AuditRecord{Class: "mail", Arguments: arguments}
		if got := strings.Join(record.DescribeArguments(), "; "); got != want {
			t.Errorf("DescribeArguments(%q) = %q, want %q", arguments, got, want)
		}
	}
}
