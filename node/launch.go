package node

import (
	"os"
	"os/signal"
	"runtime"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"quorumta/internal/runas"
)

const (
	// monitorSlack is the timer slack of Go's sysmon thread. It sleeps for 20 µs at a time while system calls
	// block, and a node syncs constantly. With the default slack of 50 µs it wakes 14,000 times a second, a
	// fifth of a lightly loaded node's CPU time. The slack must stay small, because a processor held by a long
	// system call is idle until sysmon retakes it.
	monitorSlack = time.Millisecond
	// workerSlack is the timer slack of threads that run goroutines. An idle one sleeps for 3 µs before it
	// steals another's last goroutine.
	workerSlack = time.Microsecond
	// workerThreadCount exceeds the dozen or so threads that a node uses.
	workerThreadCount = 24

	// reexecEnv is the environment variable that holds the PID of a re-executed process.
	reexecEnv = "QUORUMTA_BEGUN"
	// tunablesEnv configures the C allocator, which provides Pebble's memtables and block cache.
	tunablesEnv = "GLIBC_TUNABLES"
	// hugePagesTunable avoids a page fault for every 4 KB of a new memtable.
	hugePagesTunable = "glibc.malloc.hugetlb"
	// smallPageBytes is the page size with which huge pages have 2 MB. With 64 KB, they have 512 MB.
	smallPageBytes = 4096
	// maxArenasTunable limits the allocator's heaps, of which there are otherwise eight per core. Goroutines move
	// between threads, so each heap would keep freed memtables and blocks that the others cannot reuse.
	maxArenasTunable = "glibc.malloc.arena_max"
)

// Reexec re-executes the program with the same arguments. It returns in the re-executed program, or in the
// original one if that fails.
func Reexec() {
	signal.Ignore(syscall.SIGHUP) // until the program installs its handler
	if os.Getenv(reexecEnv) == strconv.Itoa(os.Getpid()) {
		_ = os.Unsetenv(reexecEnv)
		startWorkerThreads()
		return
	}
	_ = reexec(func(program string) error { return syscall.Exec(program, os.Args, os.Environ()) })
}

// reexecAs re-executes the program as another user, retaining the capabilities in keep. If allowNewPrivs is set, child
// processes may still gain privileges. It returns only on failure, after which the process must exit.
func reexecAs(runAs runas.User, capabilities []uintptr, allowNewPrivs bool) error {
	signal.Ignore(syscall.SIGHUP) // a handled signal would revert to killing the new program
	return reexec(func(program string) error {
		return runAs.Exec(program, os.Args, os.Environ(), capabilities, allowNewPrivs)
	})
}

// reexec sets the environment and timer slack, and calls exec to replace the program.
func reexec(exec func(program string) error) error {
	program, err := os.Executable()
	if err != nil {
		return err
	}
	_ = os.Setenv(reexecEnv, strconv.Itoa(os.Getpid()))
	_ = os.Setenv(tunablesEnv, allocatorTunables())
	runtime.LockOSThread() // this thread's slack is inherited, first by sysmon
	defer runtime.UnlockOSThread()
	if err := unix.Prctl(unix.PR_SET_TIMERSLACK, uintptr(monitorSlack), 0, 0, 0); err != nil {
		return err
	}
	err = exec(program)
	_ = unix.Prctl(unix.PR_SET_TIMERSLACK, 0, 0, 0, 0) // restore the default
	return err
}

// allocatorTunables returns the environment's tunables, plus the node's defaults for those that it lacks.
func allocatorTunables() string {
	tunables := os.Getenv(tunablesEnv)
	if !strings.Contains(tunables, hugePagesTunable) && os.Getpagesize() == smallPageBytes {
		tunables += ":" + hugePagesTunable + "=1"
	}
	if !strings.Contains(tunables, maxArenasTunable) && os.Getenv("MALLOC_ARENA_MAX") == "" {
		tunables += ":" + maxArenasTunable + "=1"
	}
	return strings.TrimPrefix(tunables, ":")
}

// startWorkerThreads creates enough threads with workerSlack up front. Threads that sysmon creates later would
// inherit its larger slack.
func startWorkerThreads() {
	var all sync.WaitGroup
	all.Add(workerThreadCount)
	for range workerThreadCount {
		go func() {
			runtime.LockOSThread() // forces a separate thread for each goroutine
			defer runtime.UnlockOSThread()
			_ = unix.Prctl(unix.PR_SET_TIMERSLACK, uintptr(workerSlack), 0, 0, 0)
			all.Done()
			all.Wait()
		}()
	}
	all.Wait()
}
