package telemetry

import (
	"bytes"
	"encoding/json"
	"strings"
	"testing"
)

// TestLogEscapesTerminalControls checks that untrusted input cannot control a terminal in either format, and
// that JSON preserves its value.
func TestLogEscapesTerminalControls(t *testing.T) {
	const output = "x\u009b2J\u202ey \u001b[31m"
	for _, format := range []string{"json", "text"} {
		var b bytes.Buffer
		log, lines, err := newLog(Options{LogFormat: format, LogTo: &b})
		if err != nil {
			t.Fatal(err)
		}
		log.Info("refused", "helo", output)
		lines.Flush()
		if text := b.String(); strings.ContainsAny(text, "\u009b\u202e\u001b") || !strings.Contains(text, `\u009b2J\u202ey`) {
			t.Errorf("%s log = %q, want control characters escaped", format, text)
		}
		var line struct{ Helo string }
		if format == "json" && (json.Unmarshal(b.Bytes(), &line) != nil || line.Helo != output) {
			t.Errorf("line %q decodes to %q, want the original value", b.String(), line.Helo)
		}
	}
}
