package availability

import (
	"io"
	"os"
	"testing"
	"time"

	"quorumta/bench/sink"
	"quorumta/internal/test/testenv"
)

func TestTally(t *testing.T) {
	start := time.Now()
	sent := []submission{{"once", start, nil}, {"twice", start, nil}, {"lost", start, nil}, {"refused", start, io.EOF}, {"reply lost", start, io.EOF}}
	got := newTally(sent, map[string]sink.Seen{
		"once":       {Copies: 1, First: start.Add(7 * time.Second)},
		"twice":      {Copies: 2, First: start.Add(time.Second)},
		"reply lost": {Copies: 1, First: start},
	})
	if want := (Tally{Sent: 5, Refused: 2, Lost: 1, Duplicated: 1, DelaySeconds: 7}); got != want {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestBothRelaysFailOverAfterAKill(t *testing.T) {
	testenv.SkipIfShort(t, "starts nodes, Postfix and keepalived")
	if err := Available(); err != nil {
		testenv.Absent(t, err.Error())
	}
	dir, err := os.MkdirTemp("", "availability") // other users cannot enter t.TempDir
	if err != nil {
		t.Fatal(err)
	}
	defer os.RemoveAll(dir)
	if err := os.Chmod(dir, 0o755); err != nil {
		t.Fatal(err)
	}
	o := Options{Binary: testenv.Binary(t), Keepalived: "../../../deploy/keepalived", Dir: dir, Outage: 6 * time.Second, Settle: 2 * time.Minute}
	r, err := Run(t.Context(), o, "kill")
	if err != nil {
		t.Fatal(err)
	}
	duringOutage := int(o.Outage / sendInterval)
	for name, tally := range map[string]Tally{"cluster": r.Cluster, "Postfix": r.Postfix} {
		if tally.Lost > 0 || tally.Refused >= duringOutage {
			t.Errorf("%s: %v", name, tally)
		}
	}
	if r.Postfix.DelaySeconds < o.Outage.Seconds() {
		t.Errorf("no mail waited for the killed Postfix: %v", r.Postfix)
	}
}
