package config

import (
	"strings"
	"testing"
)

func TestOnlyTheDefaultDiskReserveScales(t *testing.T) {
	for _, tt := range []struct {
		setting     string
		total, want uint64
	}{
		{"", 2e9, 500e6},
		{"", 20e9, 1e9},
		{"", 1e12, 5e9},
		{"", 0, 5e9},
		{", free_disk: 5GB", 20e9, 5e9},
		{", free_disk: 0", 20e9, 0},
	} {
		f, err := Load(writeConfig(t, strings.Replace(example, ", free_disk: 5GB", tt.setting, 1)), "")
		if err != nil {
			t.Fatal(err)
		}
		if got := f.FreeDiskBytes(tt.total); got != tt.want {
			t.Errorf("%+v: got %d", tt, got)
		}
	}
}
