package config

import (
	"strings"
	"testing"
	"time"
)

// TestRetrySettingsAreValidated checks valid settings, and the position and text of errors.
func TestRetrySettingsAreValidated(t *testing.T) {
	const old = "  - {name: default, steps: [F 2h 15m, G 16h 1h 1.5, F 4d 6h]}\n"
	with := func(text string) (*File, error) {
		return Load(writeConfig(t, strings.Replace(example, old, text, 1)), "")
	}
	f, err := with("  - {name: a, errors: [rcpt_4xx, lookup], if: 'rcpt.domain in lists.ours', steps: [], warn_after: []}\nretry_limits: {interval: 6h, delay_after_cutoff: false}\n")
	if err != nil {
		t.Fatal(err)
	}
	r := f.Retry[0]
	if len(r.Errors) != 2 || r.Steps == nil || len(r.Steps) != 0 || r.WarnAfter == nil ||
		time.Duration(f.RetryLimits.Interval) != 6*time.Hour || f.RetryLimits.DelayAfterCutoff || !f.RetryLimits.PerSender {
		t.Errorf("retry rule, limits = %+v, %+v; want the configured values", r, f.RetryLimits)
	}
	for text, want := range map[string]string{
		"  - {name: a}\n": "27:5: the retry rule has no steps",
		"  - {name: a, steps: [F 1h 1m], warn_after: [8h, 4h]}\n":            "27:45: warn_after must list positive durations in ascending order",
		"  - {name: a, steps: [F 1h 1m], warn_after: [0s]}\n":                "warn_after must list positive durations in ascending order",
		"  - {name: a, steps: [F 1h 1m]}\nretry_limits: {interval: 25h}\n":   "28:26: retry_limits.interval must be between 1m and 24h",
		"  - {name: a, steps: [F 1h 1m], if: 'client.ip in nets.trusted'}\n": "client.ip is not available here",
	} {
		if _, err := with(text); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %s", text, err, want)
		}
	}
}

// TestFallbackHostsAreValidated checks that fallback needs valid hosts and a router with hosts or mx.
func TestFallbackHostsAreValidated(t *testing.T) {
	for new, want := range map[string]string{
		"{name: internet, mx: {}, fallback: [relay.example.com:2525]}":           "",
		"{name: internet, mx: {}, fallback: ['relay.example.com:smtp']}":         `25:40: "relay.example.com:smtp" is not a valid host`,
		"{name: internet, redirect: {data: '\"x@y.z\"'}, fallback: [a.example]}": "\"fallback\" applies only to routers with \"hosts\" or \"mx\"",
	} {
		_, err := Load(writeConfig(t, strings.Replace(example, "{name: internet, mx: {}}", new, 1)), "")
		if (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %s", new, err, want)
		}
	}
}
