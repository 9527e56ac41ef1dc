package pressure

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/KimMachineGun/automemlimit/memlimit"
)

func TestLimitFollowsMachineAndCgroup(t *testing.T) {
	unlimited := func() (uint64, error) { return 0, memlimit.ErrNoLimit }
	for _, c := range []struct {
		name            string
		machine, cgroup memlimit.Provider
		want            int64
	}{
		{"server", memlimit.Limit(16 << 30), unlimited, 8 << 30},
		{"container", memlimit.Limit(16 << 30), memlimit.Limit(1536 << 20), 768 << 20},
		{"cgroup larger than the machine", memlimit.Limit(2 << 30), memlimit.Limit(64 << 30), 1 << 30},
		{"small machine", memlimit.Limit(768 << 20), unlimited, 450 << 20},
		{"small container", memlimit.Limit(16 << 30), memlimit.Limit(256 << 20), 192 << 20},
		{"unknown", unlimited, unlimited, 450 << 20},
	} {
		if got := limitFor(c.machine, c.cgroup); got != c.want {
			t.Errorf("%s: limit is %d MiB, want %d MiB", c.name, got>>20, c.want>>20)
		}
	}
}

func TestLimitFollowsMeminfo(t *testing.T) {
	path := filepath.Join(t.TempDir(), "meminfo")
	for text, want := range map[string]int64{
		"MemTotal:        1048576 kB\nMemFree:          524288 kB\n": 512 << 20,
		"MemFree: 524288 kB\n": 8 << 30,
		"":                     8 << 30,
	} {
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		if got := limitFor(memlimit.Limit(16<<30), fromMeminfo(path)); got != want {
			t.Errorf("%q: limit is %d MiB, want %d MiB", text, got>>20, want>>20)
		}
	}
}
