package config

import (
	"strings"
	"testing"
)

func TestZoneNamesAreValidated(t *testing.T) {
	for zone, want := range map[string]string{
		"fra": "", "dc-2": "", "no": "",
		"Frankfurt am Main":     `"Frankfurt am Main" is not a valid zone name; use up to 32 letters`,
		"/etc":                  "is not a valid zone name",
		strings.Repeat("x", 33): "is not a valid zone name",
	} {
		f, err := Load(writeConfig(t, strings.Replace(example, "cluster:\n", "cluster:\n  zone: "+zone+"\n", 1)), "")
		if want == "" && (err != nil || f.Cluster.Zone != zone) || want != "" && (err == nil || !strings.Contains(err.Error(), want)) {
			t.Errorf("Load() with zone %s = %v, want error text %q", zone, err, want)
		}
	}
}
