package measure

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"
)

// Group accounts for a set of processes and their descendants. If possible it is a cgroup, which also counts
// the CPU time of exited processes. Otherwise it is the live process tree, including the children that each
// process has waited for.
type Group struct {
	name string
	// dir is the cgroup directory, or "" if there is none.
	dir string
	// unified means cgroup v2, which supports cgroup.kill.
	unified bool

	mu   sync.Mutex
	cmds []*exec.Cmd // the commands passed to Wrap
}

// cgroupRoots are the mount points of cgroups with CPU accounting: v1 first, then v2.
var cgroupRoots = []string{"/sys/fs/cgroup/cpuacct", "/sys/fs/cgroup/cpu,cpuacct", "/sys/fs/cgroup"}

// NewGroup returns an empty group. The name is only a label.
func NewGroup(name string) *Group {
	g := &Group{name: name}
	for _, root := range cgroupRoots {
		unified := exists(filepath.Join(root, "cgroup.controllers"))
		if !unified && !exists(filepath.Join(root, "cpuacct.usage")) {
			continue
		}
		dir, err := os.MkdirTemp(root, "bench-"+name+"-")
		if err != nil {
			continue
		}
		if unified || exists(filepath.Join(dir, "cpuacct.usage")) {
			g.dir = dir
			g.unified = unified
			return g
		}
		_ = os.Remove(dir)
	}
	return g
}

func exists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}

// Name returns the group's label.
func (g *Group) Name() string { return g.name }

// Wrap modifies a command that has not been started so that it joins the group before it executes.
func (g *Group) Wrap(cmd *exec.Cmd) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.cmds = append(g.cmds, cmd)
	if g.dir == "" {
		return
	}
	procs := filepath.Join(g.dir, "cgroup.procs")
	args := append([]string{"sh", "-c", `echo $$ > "$0" && exec "$@"`, procs, cmd.Path}, cmd.Args[1:]...)
	cmd.Path = "/bin/sh"
	cmd.Args = args
}

// PIDs returns the group's live processes.
func (g *Group) PIDs() []int {
	if g.dir == "" {
		return g.processTree()
	}
	text, err := os.ReadFile(filepath.Join(g.dir, "cgroup.procs"))
	if err != nil {
		return nil
	}
	var pids []int
	for field := range strings.FieldsSeq(string(text)) {
		if pid, err := strconv.Atoi(field); err == nil {
			pids = append(pids, pid)
		}
	}
	return pids
}

// processTree returns the wrapped commands' live processes and all their descendants.
func (g *Group) processTree() []int {
	g.mu.Lock()
	var pids []int
	for _, cmd := range g.cmds {
		if cmd.Process != nil && exists(procFile(cmd.Process.Pid, "stat")) {
			pids = append(pids, cmd.Process.Pid)
		}
	}
	g.mu.Unlock()
	children := map[int][]int{}
	stats, _ := filepath.Glob("/proc/[0-9]*/stat")
	for _, path := range stats {
		pid, _ := strconv.Atoi(filepath.Base(filepath.Dir(path)))
		if s, err := readStat(pid); err == nil {
			children[s.parent] = append(children[s.parent], pid)
		}
	}
	for i := 0; i < len(pids); i++ {
		for _, child := range children[pids[i]] {
			if !slices.Contains(pids, child) {
				pids = append(pids, child)
			}
		}
	}
	return slices.DeleteFunc(pids, func(pid int) bool {
		s, err := readStat(pid)
		return err != nil || s.zombie
	})
}

// killTimeout is how long processes may take to exit after SIGKILL. One that is in a large sync on a slow disk
// takes a while.
const killTimeout = time.Minute

// Kill kills every process in the group and waits until all have exited.
func (g *Group) Kill() error {
	deadline := time.Now().Add(killTimeout)
	for {
		pids := g.PIDs()
		if len(pids) == 0 {
			return nil
		}
		if time.Now().After(deadline) {
			return fmt.Errorf("%d processes of %s survived SIGKILL", len(pids), g.name)
		}
		if g.unified {
			_ = os.WriteFile(filepath.Join(g.dir, "cgroup.kill"), []byte("1"), 0)
		}
		for _, pid := range pids {
			// The process may have exited already.
			_ = syscall.Kill(pid, syscall.SIGKILL)
		}
		time.Sleep(5 * time.Millisecond)
	}
}

// Close kills the remaining processes and removes the group.
func (g *Group) Close() error {
	err := g.Kill()
	if g.dir == "" || err != nil {
		return err
	}
	deadline := time.Now().Add(killTimeout)
	for {
		// The cgroup stays busy briefly after its last process exits.
		err := os.Remove(g.dir)
		if !errors.Is(err, syscall.EBUSY) || time.Now().After(deadline) {
			return err
		}
		time.Sleep(5 * time.Millisecond)
	}
}
