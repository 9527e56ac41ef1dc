package node

import (
	"strings"
	"testing"

	"quorumta/toolchain/preview"
)

func TestPreviewOfApplications(t *testing.T) {
	t.Parallel()
	f := newPreviewFixture(t)
	f.history.add(t, "ann@corp.example", []string{"bob@dest.example"}, "")
	const entry = "applications: [{name: app, clients: [192.0.2.1]"
	for keys, want := range map[string]string{
		"senders: [else.example]":           "would be rejected instead of accepted: rule application:app",
		"max_size: 100KB":                   "would be rejected instead of accepted: rule application:app",
		"sandbox: {to: qa@corp.example}":    "would be delivered to different addresses",
		"sandbox: {except: [dest.example]}": "",
		"senders: [corp.example]":           "",
	} {
		got := f.preview(t, entry+"}]", entry+", "+keys+"}]", nil)
		text := ""
		for _, change := range got.Changes {
			text += change.Text
		}
		if !strings.Contains(text, want) || (text == "") != (want == "") || got.Unknown+len(got.Unevaluated) > 0 {
			t.Errorf("%s: %s %q, want %q", keys, got.Summary, text, want)
		}
	}
}

func TestPreviewObjectsIfDroppedMailLeavesItsSandbox(t *testing.T) {
	t.Parallel()
	f := newPreviewFixture(t)
	f.history.add(t, "ann@corp.example", []string{"bob@dest.example"}, "")
	const entry = "applications: [{name: app, clients: [192.0.2.1]"
	for keys, want := range map[string]bool{
		"":                                    true,
		", sandbox: {except: [dest.example]}": true,
		", sandbox: {except: [else.example]}": false,
		", sandbox: {to: qa@corp.example}":    false,
	} {
		got := f.preview(t, entry+", sandbox: {}}]", entry+keys+"}]", nil)
		if losesMail := len(preview.Summarize(got.Preview, nil).Losses) > 0; losesMail != want {
			t.Errorf("%q: needs consent = %t, want %t: %s", keys, losesMail, want, got.Summary)
		}
	}
}
