package inject

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"syscall"
	"testing"
	"time"

	"github.com/miekg/dns"

	"quorumta/internal/testenv"
)

// need skips the test if missing is not nil, or fails it in CI.
func need(t *testing.T, missing error) {
	t.Helper()
	testenv.RequireRoot(t, "it injects faults through the kernel")
	if missing != nil {
		testenv.SkipMissing(t, missing.Error())
	}
}

func newDisk(t *testing.T) *Disk {
	t.Helper()
	need(t, DisksAvailable())
	dir := t.TempDir()
	d, err := NewDisk(t.Context(), filepath.Join(dir, "image"), filepath.Join(dir, "disk"), 64<<20)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := d.Close(); err != nil {
			t.Error(err)
		}
	})
	return d
}

// write writes a small file and optionally syncs it.
func write(d *Disk, name string, sync bool) error {
	f, err := os.Create(filepath.Join(d.Dir, name))
	if err != nil {
		return err
	}
	_, err = f.WriteString("text")
	if sync {
		err = errors.Join(err, f.Sync())
	}
	return errors.Join(err, f.Close())
}

func TestSyncedDataSurvivesDiskFailure(t *testing.T) {
	d := newDisk(t)
	if err := errors.Join(write(d, "synced", true), write(d, "not", false), d.Fail()); err != nil {
		t.Fatal(err)
	}
	if err := write(d, "later", true); err == nil {
		t.Error("write succeeded after Fail, want an error")
	}
	if err := d.Remount(t.Context()); err != nil {
		t.Fatal(err)
	}
	text, _ := os.ReadFile(filepath.Join(d.Dir, "synced"))
	if string(text) != "text" {
		t.Errorf("the synced file contains %q, want its original text", text)
	}
	if _, err := os.Stat(filepath.Join(d.Dir, "not")); err == nil {
		t.Error("the unsynced file survived Fail")
	}
}

func TestRemountWhileAnotherNamespaceHoldsDisk(t *testing.T) {
	d := newDisk(t)
	holder := exec.Command("unshare", "--mount", "cat")
	in, err := holder.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	out, err := holder.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := holder.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = errors.Join(in.Close(), holder.Wait()) })
	if _, err := in.Write([]byte{'x'}); err != nil {
		t.Fatal(err)
	}
	if _, err := out.Read(make([]byte, 1)); err != nil { // the process has entered its namespace
		t.Fatal(err)
	}
	if err := errors.Join(write(d, "synced", true), d.Fail(), d.Remount(t.Context())); err != nil {
		t.Fatal(err)
	}
	text, err := os.ReadFile(filepath.Join(d.Dir, "synced"))
	if string(text) != "text" {
		t.Errorf("the synced file contains %q (%v), want its original text", text, err)
	}
}

func TestFillCausesENOSPC(t *testing.T) {
	d := newDisk(t)
	if err := d.Fill(0); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(d.Dir, "x"), make([]byte, 1<<20), 0o600); !errors.Is(err, syscall.ENOSPC) {
		t.Errorf("write to a full disk = %v, want ENOSPC", err)
	}
	if err := errors.Join(d.Unfill(), d.Unfill()); err != nil {
		t.Fatal(err)
	}
	if err := write(d, "y", true); err != nil {
		t.Error(err)
	}
}

func TestFreezeBlocksWrites(t *testing.T) {
	d := newDisk(t)
	if err := d.Freeze(); err != nil {
		t.Fatal(err)
	}
	written := make(chan error, 1)
	go func() { written <- write(d, "x", true) }()
	select {
	case err := <-written:
		t.Errorf("write to a frozen disk returned %v, want it to block", err)
	case <-time.After(50 * time.Millisecond):
	}
	if err := d.Thaw(); err != nil {
		t.Fatal(err)
	}
	if err := <-written; err != nil {
		t.Error(err)
	}
}

