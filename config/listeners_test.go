package config

import (
	"strings"
	"testing"

	"quorumta/config/strict"
)

// withListener returns the example with one more listener.
func withListener(row string) string {
	return strings.Replace(example, "listeners:\n", "listeners:\n  - "+row+"\n", 1)
}

func TestListenerTLSAcceptsModeOrMapping(t *testing.T) {
	for row, want := range map[string][3]string{
		`{name: a, address: ":2501", tls: offer}`: {"offer", "", ""},
		`{name: a, address: ":2501", tls: {mode: require, min: "1.3"}, banner: "Hello"}`: {
			"require", "1.3", "mx.example ESMTP Hello",
		},
		`{name: a, address: ":2501", banner: "${hostname} ESMTP ready", extensions: {DSN: off}}`: {"off", "", "mx.example ESMTP ready"},
		`{name: a, address: ":2501", banner: "mail.corp.example ready", limits: {message: 5MB}}`: {
			"off", "", "mail.corp.example ESMTP ready",
		},
		`{name: a, address: /run/x/smtp, mode: 0600}`:                                                              {"off", "", ""},
		`{name: a, address: "systemd:smtp", tls: {mode: offer, ciphers: [TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256]}}`: {"offer", "", ""},
	} {
		f, err := Load(writeConfig(t, withListener(row)), "")
		if err != nil {
			t.Errorf("Load() with %s = %v, want nil", row, err)
			continue
		}
		l := f.Listeners[0]
		got := [3]string{l.TLSMode(), "", l.Greeting("mx.example")}
		if l.TLS != nil {
			got[1] = l.TLS.MinVersion
		}
		if got != want {
			t.Errorf("%s: mode, min, greeting = %q, want %q", row, got, want)
		}
	}
}

// TestObsoleteTLSIsAllowedWithWarning checks that obsolete versions and ciphers can be enabled explicitly.
func TestObsoleteTLSIsAllowedWithWarning(t *testing.T) {
	for keys, want := range map[string]string{
		`min: "1.0"`: "accepts TLS 1.0, which", `ciphers: [TLS_RSA_WITH_AES_128_CBC_SHA]`: "accepts TLS_RSA_WITH_AES_128_CBC_SHA, which", `min: "1.2"`: "",
		`min: "1.1", ciphers: [TLS_RSA_WITH_3DES_EDE_CBC_SHA, TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256]`: "accepts TLS 1.1, TLS_RSA_WITH_3DES_EDE_CBC_SHA, which",
	} {
		f, err := Load(writeConfig(t, withListener(`{name: devices, address: ":2501", tls: {mode: offer, `+keys+`}}`)), "")
		if err != nil {
			t.Errorf("Load() with %s = %v, want nil", keys, err)
			continue
		}
		if got := strings.Join(strict.Lines(f.Warnings()), "\n"); strings.Contains(got, "(devices) accepts") != (want != "") || !strings.Contains(got, want) {
			t.Errorf("%s: Warnings() = %q, want %q", keys, got, want)
		}
	}
}

func TestInvalidListenersAreRejected(t *testing.T) {
	for row, want := range map[string]string{
		`{name: a, address: ":2501", tls: ofer}`:                                               `"ofer" is not a valid value`,
		`{name: a, address: ":2501", tls: {mode: offer, min: "0.9"}}`:                          `"0.9" is not a valid value`,
		`{name: a, address: ":2501", tls: {mode: offer, ciphers: [TLS_RSA_WITH_RC4_128_SHA]}}`: `is not a valid value`,
		`{name: a, address: ":2501", logins: [staff]}`:                                         "\"logins\" requires TLS",
		`{name: a, address: /run/x/smtp, tls: offer}`:                                          "\"tls\" cannot be used on a Unix socket listener",
		`{name: a, address: /run/x/smtp, mode: rw}`:                                            "three octal digits",
		`{name: a, address: ":2501", mode: 0600}`:                                              "three octal digits",
		`{name: a, address: "systemd:"}`:                                                       "the name of the systemd socket is missing",
		`{name: a, address: ":2501", no_wait: apps}`:                                           "unknown network apps",
		`{name: a, address: /run/smtp, no_wait: apps}`:                                         "cannot be used on a Unix socket",
		`{name: a, address: ":2501", bare_lf: old}`:                                            "unknown network old",
		`{name: a, address: ":2501", banner: "${client.ip}"}`:                                  "the only variable allowed in a banner is ${hostname}",
		`{name: a, address: ":2501", banner: "Grüße"}`:                                         "a single line of printable ASCII",
		`{name: a, address: ":2501", limits: {recipients: 5}}`:                                 "must be at least 100",
		`{name: a, address: /run/x/s}` + "\n  - {name: b, address: /run/x/s}":                  "is already used by",
	} {
		if _, err := Load(writeConfig(t, withListener(row)), ""); err == nil ||
			!strings.Contains(err.Error(), want) || !strings.Contains(err.Error(), "quorumta.yaml:") {
			t.Errorf("Load() with %s = %v, want a positioned error containing %s", row, err, want)
		}
	}
}
