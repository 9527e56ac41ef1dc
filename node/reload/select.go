package reload

import (
	"cmp"
	"errors"
	"fmt"

	"quorumta/config"
)

// StartSource is a configuration with which a node can start.
type StartSource int

const (
	// SourceFile is the configuration file, without the edits that await an apply.
	SourceFile StartSource = iota
	// SourceLastAccepted is the configuration that this node has loaded last. It replaces a rejected file.
	SourceLastAccepted
	// SourceLastConfirmed is the cluster's configuration from before a trial. It replaces the one on trial.
	SourceLastConfirmed
)

// ErrTrial means that the configuration from before a trial cannot be loaded.
var ErrTrial = errors.New("the file holds an unconfirmed configuration, and the last confirmed one cannot be loaded")

// startChoice is the result of choose.
type startChoice struct {
	source StartSource
	// substitute holds the settings if they are not those of the file, and refusal why the file was rejected.
	substitute []byte
	refusal    error
}

// choose decides with which settings the node starts: those of the file, the last accepted ones if those are unusable,
// or the last confirmed ones during a trial. try returns an error if some settings are unusable; unless choose fails,
// the last ones that it has approved are chosen.
func (g *Validator) choose(try func(StartSource, settings) error) (c startChoice, err error) {
	s, err := g.readSettings(g.o.Path)
	if applied, edited := g.withoutUnappliedEdits(s); edited && try(SourceFile, applied) == nil {
		c.substitute = applied.text
		s = applied
	} else if err == nil {
		err = try(SourceFile, s)
	}
	c.refusal = err
	if s.externallyManaged {
		return c, err
	}
	if err != nil {
		if accepted, ok := g.lastAccepted(); ok && accepted.digest != s.digest && try(SourceLastAccepted, accepted) == nil {
			c.source = SourceLastAccepted
			c.substitute = accepted.text
			s = accepted
			err = nil
		}
	}
	if s.text == nil {
		return c, err
	}
	confirmed, failure := g.o.BeforeTrial(s.text)
	if failure != nil {
		return c, failure
	}
	if confirmed == nil {
		return c, err
	}
	if err := try(SourceLastConfirmed, settings{text: confirmed}); err != nil {
		return c, fmt.Errorf("%w: %s", ErrTrial, err.Error())
	}
	c.source = SourceLastConfirmed
	c.substitute = confirmed
	return c, nil
}

// withoutUnappliedEdits reports whether s has edits of the cluster-wide settings that a node ignores, because it is managed by
// pushes. It then returns the node-specific part of s with the version that the node has run last.
func (g *Validator) withoutUnappliedEdits(s settings) (applied settings, edited bool) {
	if !s.managedByPush || g.readsEdits || s.digest == readRecord(s.dataDir).Settings {
		return s, false
	}
	accepted, ok := g.lastAccepted()
	if !ok || !accepted.managedByPush || !accepted.hasPushedFiles || accepted.dataDir != s.dataDir {
		return s, false
	}
	own, shared, err := config.SplitFile(g.o.Memo, g.o.Path, s.text)
	_, version, secondErr := config.SplitFile(g.o.Memo, g.o.Path, accepted.text)
	if err != nil || secondErr != nil || shared.Digest == version.Digest {
		return s, false
	}
	text, _ := config.MergeParts(own, version, cmp.Or(config.Provenance(accepted.text), "the last accepted configuration"))
	applied, err = g.parseSettings(g.o.Path, text)
	return applied, err == nil
}

// Preselect is like Select, but judges settings with load instead of validating them, for a node that has yet to switch
// to its user. It returns nil if none are usable.
func (g *Validator) Preselect(load func(StartSource, []byte) (*config.File, error)) *config.File {
	var chosen *config.File
	_, err := g.choose(func(source StartSource, s settings) (err error) {
		chosen, err = load(source, s.text)
		return err
	})
	if err != nil {
		return nil
	}
	return chosen
}

// StartPrediction says how a start would depart from a node's files. It has no Outcome if the node would run them.
type StartPrediction struct {
	// Errors has the reasons for rejecting files, and Outcome is a sentence about the consequence.
	Errors  []error
	Outcome string
	// Forcible is set if the node would start, and a forced reload would load the rejected files.
	Forcible bool
}

// PredictStart runs Select for another process, such as the check command. It predicts nothing unless a node has started with
// this file before. The Validator must not be used afterward.
func (g *Validator) PredictStart() (p StartPrediction) {
	if !g.loadRecord() {
		return p
	}
	g.readsEdits = true
	g.mu.Lock()
	defer g.mu.Unlock()
	s, err := g.selectLocked(false)
	if accepted, ok := g.lastAccepted(); ok && err == nil {
		if previous, failure := config.Decode(accepted.text, g.o.Path, config.Options{Node: g.o.Node, Memo: g.o.Memo}); failure == nil {
			err = checkIdentity(s.File, previous)
		}
	}
	if err != nil {
		return StartPrediction{Errors: []error{err}, Outcome: "the node would not start"}
	}
	if s.refusal != nil {
		p.Errors = append(p.Errors, s.refusal)
	}
	if s.source == SourceLastConfirmed {
		p.Outcome = "a start would load the last confirmed configuration first, because a change is on trial"
		return p
	}
	p.Forcible = s.refusal == nil || NeedsForce(s.refusal)
	for _, x := range s.review.rejected {
		p.Forcible = p.Forcible && !x.unloadable
		p.Errors = append(p.Errors, errors.New(x.Reason))
	}
	if len(p.Errors) > 0 {
		p.Outcome = "a start would use the last accepted version of each rejected file"
	}
	return p
}
