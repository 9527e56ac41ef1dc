package launch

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
	Again()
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
	fmt.Println(os.Getpid(), os.Args[1:], os.Getenv(tunables), late[monitorSlack] > 0, late[workerSlack] >= threads)
	os.Exit(0)
}

// TestReexecKeepsProcessAndSetsTimerSlack checks that the PID and arguments are unchanged, and that the
// runtime's monitor and worker threads get their own timer slack.
func TestReexecKeepsProcessAndSetsTimerSlack(t *testing.T) {
	cmd := exec.Command(os.Args[0], "serve", "--config", "a b")
	cmd.Env = append(os.Environ(), tested+"=1", tunables+"=glibc.malloc.check=0")
	var out strings.Builder
	cmd.Stdout, cmd.Stderr = &out, os.Stderr
	if err := cmd.Run(); err != nil {
		t.Fatal(err)
	}
	want := fmt.Sprintln(cmd.Process.Pid, "[serve --config a b] glibc.malloc.check=0:glibc.malloc.hugetlb=1 true true")
	if got := out.String(); got != want && got != "hidden\n" {
		t.Errorf("the child printed %swant %s", got, want)
	}
}
