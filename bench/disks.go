package main

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"

	"quorumta/bench/harness"
	"quorumta/bench/inject"
	"quorumta/bench/throughput"
)

// runDisks compares a three-node cluster with Postfix, with every server's queue on its own throttled volume.
func (c *peersCmd) runDisks(ctx context.Context, installRoot string) error {
	if err := inject.VolumesAvailable(); err != nil {
		return fmt.Errorf("--disks cannot limit disks on this machine: %w", err)
	}
	earlier, err := readEarlierResults(c.EarlierReport)
	if err != nil {
		return err
	}
	postfix, err := throughput.InstallPeer(ctx, installRoot, "postfix")
	if err != nil {
		return err
	}
	var plans []throughput.Plan
	for _, writes := range c.Writes {
		if writes <= 0 {
			return errors.New("--writes must be positive")
		}
		p := c.plan()
		p.Kinds = []harness.SubjectKind{onVolumes(postfix, writes, "spool")}
		for _, build := range c.builds(nil) {
			p.Kinds = append(p.Kinds, onVolumes(build, writes, "n1/data", "n2/data", "n3/data"))
		}
		p.Workloads = nil
		for _, sessions := range []int{1, 10, 50} {
			workload := fullLoad()
			workload.Sessions = sessions
			workload.Variant = fmt.Sprintf("%d writes/s", writes)
			p.Workloads = append(p.Workloads, workload)
		}
		plans = append(plans, p)
	}
	return c.runComparison(ctx, throughput.Comparison{Bases: []string{"postfix"}, Earlier: earlier}, plans)
}

// onVolumes returns a kind whose subjects have a throttled volume at each of dirs, relative to their directory.
func onVolumes(k harness.SubjectKind, writesPerSecond int, dirs ...string) harness.SubjectKind {
	create := k.New
	k.New = func(p harness.SubjectEnv) (harness.Subject, error) {
		s, err := create(p)
		if err != nil {
			return nil, err
		}
		return &throttledSubject{Subject: s, root: p.Dir, dirs: dirs, writesPerSecond: writesPerSecond}, nil
	}
	return k
}

// throttledSubject runs a subject on throttled volumes. Unlike other subjects, it loses its data when it stops.
type throttledSubject struct {
	harness.Subject
	root            string
	dirs            []string
	writesPerSecond int
	volumes         []*inject.Volume
}

// Start mounts the volumes, starts the subject, and then applies the limit.
func (s *throttledSubject) Start(ctx context.Context) error {
	for _, dir := range s.dirs {
		v, err := inject.MountVolume(filepath.Join(s.root, dir))
		if err != nil {
			return err
		}
		s.volumes = append(s.volumes, v)
	}
	if err := s.Subject.Start(ctx); err != nil {
		return err
	}
	for _, v := range s.volumes {
		if err := v.Limit(s.writesPerSecond); err != nil {
			return err
		}
	}
	return nil
}

// Stop stops the subject and deletes its volumes.
func (s *throttledSubject) Stop() error {
	var errs []error
	for _, v := range s.volumes {
		errs = append(errs, v.RemoveLimit())
	}
	errs = append(errs, s.Subject.Stop())
	for _, v := range s.volumes {
		errs = append(errs, v.Close())
	}
	s.volumes = nil
	return errors.Join(errs...)
}
