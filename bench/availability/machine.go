package availability

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"syscall"

	"quorumta/bench/inject"
	"quorumta/bench/measure"
)

// diskBytes is the size of a machine's disk, whose image is sparse.
const diskBytes = 8 << 30

// server is the mail server of a machine.
type server interface {
	// start does not wait until the server accepts mail.
	start() error
	// restart follows the server's procedure for a planned restart.
	restart(context.Context) error
	// shutDown stops the server and keepalived in the order that suits the server.
	shutDown(context.Context) error
	// survive runs the command, if one is needed, that lets the server carry on without the others.
	survive(context.Context) error
	// isEmpty reports whether the server's queue is known to be empty.
	isEmpty(context.Context) bool
}

// machine is a simulated host that runs a mail server and keepalived.
type machine struct {
	host       *inject.Host
	dir        string
	disk       *inject.Disk
	floating   netip.Addr
	server     server
	poweredOff bool
	// processes holds those of the mail server, and vrrp those of keepalived.
	processes, vrrp *measure.Group
	keepalived      *os.Process
	// children waits for the commands that launch has started.
	children sync.WaitGroup
}

// newMachine creates a machine without a server. The caller must close it.
func newMachine(ctx context.Context, lab *inject.Lab, dir string, floating netip.Addr) (*machine, error) {
	name := filepath.Base(dir)
	host, err := lab.Add(ctx, name)
	if err != nil {
		return nil, err
	}
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return nil, err
	}
	disk, err := inject.NewDisk(ctx, filepath.Join(dir, "disk.img"), filepath.Join(dir, "disk"), diskBytes)
	if err != nil {
		return nil, err
	}
	return &machine{host: host, dir: dir, disk: disk, floating: floating, processes: measure.NewGroup(name), vrrp: measure.NewGroup(name)}, nil
}

// close kills the machine's processes and removes its disk.
func (m *machine) close() error {
	if err := errors.Join(m.vrrp.Close(), m.processes.Close()); err != nil {
		return err
	}
	m.children.Wait()
	return m.disk.Close()
}

// launch starts a program in one of the machine's groups, with its output in PROGRAM.log.
func (m *machine) launch(group *measure.Group, program string, args ...string) (*os.Process, error) {
	log, err := os.OpenFile(filepath.Join(m.dir, program+".log"), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o644)
	if err != nil {
		return nil, err
	}
	defer log.Close()
	cmd := exec.Command(program, args...)
	cmd.Stdout = log
	cmd.Stderr = log
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL, Setsid: true}
	group.Wrap(cmd)
	if err := m.host.Start(cmd); err != nil {
		return nil, err
	}
	m.children.Go(func() { _ = cmd.Wait() }) // the log explains an exit
	return cmd.Process, nil
}

// run runs a program on the machine and returns its output.
func (m *machine) run(ctx context.Context, program string, args ...string) (out []byte, err error) {
	err = m.host.Do(func() (err error) {
		out, err = exec.CommandContext(ctx, program, args...).CombinedOutput()
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("%s %q: %w: %s", program, args, err, out)
	}
	return out, nil
}

// syncDisk writes the machine's cached data to its disk.
func (m *machine) syncDisk(ctx context.Context) error {
	_, err := m.run(ctx, "sync", "--file-system", m.disk.Dir)
	return err
}

// suspend stops all of the machine's processes. It also disconnects the machine, whose kernel would otherwise keep
// accepting connections.
func (m *machine) suspend(ctx context.Context) error {
	err := m.host.SetConnected(ctx, false)
	signalGroup(m.vrrp, syscall.SIGSTOP)
	signalGroup(m.processes, syscall.SIGSTOP)
	return err
}

// resume undoes suspend.
func (m *machine) resume(ctx context.Context) error {
	err := m.host.SetConnected(ctx, true)
	signalGroup(m.processes, syscall.SIGCONT)
	signalGroup(m.vrrp, syscall.SIGCONT)
	return err
}

// signalGroup sends a signal to all processes of a group.
func signalGroup(group *measure.Group, signal syscall.Signal) {
	for _, pid := range group.PIDs() {
		_ = syscall.Kill(pid, signal) // it may have exited
	}
}

// powerOff stops the machine without a last packet, and discards its unsynced writes.
func (m *machine) powerOff(ctx context.Context) error {
	m.poweredOff = true
	_, err := m.run(ctx, "ip", "link", "set", "eth0", "down")
	return errors.Join(err, m.disk.Fail(), m.processes.Kill(), m.vrrp.Kill())
}

// powerOn undoes powerOff.
func (m *machine) powerOn(ctx context.Context) error {
	if err := m.disk.Remount(ctx); err != nil {
		return err
	}
	if _, err := m.run(ctx, "ip", "address", "flush", "dev", "eth0", "to", m.floating.String()); err != nil {
		return err
	}
	if _, err := m.run(ctx, "ip", "link", "set", "eth0", "up"); err != nil {
		return err
	}
	m.poweredOff = false
	return errors.Join(m.server.start(), m.startKeepalived())
}
