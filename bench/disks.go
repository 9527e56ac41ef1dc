package main

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"

	"quorumta/bench/internal/volume"
	"quorumta/bench/peers"
	"quorumta/bench/subject"
	"quorumta/bench/work"
)

// runDisks compares a three-node cluster with Postfix, with every server's queue on its own throttled volume.
func (c *peersCmd) runDisks(ctx context.Context, installRoot string) error {
	if err := volume.Available(); err != nil {
		return fmt.Errorf("--disks cannot limit disks on this machine: %w", err)
	}
	earlier, err := readEarlierResults(c.Kept)
	if err != nil {
		return err
	}
	postfix, err := peers.Install(ctx, installRoot, "postfix")
	if err != nil {
		return err
	}
	var plans []work.Plan
	for _, writes := range c.Writes {
		if writes <= 0 {
			return errors.New("--writes must be positive")
		}
		p := c.plan()
		p.Kinds = []subject.Kind{onVolumes(postfix, writes, "spool")}
		for _, build := range c.builds(nil) {
			p.Kinds = append(p.Kinds, onVolumes(build, writes, "n1/data", "n2/data", "n3/data"))
		}
		p.Cells = nil
		for _, sessions := range []int{1, 10, 50} {
			cell := fullLoad()
			cell.Sessions = sessions
			cell.With = fmt.Sprintf("%d writes/s", writes)
			p.Cells = append(p.Cells, cell)
		}
		plans = append(plans, p)
	}
	return c.compareStanding(ctx, work.Standing{Bases: []string{"postfix"}, Kept: earlier}, plans)
}

// onVolumes returns a kind whose subjects have a throttled volume at each of dirs, relative to their directory.
func onVolumes(k subject.Kind, writesPerSecond int, dirs ...string) subject.Kind {
	create := k.New
	k.New = func(p subject.Place) (subject.Subject, error) {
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
	subject.Subject
	root            string
	dirs            []string
	writesPerSecond int
	volumes         []*volume.Volume
}

// Start mounts the volumes, starts the subject, and then applies the limit.
func (s *throttledSubject) Start(ctx context.Context) error {
	for _, dir := range s.dirs {
		v, err := volume.Mount(filepath.Join(s.root, dir))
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