func TestSlowThrottlesWrites(t *testing.T) {
	d := newDisk(t)
	need(t, ThrottleAvailable())
	measure := func() time.Duration {
		from := time.Now()
		for range 5 {
			if err := write(d, "x", true); err != nil {
				t.Fatal(err)
			}
		}
		return time.Since(from)
	}
	measure() // the first writes initialize file system metadata
	if err := d.Throttle(20); err != nil {
		t.Fatal(err)
	}
	if slow := measure(); slow < 300*time.Millisecond {
		t.Errorf("five syncs at 20 writes a second took %v, want at least 300 ms", slow)
	}
	if err := d.Unthrottle(); err != nil {
		t.Fatal(err)
	}
}

// TestMain makes the test binary print its time for each input line if TELL_TIME is set.
func TestMain(m *testing.M) {
	if len(os.Args) > 1 && os.Args[1] == shaperCommandName {
		runShaper()
		return
	}
	if os.Getenv("TELL_TIME") == "" {
		os.Exit(m.Run())
	}
	in := bufio.NewScanner(os.Stdin)
	started := time.Now()
	for in.Scan() {
		fmt.Println(time.Now().Unix(), int64(time.Since(started).Seconds()))
	}
}

func TestSetClockShiftsOnlyWallClock(t *testing.T) {
	need(t, ClocksAvailable())
	cmd := exec.CommandContext(t.Context(), os.Args[0])
	cmd.Env = append(os.Environ(), "TELL_TIME=1")
	in, err := cmd.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	out, err := cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	lines := bufio.NewScanner(out)
	query := func() (ahead, since int64) {
		t.Helper()
		fmt.Fprintln(in)
		if !lines.Scan() {
			t.Fatal("the child process did not print its time")
		}
		var wall int64
		fmt.Sscan(lines.Text(), &wall, &since)
		return wall - time.Now().Unix(), since
	}
	query()
	for _, offset := range []int64{6 * 86400, -86400, 0} {
		if err := SetClock(cmd.Process.Pid, time.Duration(offset)*time.Second); err != nil {
			t.Fatal(err)
		}
		ahead, since := query()
		if ahead < offset-2 || ahead > offset+2 || since > 60 {
			t.Errorf("after SetClock(%d s), the wall clock is %d s ahead and the monotonic clock shows %d s", offset, ahead, since)
		}
	}
	in.Close()
	if err := cmd.Wait(); err != nil {
		t.Error(err)
	}
	if err := SetClock(cmd.Process.Pid, 0); err == nil {
		t.Error("SetClock succeeded for the exited process " + strconv.Itoa(cmd.Process.Pid))
	}
}

func TestNamesResolveExceptDuringOutage(t *testing.T) {
	host := netip.MustParseAddr("10.1.2.3")
	n, err := StartDNSServer("127.0.0.1:0", host)
	if err != nil {
		t.Fatal(err)
	}
	defer n.Close()
	server := n.server.PacketConn.LocalAddr().String()
	query := func(name string, kind uint16) (*dns.Msg, error) {
		ctx, cancel := context.WithTimeout(t.Context(), 200*time.Millisecond)
		defer cancel()
		return dns.ExchangeContext(ctx, new(dns.Msg).SetQuestion(name, kind), server)
	}
	mx, err := query("sink.example.", dns.TypeMX)
	if err != nil || len(mx.Answer) != 1 {
		t.Fatalf("MX query = %v, %v, want one record", mx, err)
	}
	a, err := query(mx.Answer[0].(*dns.MX).Mx, dns.TypeA)
	if err != nil || len(a.Answer) != 1 || !a.Answer[0].(*dns.A).A.Equal(host.AsSlice()) {
		t.Errorf("A query = %v, %v, want the host's address", a, err)
	}
	none, err := query("mx.sink.example.", dns.TypeAAAA)
	if err != nil || len(none.Answer) != 0 || none.Rcode != dns.RcodeSuccess {
		t.Errorf("AAAA query = %v, %v, want an empty answer", none, err)
	}
	n.StopResponding()
	if m, err := query("sink.example.", dns.TypeMX); err == nil {
		t.Errorf("query after Lose = %v, want a timeout", m)
	}
	n.ResumeResponding()
	if _, err := query("sink.example.", dns.TypeMX); err != nil {
		t.Error(err)
	}
}
