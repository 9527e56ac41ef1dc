package kubernetes

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// launch describes a container to the process that becomes it.
type launch struct {
	Image, Scratch, Network string // the image's root, an empty directory, and the network namespace
	Hostname, WorkingDir    string
	Mounts                  []bindMount
	ReadOnlyRoot            bool
	User                    syscall.Credential
	Args, Env               []string
}

type bindMount struct {
	From, To string
	ReadOnly bool
}

// start starts the container. Its first process is process 1 of a PID namespace, as in a real runtime.
func (l launch) start(log *os.File) (*exec.Cmd, error) {
	data, err := json.Marshal(l)
	if err != nil {
		return nil, err
	}
	cmd := exec.Command("/proc/self/exe")
	cmd.Env, cmd.Stdout, cmd.Stderr = []string{containerVariable + "=" + string(data)}, log, log
	cmd.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWPID | syscall.CLONE_NEWUTS | syscall.CLONE_NEWIPC, Unshareflags: syscall.CLONE_NEWNS}
	return cmd, cmd.Start()
}

// exec runs a command in the running container whose first process is pid, and returns its standard output.
func (l launch) exec(ctx context.Context, pid int, args []string) (out string, err error) {
	err = l.execWith(ctx, pid, args, func(cmd *exec.Cmd) (err error) {
		out, err = output(cmd)
		return err
	})
	return out, err
}

// execWith is like exec, but leaves it to run to connect the command's streams and to run it.
func (l launch) execWith(ctx context.Context, pid int, args []string, run func(*exec.Cmd) error) error {
	cmd := exec.CommandContext(ctx, "/bin/env", args...) // env searches the container's PATH
	cmd.Dir, cmd.Env, cmd.WaitDelay = l.WorkingDir, l.Env, time.Second
	cmd.SysProcAttr = &syscall.SysProcAttr{Chroot: fmt.Sprintf("/proc/%d/root", pid), Credential: &l.User}
	return onOwnThread(func() error {
		for _, kind := range []string{"net", "uts", "pid"} {
			if err := joinNamespace(fmt.Sprintf("/proc/%d/ns/%s", pid, kind)); err != nil {
				return err
			}
		}
		return run(cmd)
	})
}

// enterContainer turns this process into the container. It returns only on failure.
func enterContainer(description string) error {
	runtime.LockOSThread()
	var l launch
	if err := json.Unmarshal([]byte(description), &l); err != nil {
		return err
	}
	if err := errors.Join(joinNamespace(l.Network), unix.Sethostname([]byte(l.Hostname))); err != nil {
		return err
	}
	if err := l.enterRoot(); err != nil {
		return err
	}
	var groups []int
	for _, g := range l.User.Groups {
		groups = append(groups, int(g))
	}
	err := errors.Join(unix.Prctl(unix.PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0),
		syscall.Setgroups(groups), syscall.Setgid(int(l.User.Gid)), syscall.Setuid(int(l.User.Uid)), os.Chdir(l.WorkingDir))
	if err != nil {
		return err
	}
	return syscall.Exec("/bin/env", append([]string{"env"}, l.Args...), l.Env)
}

// enterRoot mounts a writable layer over the image, changes into it and adds the volumes.
func (l launch) enterRoot() error {
	root, upper, work := filepath.Join(l.Scratch, "root"), filepath.Join(l.Scratch, "upper"), filepath.Join(l.Scratch, "work")
	if err := errors.Join(os.Mkdir(root, 0o755), os.Mkdir(upper, 0o755), os.Mkdir(work, 0o755)); err != nil {
		return err
	}
	if err := unix.Mount("overlay", root, "overlay", 0, "lowerdir="+l.Image+",upperdir="+upper+",workdir="+work); err != nil {
		return fmt.Errorf("mount the image: %w", err)
	}
	// Sources are opened outside the root, and destinations are resolved inside it. As with the real kubelet, a
	// subPath stays bound to the directory that it named at this moment.
	var sources []*os.File
	for _, m := range l.Mounts {
		source, err := os.OpenFile(m.From, unix.O_PATH, 0)
		if err != nil {
			return err
		}
		sources = append(sources, source)
	}
	if err := errors.Join(unix.Chroot(root), os.Chdir("/")); err != nil {
		return err
	}
	if err := unix.Mount("proc", "/proc", "proc", 0, ""); err != nil {
		return err
	}
	for i, name := range []string{"stdin", "stdout", "stderr"} {
		if err := os.Symlink(fmt.Sprint("/proc/self/fd/", i), "/dev/"+name); err != nil {
			return err
		}
	}
	for i, m := range l.Mounts {
		if err := m.mount(sources[i]); err != nil {
			return fmt.Errorf("mount %s: %w", m.To, err)
		}
	}
	if l.ReadOnlyRoot {
		return remountReadOnly("/")
	}
	return nil
}

func (m bindMount) mount(source *os.File) error {
	info, err := source.Stat()
	if err != nil {
		return err
	}
	if _, err := os.Stat(m.To); err != nil {
		if info.IsDir() {
			err = os.MkdirAll(m.To, 0o755)
		} else {
			err = errors.Join(os.MkdirAll(filepath.Dir(m.To), 0o755), os.WriteFile(m.To, nil, 0o644))
		}
		if err != nil {
			return err
		}
	}
	if err := unix.Mount(fmt.Sprint("/proc/self/fd/", source.Fd()), m.To, "", unix.MS_BIND, ""); err != nil || !m.ReadOnly {
		return err
	}
	return remountReadOnly(m.To)
}

func remountReadOnly(path string) error {
	return unix.Mount("", path, "", unix.MS_BIND|unix.MS_REMOUNT|unix.MS_RDONLY, "")
}

func joinNamespace(path string) error {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	defer f.Close()
	return unix.Setns(int(f.Fd()), 0)
}

// The main thread stays with the main goroutine, so that it never enters a pod's namespaces: /proc/1/ns must
// name those of the test.
func init() { runtime.LockOSThread() }

// onOwnThread calls f on a thread that ends afterward, so that f may change the thread's namespaces.
func onOwnThread(f func() error) error {
	result := make(chan error)
	go func() {
		runtime.LockOSThread()
		result <- f()
	}()
	return <-result
}

// expand replaces $(NAME) with a variable's value and $$ with $, as Kubernetes does in commands and variables.
func expand(text string, env map[string]string) string {
	pairs := []string{"$$", "$"}
	for name, value := range env {
		pairs = append(pairs, "$("+name+")", value)
	}
	return strings.NewReplacer(pairs...).Replace(text)
}
