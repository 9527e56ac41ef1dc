package config

import (
	"strings"
	"testing"
	"time"
)

func TestDefaultRetentionOfDeadLetters(t *testing.T) {
	for keep, want := range map[string]time.Duration{
		"history: 30d":                7 * 24 * time.Hour,
		"history: 2h":                 2 * time.Hour,
		"content: 1h":                 7 * 24 * time.Hour,
		"content: 0":                  0,
		"undelivered: 0s":             0,
		"content: 0, undelivered: 1h": time.Hour,
	} {
		f, err := Load(writeConfig(t, strings.Replace(example, "history: 7d", keep, 1)), "")
		if err != nil {
			t.Fatal(err)
		}
		if got := time.Duration(f.Keep.Undelivered); got != want {
			t.Errorf("keep: {%s} retains dead letters for %v, want %v", keep, got, want)
		}
	}
}
