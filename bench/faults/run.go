package faults

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
)

// Run injects the faults in turn, passes progress lines to logLine, and stops all that it started. The error
// reports a failure of the test environment or of ctx. Failures of the cluster are in the report.
func Run(ctx context.Context, o Options, logLine func(string)) (report Report, err error) {
	o = o.withDefaults()
	report = Report{Seed: o.Seed, Nodes: o.Nodes, Mixed: o.Mixed, Rate: o.Rate, RoundSeconds: o.Duration.Seconds()}
	if o.Mixed && (o.OldBinary == "" || o.Month || o.Login || o.Nodes < 2) {
		return report, errors.New("--mixed needs --old and at least two nodes, and excludes --month and --login")
	}
	sequence, err := o.sequence()
	if err != nil {
		return report, err
	}
	if err := removeAbandoned(); err != nil {
		logLine(fmt.Sprintf("cannot clean up after an earlier run: %v", err))
	}
	dir := o.Dir
	if dir == "" {
		dir, err = os.MkdirTemp("", fmt.Sprintf("%s%d-", tempPrefix, os.Getpid()))
		if err != nil {
			return report, err
		}
		defer func() {
			if report.OK() {
				err = errors.Join(err, os.RemoveAll(dir))
			} else {
				logLine("the nodes' logs stay in " + dir + " until the next run")
			}
		}()
	}
	dir, err = filepath.Abs(dir)
	if err != nil {
		return report, err
	}
	s := &series{o: o, dir: dir, logLine: logLine}
	defer func() { err = errors.Join(err, s.closeTestbed()) }()
	for i, f := range sequence {
		if ctx.Err() != nil {
			return report, ctx.Err()
		}
		result, err := s.runRound(ctx, f, rand.New(rand.NewPCG(o.Seed, uint64(i+1))))
		report.Results = append(report.Results, result)
		logLine(result.progressLine())
		if err != nil {
			return report, err
		}
	}
	return report, ctx.Err()
}

// series runs a sequence of rounds and replaces the testbed when needed.
type series struct {
	o        Options
	dir      string
	logLine  func(string)
	testbed  *testbed // nil if the next round must create one
	testbeds int
}

// runRound runs or skips one round. It returns an error only if a testbed cannot be created or removed.
func (s *series) runRound(ctx context.Context, f fault, random *rand.Rand) (Result, error) {
	if err := f.needs.missing(s.o.LoopbackOnly); err != nil {
		return Result{Fault: f.name, SkipReason: err.Error()}, nil
	}
	if f.oldBinary && s.o.OldBinary == "" {
		return Result{Fault: f.name, SkipReason: "no older binary was given; specify one with --old"}, nil
	}
	ownTestbed := f.needsOwnTestbed() && !s.o.Month
	if ownTestbed {
		if err := s.closeTestbed(); err != nil {
			return Result{Fault: f.name, Problem: err.Error()}, err
		}
	}
	if s.testbed == nil {
		s.testbeds++
		o := s.o
		o.deduplicate = f.resubmits
		if f.prepare != nil {
			f.prepare(&o)
		}
		o.upgrades = f.oldBinary
		if f.oldBinary || o.Mixed {
			o.initialBinary = s.o.OldBinary
		}
		b, err := newTestbed(ctx, o, filepath.Join(s.dir, fmt.Sprint("bed", s.testbeds)))
		if err != nil {
			return Result{Fault: f.name, Problem: err.Error()}, err
		}
		s.testbed = b
	}
	s.logLine(f.name + ": " + f.description)
	result := s.testbed.runRound(ctx, f, random)
	if s.o.Month {
		result.Unmet = f.expect.unmet(result)
	}
	if result.Problem == "" && !ownTestbed {
		return result, nil
	}
	return result, s.closeTestbed()
}

// closeTestbed tears down the current testbed, if any.
func (s *series) closeTestbed() error {
	if s.testbed == nil {
		return nil
	}
	b := s.testbed
	s.testbed = nil
	return b.close()
}
