package sim

import (
	"os/exec"
	"syscall"
	"testing"
	"time"
)

// A sleeping process has stalled. One that has work to do has not, even if it gets no CPU time.
func TestOnlyASleepingProcessHasStalled(t *testing.T) {
	start := func(name string, args ...string) (*exec.Cmd, *stallWatch) {
		cmd := exec.Command(name, args...)
		if err := cmd.Start(); err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() {
			_ = cmd.Process.Kill()
			_ = cmd.Wait() // reports the signal
		})
		return cmd, &stallWatch{pid: cmd.Process.Pid}
	}
	_, sleeping := start("sleep", "600")
	for end := time.Now().Add(time.Minute); !sleeping.sample(); time.Sleep(time.Millisecond) {
		if time.Now().After(end) {
			t.Fatal("a sleeping process is not reported as stalled")
		}
	}
	cmd, busy := start("sh", "-c", "while :; do :; done")
	for _, signal := range []syscall.Signal{syscall.SIGCONT, syscall.SIGSTOP} {
		if err := cmd.Process.Signal(signal); err != nil {
			t.Fatal(err)
		}
		for range 3 * stallSamples { // much faster than the CPU time in /proc advances
			if busy.sample() {
				t.Fatalf("a busy process is reported as stalled after signal %q", signal)
			}
		}
	}
}
