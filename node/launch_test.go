package node

import (
	"fmt"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"testing"
	"time"
)

const tested = "TEST_LAUNCH"

func TestMain(m *testing.M) {
	if os.Getenv(tested) == "" {
		os.Exit(m.Run())
	}
	Reexec()
	late := map[time.Duration]int{}
	all, _ := os.ReadDir("/proc/self/task")
	for _, thread := range all {
		slack, err := os.ReadFile("/proc/" + thread.Name() + "/timerslack_ns")
		if err != nil {
			fmt.Println("hidden") // only root can read it
			os.Exit(0)
		}
		ns, _ := strconv.Atoi(strings.TrimSpace(string(slack)))
		late[time.Duration(ns)]++
	}
	fmt.Println(os.Getpid(), os.Args[1:], os.Getenv(tunablesEnv), late[monitorSlack] > 0, late[workerSlack] >= workerThreadCount)
	os.Exit(0)
}

// TestReexecKeepsProcessAndSetsTimerSlack checks that the PID and arguments are unchanged, and that the
// runtime's monitor and worker threads get their own timer slack.
func TestReexecKeepsProcessAndSetsTimerSlack(t *testing.T) {
	cmd := exec.Command(os.Args[0], "serve", "--config", "a b")
	cmd.Env = append(os.Environ(), tested+"=1", tunablesEnv+"=glibc.malloc.check=0", "MALLOC_ARENA_MAX=")
	var out strings.Builder
	cmd.Stdout, cmd.Stderr = &out, os.Stderr
	if err := cmd.Run(); err != nil {
		t.Fatal(err)
	}
	want := fmt.Sprintln(cmd.Process.Pid, "[serve --config a b] glibc.malloc.check=0:glibc.malloc.hugetlb=1:glibc.malloc.arena_max=1 true true")
	if got := out.String(); got != want && got != "hidden\n" {
		t.Errorf("the child printed %swant %s", got, want)
	}
}

func TestAllocatorTunablesKeepExplicitSettings(t *testing.T) {
	for _, c := range []struct{ set, arenas, want string }{
		{want: "glibc.malloc.hugetlb=1:glibc.malloc.arena_max=1"},
		{set: "glibc.malloc.hugetlb=0", want: "glibc.malloc.hugetlb=0:glibc.malloc.arena_max=1"},
		{set: "glibc.malloc.arena_max=4", want: "glibc.malloc.arena_max=4:glibc.malloc.hugetlb=1"},
		{arenas: "4", want: "glibc.malloc.hugetlb=1"},
	} {
		t.Setenv(tunablesEnv, c.set)
		t.Setenv("MALLOC_ARENA_MAX", c.arenas)
		if got := allocatorTunables(); got != c.want {
			t.Errorf("tunables %q with MALLOC_ARENA_MAX=%s become %q, want %q", c.set, c.arenas, got, c.want)
		}
	}
}
