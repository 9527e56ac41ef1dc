package harness

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"time"

	"quorumta/bench/measure"
)

// Daemon is a Subject that runs as one foreground command.
type Daemon struct {
	// Name labels the daemon, Dir receives its output, and Address is its SMTP address.
	Name    string
	Dir     string
	Address string
	// Command returns the command to run. It is called for every Start.
	Command func() *exec.Cmd

	group  *measure.Group
	exited chan struct{}
}

// Start implements Subject.
func (d *Daemon) Start(ctx context.Context) error {
	output := filepath.Join(d.Dir, "output.txt")
	log, err := os.OpenFile(output, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o644)
	if err != nil {
		return err
	}
	defer log.Close() // the child has its own copy
	d.group = measure.NewGroup(d.Name)
	cmd := d.Command()
	cmd.Stdout = log
	cmd.Stderr = log
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL, Setsid: true}
	d.group.Wrap(cmd)
	if err := cmd.Start(); err != nil {
		return fmt.Errorf("start %s: %w", d.Name, err)
	}
	d.exited = make(chan struct{})
	waiting, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	go func(ended chan struct{}) {
		_ = cmd.Wait() // its output explains why it exited
		close(ended)
		cancel()
	}(d.exited)
	if err := WaitBanner(waiting, d.Address); err != nil {
		text, _ := os.ReadFile(output)
		return fmt.Errorf("%s: %w: %s", d.Name, err, text[max(0, len(text)-2000):])
	}
	return nil
}

// Stop implements Subject.
func (d *Daemon) Stop() error {
	if d.group == nil {
		return nil
	}
	err := d.group.Close()
	if d.exited != nil {
		<-d.exited
	}
	d.group = nil
	d.exited = nil
	return err
}

// Addresses implements Subject.
func (d *Daemon) Addresses() []string { return []string{d.Address} }

// Groups implements Subject.
func (d *Daemon) Groups() []*measure.Group {
	if d.group == nil {
		return nil
	}
	return []*measure.Group{d.group}
}
