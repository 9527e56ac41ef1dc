package config

import (
	"strings"
	"testing"
	"time"

	"quorumta/config/value"
)

// These defaults are promised in SECURITY.md.
func TestDefaultRetention(t *testing.T) {
	const day = value.Duration(24 * time.Hour)
	f, err := Load(writeConfig(t, strings.Replace(example, "history: 7d, ", "", 1)), "")
	if err != nil {
		t.Fatal(err)
	}
	if f.Keep.Content != 0 || f.Keep.History != 7*day || f.Keep.Audit != 400*day {
		t.Errorf("keep = %+v, want no content, 7 days of history and 400 days of audit records", f.Keep)
	}
}
