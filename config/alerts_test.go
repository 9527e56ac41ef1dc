package config

import (
	"fmt"
	"slices"
	"strings"
	"testing"
)

func TestAlertErrorsOmitTheURL(t *testing.T) {
	for channel, want := range map[string]string{
		`{name: a}`: "exactly one of",
		`{name: a, command: [/bin/true], webhook: {url: "https://x.example/s3cret"}}`:                     "exactly one of",
		`{name: a, webhook: {url: "x.example/s3cret"}}`:                                                   "must start with https://",
		`{name: a, webhook: {url: "https://x.example/%s3cret"}}`:                                          "must start with https://",
		`{name: a, webhook: {url_file: "https://x.example/s3cret"}}`:                                      "not the URL",
		`{name: a, webhook: "https://x.example/s3cret"}`:                                                  "expected",
		`{name: a, webhook: {}}`:                                                                          "url_file",
		`{name: a, command: [curl, "https://x.example/s3cret"]}`:                                          "absolute path",
		`{name: heartbeat, command: [/bin/true]}`:                                                         "reserved",
		`{name: a, mail: {}}`:                                                                             `"to" is missing`,
		`{name: a, mail: {to: [a@x.example, a@x.example]}}`:                                               "twice",
		`{name: a, mail: {to: [a@x.example], user: u, password_file: p}}`:                                 `require "host"`,
		`{name: a, mail: {to: [a@x.example], host: "x.example:25", tls: off, user: u, password_file: p}}`: "without TLS",
	} {
		got := fmt.Sprint(loadFaults(t, example+"alerts: {channels: ["+channel+"]}\n"))
		if !strings.Contains(got, want) || strings.Contains(got, "s3cret") {
			t.Errorf("%s: got %s, want %q and no URL", channel, got, want)
		}
	}
}

func TestAlertURLsAreSecrets(t *testing.T) {
	t.Setenv("HOOK", "https://x.example/a")
	for url, want := range map[string]int{"https://x.example/a": 2, "${env.HOOK}": 0, "${env.HOOK:-https://x.example/a}": 2} {
		text := fmt.Sprintf("alerts: {channels: [{name: a, webhook: {url: %q}}], heartbeat: {url: %[1]q}}\n", url)
		f, err := Load(writeConfig(t, example+text), "")
		if err != nil {
			t.Fatal(err)
		}
		got := slices.DeleteFunc(f.InlineSecrets(), func(s InlineSecret) bool { return !strings.HasPrefix(s.Key, "alerts.") })
		if len(got) != want {
			t.Errorf("InlineSecrets() with %s = %v, want %d", url, got, want)
		}
	}
}
