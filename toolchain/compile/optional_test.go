package compile

import (
	"log/slog"
	"strings"
	"testing"
)

// TestOptionalKeyMayBeMissingAtStartup covers a DKIM key whose file name is a constant.
func TestOptionalKeyMayBeMissingAtStartup(t *testing.T) {
	const rule = "dkim:\n  - {name: own, selector: '\"s\"', key: '\"none.pem\"', optional: true}\n"
	if _, err := Outgoing(load(t, t.TempDir(), rule), NewSigningKeyCache(slog.Default()), nil); err != nil {
		t.Errorf("Outgoing() with a missing optional key = %v, want nil", err)
	}
	if _, err := Outgoing(load(t, t.TempDir(), strings.Replace(rule, ", optional: true", "", 1)), NewSigningKeyCache(slog.Default()), nil); err == nil {
		t.Error("Outgoing() with a missing required key succeeded, want an error")
	}
}
