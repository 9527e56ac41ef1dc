package config

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"quorumta/config/value"
)

func loadMinimal(t *testing.T, more string) *File {
	t.Helper()
	f, err := Load(writeConfig(t, strings.Replace(minimal, `lookups: [{name: t, pairs: "a=b"}]`, "", 1)+"routers: [{name: r, mx: {}}]\n"+more+"\n"), "")
	if err != nil {
		t.Fatalf("%s: %v", more, err)
	}
	return f
}

func TestFailedMailIsKeptUnlessRetentionIsZero(t *testing.T) {
	const day = value.Duration(24 * time.Hour)
	for keep, want := range map[string]value.Duration{
		"{}": 7 * day, "{history: 30d}": 7 * day, "{history: 2d}": 2 * day, "{content: 1h}": 7 * day, "{undelivered: 1d}": 7 * day,
		"{failed: 0s}": 0, "{content: 0s}": 0, "{undelivered: 0s}": 0, "{content: 0s, failed: 1d}": day,
	} {
		if got := loadMinimal(t, "keep: "+keep).Keep.Failed; got != want {
			t.Errorf("keep: %s retains failed mail for %v, want %v", keep, got, want)
		}
	}
}

func TestUnsetKeysAreSafeAndWrittenOnesWin(t *testing.T) {
	f := loadMinimal(t, "retry_limits: {interval: 1h}\nnext_hop_check: {except: [r]}")
	if !f.RetryLimits.PerMessage || f.OutageWait != value.Duration(45*time.Second) || f.NextHopCheck.Interval != value.Duration(15*time.Minute) {
		t.Errorf("the defaults are %+v, %v and %+v", f.RetryLimits, f.OutageWait, f.NextHopCheck)
	}
	for _, limits := range []string{"per_message: false", "delay_after_cutoff: true"} {
		f = loadMinimal(t, "retry_limits: {"+limits+"}\nnext_hop_check: {interval: 0s}\noutage_wait: 0s\nkeep: {failed: 0s}")
		if f.RetryLimits.PerMessage || f.OutageWait != 0 || f.NextHopCheck.Interval != 0 {
			t.Errorf("with %s: %+v, %v and %+v", limits, f.RetryLimits, f.OutageWait, f.NextHopCheck)
		}
	}
}

func TestCAOfDirectoryImpliesStartTLS(t *testing.T) {
	ca := filepath.Join(t.TempDir(), "directory.pem")
	if err := os.WriteFile(ca, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	for settings, want := range map[string]bool{
		`servers: ["ldap://a.example"], ca: ` + ca:                      true,
		`servers: ["ldaps://a.example", "ldap://b.example"], ca: ` + ca: true,
		`servers: ["ldap://a.example"], starttls: false, ca: ` + ca:     false,
		`servers: ["ldaps://a.example"], ca: ` + ca:                     false,
		`servers: ["ldap://a.example"]`:                                 false,
	} {
		f := loadMinimal(t, `logins: [{name: a, ldap: {dn: "uid=%u,dc=x", `+settings+"}}]\n"+
			`lookups: [{name: b, ldap: {base: "dc=x", filter: "(mail=%s)", attributes: [mail], `+settings+"}}]")
		if login, lookup := f.Logins[0].LDAP.StartTLS, f.Lookups[0].LDAP.StartTLS; login != want || lookup != want {
			t.Errorf("%s: STARTTLS is %v for logins and %v for lookups, want %v", settings, login, lookup, want)
		}
	}
}
