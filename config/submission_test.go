package config

import (
	"strings"
	"testing"
)

func TestSubmissionSettingsAreValidated(t *testing.T) {
	const listener = `{name: mx, address: ":25", tls: offer, proxy: balancers}`
	for submission, want := range map[string]string{
		`{}`: "",
		`{from: trusted, domain: Corp.example, hide_client: true, headers_remove: [Bcc, X-*]}`: "",
		`{from: office}`:  "16:81: unknown network office; set \"from\" to the name of a network",
		`{domain: "a b"}`: `"a b" is not a valid domain`,
		`{headers_remove: [Bcc, "Received: from"]}`: `"Received: from" is not a valid header name`,
		`{sendmail: {sender_header: add}}`:          "use keep, remove or replace",
		`true`:                                      "expected a mapping",
	} {
		row := strings.TrimSuffix(listener, "}") + ", submission: " + submission + "}"
		f, err := Load(writeConfig(t, strings.Replace(example, listener, row, 1)), "")
		switch {
		case want == "" && (err != nil || f.Listeners[0].Submission == nil):
			t.Errorf("Load() with %s returned error %v, want a submission listener", submission, err)
		case want != "" && (err == nil || !strings.Contains(err.Error(), want)):
			t.Errorf("Load() with %s = %v, want an error containing %s", submission, err, want)
		}
	}
}
