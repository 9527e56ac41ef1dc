package availability

import (
	"errors"
	"io"
	"net"
	"net/netip"
	"os"
	"syscall"
	"testing"
	"time"

	"quorumta/bench/inject"
	"quorumta/bench/sink"
	"quorumta/internal/testenv"
)

func TestTally(t *testing.T) {
	start := time.Now()
	sent := []submission{
		{id: "once", started: start},
		{id: "twice", started: start},
		{id: "lost", started: start},
		{id: "refused", started: start, err: io.EOF},
		{id: "reply lost", started: start, err: io.EOF},
		{id: "just in time", started: start, duration: 5 * time.Second},
		{id: "late", started: start, duration: 6 * time.Second},
		{id: "late and lost", started: start, duration: 6 * time.Second},
	}
	got := newTally(sent, map[string]sink.Arrival{
		"once":         {Copies: 1, First: start.Add(7 * time.Second)},
		"twice":        {Copies: 2, First: start.Add(time.Second)},
		"reply lost":   {Copies: 1, First: start},
		"just in time": {Copies: 1, First: start.Add(5 * time.Second)},
		"late":         {Copies: 1, First: start.Add(6 * time.Second)},
	}, 5*time.Second)
	if want := (Tally{Sent: 8, Refused: 4, RefusedWithLongTimeout: 2, Lost: 2, Duplicated: 1, DelaySeconds: 7}); got != want {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestClientForgetsASilentAddress(t *testing.T) {
	testenv.SkipIfShort(t, "waits for an ARP entry to expire")
	if err := inject.NamespacesAvailable(); err != nil {
		testenv.SkipMissing(t, err.Error())
	}
	lab, err := inject.NewLab(t.Context(), []string{"client", "server"})
	if err != nil {
		t.Fatal(err)
	}
	defer lab.Close()
	client, server := lab.Hosts[0], lab.Hosts[1]
	if err := expireARPEntries(client); err != nil {
		t.Fatal(err)
	}
	connect := func() error {
		return client.Do(func() error {
			// With the default timeouts, the entry would outlast this attempt.
			_, err := net.DialTimeout("tcp", netip.AddrPortFrom(server.Address, 25).String(), 20*time.Second)
			return err
		})
	}
	if err := connect(); !errors.Is(err, syscall.ECONNREFUSED) {
		t.Fatalf("connect() = %v, want an answer from the server", err)
	}
	if err := server.SetConnected(t.Context(), false); err != nil {
		t.Fatal(err)
	}
	if err := connect(); !errors.Is(err, syscall.EHOSTUNREACH) {
		t.Errorf("connect() = %v, want no route to the host", err)
	}
}

func TestBothRelaysFailOverAfterAKill(t *testing.T) {
	testenv.SkipIfShort(t, "starts nodes, Postfix and keepalived")
	if err := Available(); err != nil {
		testenv.SkipMissing(t, err.Error())
	}
	dir, err := os.MkdirTemp("", "availability") // other users cannot enter t.TempDir
	if err != nil {
		t.Fatal(err)
	}
	defer os.RemoveAll(dir)
	if err := os.Chmod(dir, 0o755); err != nil {
		t.Fatal(err)
	}
	o := Options{Binary: testenv.Binary(t), Keepalived: "../../deploy/keepalived", Dir: dir, Outage: 6 * time.Second, Settle: 2 * time.Minute}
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
