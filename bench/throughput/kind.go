package throughput

import (
	"context"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"quorumta/bench/harness"
	"quorumta/bench/measure"
)

// BaselineCommandName is the hidden bench subcommand that runs a BaselineNode.
const BaselineCommandName = "floor-node"

// BaselineKind returns the baseline relay as a subject, made of three bench processes. If held is true, it delivers
// nothing.
func BaselineKind(held bool) harness.SubjectKind {
	return harness.SubjectKind{Name: "floor", Durability: "synced on 2 of 3", New: func(p harness.SubjectEnv) (harness.Subject, error) {
		f := &baselineRelay{place: p, held: held}
		for range baselineNodes {
			for _, list := range []*[]string{&f.smtp, &f.links} {
				a, err := harness.FreeAddress()
				if err != nil {
					return nil, err
				}
				*list = append(*list, a)
			}
		}
		return f, nil
	}}
}

const baselineNodes = 3

// baselineRelay implements harness.Subject for the three processes.
type baselineRelay struct {
	place       harness.SubjectEnv
	held        bool
	smtp, links []string // addresses
	groups      []*measure.Group
	cmds        []*exec.Cmd
}

// Start implements harness.Subject.
func (f *baselineRelay) Start(ctx context.Context) error {
	program, err := os.Executable()
	if err != nil {
		return err
	}
	for i := range baselineNodes {
		others := append(append([]string(nil), f.links[:i]...), f.links[i+1:]...)
		args := []string{BaselineCommandName, "--smtp", f.smtp[i], "--link", f.links[i], "--others", strings.Join(others, ","),
			"--log", filepath.Join(f.place.Dir, "log"+string(rune('1'+i)))}
		if !f.held {
			args = append(args, "--hop", f.place.Hop)
		}
		cmd := exec.Command(program, args...)
		cmd.Stderr = os.Stderr
		cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
		g := measure.NewGroup("floor" + string(rune('1'+i)))
		g.Wrap(cmd)
		f.groups = append(f.groups, g)
		if err := cmd.Start(); err != nil {
			return err
		}
		f.cmds = append(f.cmds, cmd)
	}
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	for _, a := range f.smtp {
		if err := harness.WaitBanner(ctx, a); err != nil {
			return err
		}
	}
	return nil
}

// Stop implements harness.Subject.
func (f *baselineRelay) Stop() error {
	var errs []error
	for _, g := range f.groups {
		errs = append(errs, g.Kill())
	}
	for _, cmd := range f.cmds {
		_ = cmd.Wait() // it was killed
	}
	for _, g := range f.groups {
		errs = append(errs, g.Close())
	}
	f.groups = nil
	f.cmds = nil
	return errors.Join(errs...)
}

// Addresses implements harness.Subject.
func (f *baselineRelay) Addresses() []string { return f.smtp }

// Groups implements harness.Subject.
func (f *baselineRelay) Groups() []*measure.Group { return f.groups }
