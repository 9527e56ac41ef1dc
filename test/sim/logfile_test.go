package sim

import (
	"io"
	"math/rand/v2"
	"testing"
)

func TestPowerLossKeepsSyncedWALData(t *testing.T) {
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	d := NewDisk()
	log, err := d.Create("1.log", writeAheadLog)
	must(err)
	dir, err := d.OpenDir("")
	must(err)
	must(dir.Sync())
	write := func(s string) {
		_, err := log.Write([]byte(s))
		must(err)
	}
	expect := func(keepPercent int, want string) {
		t.Helper()
		f, err := d.PowerLoss(keepPercent, rand.New(rand.NewPCG(1, 1))).Open("1.log")
		must(err)
		got, err := io.ReadAll(f)
		must(err)
		if string(got) != want {
			t.Errorf("with %d %% kept the log has %q, want %q", keepPercent, got, want)
		}
	}
	write("a")
	must(log.SyncData())
	write("b")
	expect(0, "a")
	expect(100, "ab")
	expect(0, "a")
	write("c")
	must(log.Sync())
	write("d")
	must(log.Close())
	expect(0, "abc")
	expect(100, "abcd")
}
