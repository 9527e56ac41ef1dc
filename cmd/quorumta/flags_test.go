package main

import (
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"quorumta/cmd/quorumta/cli"
)

// A valid command line gets as far as the missing credentials.
func TestFlagValuesAreUsedOrRefused(t *testing.T) {
	const valid = "no-such-directory"
	for line, want := range map[string]string{
		"queue remove --sender a.example --sender b.example":  "--sender can be given only once",
		"queue remove --domain=a.example --domain=b.example":  "--domain can be given only once",
		"queue hold --app a --application b":                  "--app can be given only once",
		"events --since 1h --json --since 2h":                 "--since can be given only once",
		"init --smarthost a.example --smarthost b.example":    "--smarthost can be given only once",
		"queue list --domain a.example --domain=a.example":    valid,
		"queue list --app a --application=a":                  valid,
		"audit --class mail --class admin --json --json":      valid,
		"events --since 2020-01-01T9:00 --until 10:00":        "write it like 2020-01-01T10:00:00",
		"queue list --limit 1 --limit 50":                     valid,
		"queue hold --all --reason cron --reason incident":    valid,
		"rate reset key --rate a --rate b":                    "--rate can be given only once",
		"events --since 2020-01-01 --until 00:00":             valid,
		"suppression list --since 2020-01-01 --until 00:00":   valid,
		"suppression remove --since 2020-01-01 --until 00:00": "needs a day",
		"queue list --age 1w":                                 valid,
		"site suspend a.example --for 1w":                     valid,
		"cluster drain n1 --wait 1d":                          valid,
		"cluster drain n1 --wait 5":                           "expected a duration such as",
	} {
		target := " --admin 127.0.0.1:1 --credentials"
		if strings.HasPrefix(line, "init") {
			target = " --dir"
		}
		var stderr strings.Builder
		status := run(t.Context(), append(strings.Fields(line+target), filepath.Join(t.TempDir(), valid)), cli.Streams{Out: io.Discard, Err: &stderr})
		if !strings.Contains(stderr.String(), want) || (status == cli.ExitUsage) == (want == valid) {
			t.Errorf("%s: exit %d, %q, want %q", line, status, &stderr, want)
		}
	}
}

func TestIgnoredFlagsCauseWarning(t *testing.T) {
	t.Chdir(t.TempDir())
	if err := os.WriteFile("empty.yaml", nil, 0o600); err != nil {
		t.Fatal(err)
	}
	for line, want := range map[string]string{
		"queue count --config empty.yaml --credentials anna":         "",
		"queue count --admin 127.0.0.1:1 --credentials anna":         "",
		"queue count --config empty.yaml":                            "",
		"cluster profile p --config empty.yaml --type heap --for 5s": "warning: --for has no effect",
		"cluster profile p --config empty.yaml --type heap":          "",
		"cluster profile p --config empty.yaml --type cpu --for 5s":  "",
	} {
		var stderr strings.Builder
		run(t.Context(), strings.Fields(line), cli.Streams{Out: io.Discard, Err: &stderr})
		warned := strings.Contains(stderr.String(), "warning:")
		if warned != (want != "") || !strings.HasPrefix(stderr.String(), want) {
			t.Errorf("%s printed %q, want the warning %q", line, &stderr, want)
		}
	}
}
