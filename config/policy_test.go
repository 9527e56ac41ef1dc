package config

import (
	"strings"
	"testing"
)

// TestContentRulesAreValidated covers the keys that require policy.content, and header patterns.
func TestContentRulesAreValidated(t *testing.T) {
	for row, want := range map[string]string{
		`{name: r, if: 'header["X-Team"] == "a" && from.domain in lists.ours', set: {team: a}}`: "",
		`{name: r, redirect: "${vars.team}@corp.example, ann@corp.example"}`:                    "",
		`{name: r, copy: "ann@corp.example, archive@corp.example"}`:                             "",
		`{name: r, copy: archive}`:                                           `"archive" is not a valid email address`,
		`{name: r, redirect: "${rcpt.locl}@corp.example"}`:                   "unknown name rcpt.locl",
		`{name: r, headers_remove: [Received, X-*, "/^Received:.*inside/"]}`: "",
		`{name: r, headers_remove: ["/(inside/"]}`:                           "is not a valid regular expression",
		`{name: r, headers_remove: ["Received: from"]}`:                      `"Received: from" is not a valid header name`,
		`{name: r, if: client.tls}`:                                          "the rule has no action",
	} {
		_, err := Load(writeConfig(t, merged(t, example, "policy: {content: ["+row+"]}")), "")
		if want == "" && err != nil || want != "" && (err == nil || !strings.Contains(err.Error(), want)) {
			t.Errorf("Load() with %s = %v, want error text %q", row, err, want)
		}
	}
	_, err := Load(writeConfig(t, merged(t, example, "policy: {rcpt: [{name: r, do: accept, copy: ann@corp.example}]}")), "")
	if err == nil || !strings.Contains(err.Error(), "\"copy\" is allowed only in policy.content") {
		t.Errorf("Load() with copy in policy.rcpt = %v, want an error that it requires policy.content", err)
	}
}
