package reload

import (
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"slices"

	"quorumta/config"
	"quorumta/internal/runas"
)

// Selection is the configuration with which a node starts.
type Selection struct {
	// File is the configuration to run.
	File *config.File
	// review is nil if File replaces an unconfirmed configuration.
	review *review
	startChoice
}

// Select returns the configuration with which the node starts: its files, with the last accepted version of each that
// is rejected. It changes nothing on disk.
func (g *Validator) Select() (*Selection, error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	s, err := g.selectLocked(true)
	if err != nil {
		return nil, err
	}
	g.substitute.Store(&s.substitute)
	return s, nil
}

// RecordStart records that the node runs the result of Select, and owns its data directory.
func (g *Validator) RecordStart(s *Selection, log *slog.Logger) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.log = log
	g.startConfig = s.File
	g.running = s.File
	if s.refusal != nil {
		log.Error("the configuration file was rejected; starting with the last accepted configuration", "error", s.refusal)
	}
	if s.review == nil {
		g.accepted = readRecord(s.File.DataDir)
		return
	}
	g.pathsFromCopies = s.review.replaced
	g.acceptLocked(s.review)
}

// selectLocked implements Select or, unless starting is set, predicts it. It returns a Selection even with an error.
func (g *Validator) selectLocked(starting bool) (*Selection, error) {
	s, err := g.trySources(starting, false)
	if err != nil && s.review != nil && s.review.defective { // the last accepted settings are unusable
		return g.trySources(starting, true)
	}
	return s, err
}

// trySources selects the settings for a start from the first usable source. allowNewDefects accepts settings that have
// a new defect.
func (g *Validator) trySources(starting, allowNewDefects bool) (s *Selection, err error) {
	s = &Selection{}
	s.startChoice, err = g.choose(func(source StartSource, candidate settings) error {
		if source == SourceLastConfirmed {
			return g.selectConfirmed(s, candidate.text)
		}
		r, err := g.reviewStart(source, candidate, starting, allowNewDefects)
		if err == nil || source == SourceFile {
			s.review = r
		}
		if err == nil {
			s.File = r.outcome.file
		}
		return err
	})
	return s, err
}

// selectConfirmed replaces a selection on trial with the stored version that has this text.
func (g *Validator) selectConfirmed(s *Selection, text []byte) error {
	options := config.Options{Node: g.o.Node, ReadFromStore: true, CopiesDir: g.store.CopiesDir()}
	if s.review != nil {
		options.ReplacedPaths = s.review.replaced
	}
	o := &buildResult{}
	o.file, o.Findings, o.err = g.o.Build(text, g.o.Path, options)
	if err := o.startError(); err != nil {
		return err
	}
	*s = Selection{File: o.file}
	return nil
}

// reviewStart reviews settings against the record in their data directory.
func (g *Validator) reviewStart(source StartSource, s settings, starting, allowNewDefects bool) (*review, error) {
	accepted, _ := g.lastAccepted()
	r := g.newReview(triggerStart, s)
	r.previous = readRecord(s.dataDir)
	r.previousText = accepted.text
	r.allowNewDefects = allowNewDefects
	r.replacesFile = source != SourceFile
	r.awaitsWriters = starting
	if err := r.run(); err != nil || r.previous.Profile == nil {
		return r, err
	}
	return r, checkListenAddresses(r.outcome.file, slices.Concat(r.previous.Profile.Addresses, g.openAddresses()), starting)
}

// openAddresses returns the addresses that this process listens on.
func (g *Validator) openAddresses() []string {
	if g.startConfig == nil {
		return nil
	}
	return append(listenAddresses(g.startConfig), listenAddresses(&config.File{Listeners: g.running.Listeners})...)
}

// lastAccepted returns the stored settings if they are the ones that the node has accepted last.
func (g *Validator) lastAccepted() (settings, bool) {
	text, err := g.store.ReadSettings()
	if err != nil {
		return settings{}, false
	}
	s, err := g.parseSettings(g.o.Path, text)
	if err != nil || readRecord(s.dataDir).Settings != s.digest {
		return settings{}, false
	}
	return s, true
}

// predictLateFailure returns an error if this node would select f for its next start, and fail afterward.
func (g *Validator) predictLateFailure(f *config.File) error {
	if _, err := os.Stat(g.path); errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("%s does not exist", g.path)
	}
	if f.User != g.startConfig.User && !canBecome(f.User) {
		return fmt.Errorf("the configuration names the user %s, but the node runs as another, who owns its files", f.User)
	}
	if err := checkIdentity(f, g.startConfig); err != nil {
		return err
	}
	return checkListenAddresses(f, g.openAddresses(), false)
}

// checkIdentity returns an error if f does not fit the data of the node that has run with previous.
func checkIdentity(f, previous *config.File) error {
	switch {
	case f.Node != previous.Node:
		return fmt.Errorf("the configuration names the node %s, but its data belongs to %s", f.Node, previous.Node)
	case f.DataDir != previous.DataDir && readRecord(f.DataDir).Settings == "":
		return fmt.Errorf("the configuration names the data directory %s, but the node's data is in %s", f.DataDir, previous.DataDir)
	}
	return nil
}

// canBecome reports whether this process is root or the named account, which may be "".
func canBecome(name string) bool {
	account, err := runas.LookupUser(name)
	return name == "" || os.Geteuid() == 0 || (err == nil && account.IsCurrent())
}
