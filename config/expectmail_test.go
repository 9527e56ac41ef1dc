package config

import (
	"strings"
	"testing"
	"time"
)

func TestExpectMail(t *testing.T) {
	load := func(entries string) (*File, error) {
		return Load(writeConfig(t, example+"expect_mail: ["+entries+"]\n"), "")
	}
	f, err := load(`{application: "Login:Backup", every: 26h}`)
	if err != nil {
		t.Fatal(err)
	}
	if got := f.ExpectedApplications(); got["login:backup"] != 26*time.Hour {
		t.Errorf("ExpectedApplications() = %v", got)
	}
	for entries, want := range map[string]string{
		"{application: a b, every: 1h}":                            "not an application",
		"{application: a}":                                         "every",
		"{application: a, every: 1h}, {application: A, every: 2h}": "more than once",
	} {
		if _, err := load(entries); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: error %v, want %q", entries, err, want)
		}
	}
}
