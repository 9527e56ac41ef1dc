package reload

import (
	"log/slog"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"quorumta/admin/api"
	"quorumta/config"
	"quorumta/config/store"
	"quorumta/config/strict"
	"quorumta/internal/memo"
)

// Options configures a Validator.
type Options struct {
	// Path is the configuration file, and Node the name given on the command line, or "".
	Path, Node string
	// Build loads a configuration and builds from it what a node would, without running it. Calls do not overlap with
	// each other or with the function passed to Reload.
	Build func(text []byte, path string, o config.Options) (*config.File, Findings, error)
	// Compare returns the defects of a change that neither configuration has by itself. It may be nil. Load, which it
	// requires, is like Build but reads no tables.
	Compare func(previous, next *config.File) []strict.Finding
	Load    func(text []byte, path string, o config.Options) (*config.File, error)
	// Examples runs the examples of a configuration that Build has returned, and describes their failures. It may be nil.
	Examples func(*config.File) []string
	// BeforeTrial returns the text with which a node must start instead of an unconfirmed one, and otherwise nil.
	BeforeTrial func(text []byte) ([]byte, error)
	// Memo, if set, is the store with which Build and Load share parsed tables.
	Memo *memo.Store
}

// Findings describe a configuration that could be loaded.
type Findings struct {
	// Fatal errors keep a node from starting, and Deferred errors make some mail fail.
	// Check fails for both, but a node starts despite a Deferred error and logs it, so that it can relay the other
	// mail.
	Fatal, Deferred strict.ConfigErrors
	// OpenRelays describes the unintended open relays, by the name of the listener.
	OpenRelays map[string]string
	// NoMailReason says why no mail would be accepted, or is "".
	NoMailReason string
	// RevokedUsers names the users whose revoked credentials would work.
	RevokedUsers []string
	// Defects returns the harmful findings, or is nil if there are none. It is slow, and is called at most once.
	Defects func() []strict.Finding
}

// Trigger is the way in which a configuration reaches a node.
type Trigger int

const (
	// TriggerReload is an operator's request. It fails if anything is rejected.
	TriggerReload Trigger = iota
	// TriggerForce is like TriggerReload, but rejects only what cannot be loaded.
	TriggerForce
	// TriggerPartial is like TriggerReload, but keeps the accepted versions of rejected files, and tolerates existing errors.
	TriggerPartial
	// TriggerPush loads settings that the cluster has validated, without this node's rejected files.
	TriggerPush
	// TriggerPoll keeps the running settings, and loads the changed files that are not rejected.
	TriggerPoll
	// triggerStart is the start of a node.
	triggerStart
)

// Rejection is an edit that is not in effect.
type Rejection struct {
	// Path is the absolute path of the file, and Reason a sentence that names it.
	Path, Reason string
	// Tables names the lookups, nets and lists that read the file, such as "nets.trusted".
	Tables []string
	// AwaitsApply is set, and Tables is empty, if the edit is valid but must not take effect by itself.
	AwaitsApply bool

	// stamp identifies the rejected version, and broken is set if not even force could load it.
	stamp      string
	unloadable bool
	// unfinished is set if a reload or a start would load it.
	unfinished bool
}

// Validator is the validation of one node. It is safe for concurrent use.
type Validator struct {
	o     Options
	path  string // absolute
	store store.LastGood
	// lacksVersion is set by SetVersionTest, or nil.
	lacksVersion func() bool
	// readsEdits is set in a process that validates the files for an apply, even if a node would ignore them.
	readsEdits bool
	// wake asks Watch to run the start check.
	wake chan struct{}
	// rejected and check are replaced with mu held, and can be read during a validation.
	rejected atomic.Pointer[[]Rejection]
	check    atomic.Pointer[startCheck]
	// substitute holds the loaded settings if they are not those of the file.
	substitute atomic.Pointer[[]byte]
	// defects holds those of the running configuration.
	defects atomic.Pointer[[]strict.Finding]

	mu  sync.Mutex // held during a validation, and guards the rest
	log *slog.Logger
	// startConfig is the configuration with which the node has started, and running the one that it has loaded last.
	startConfig, running *config.File
	// current is the latest review of the running settings, and accepted its record.
	current  *review
	accepted acceptedRecord
	// pathsFromCopies lists the paths that the running configuration reads from their copies.
	pathsFromCopies []string
	// ineffectiveLines is the result of IneffectiveLines.
	ineffectiveLines []strict.Finding
	// polledStamps holds the stamps of the files at the previous poll, by path.
	polledStamps map[string]string
	// foundWriter is set if that poll has found a program writing one of them.
	foundWriter bool
	// saveError is the latest error in storing the accepted configuration, or "".
	saveError string
}

// NewValidator returns a gate that has accepted nothing yet.
func NewValidator(o Options) *Validator {
	path, err := filepath.Abs(o.Path)
	if err != nil {
		path = o.Path // loading reports the error
	}
	g := &Validator{o: o, path: path, store: store.OpenLastGood(path, o.Node), wake: make(chan struct{}, 1), log: slog.New(slog.DiscardHandler)}
	g.rejected.Store(new([]Rejection))
	g.substitute.Store(new([]byte))
	g.defects.Store(new([]strict.Finding))
	return g
}

// Reload validates text, or the file if text is nil, and calls install with the configuration to run. After an error,
// nothing has been accepted.
func (g *Validator) Reload(trigger Trigger, text []byte, install func(*config.File) error) error {
	g.mu.Lock()
	defer g.mu.Unlock()
	defer g.expireCheck()
	s, err := g.settingsFor(trigger, text)
	if err != nil {
		return err
	}
	r := g.newReview(trigger, s)
	r.awaitsWriters = trigger != TriggerPoll && trigger != TriggerPush
	if err := r.run(); err != nil {
		return err
	}
	f := r.outcome.file
	before := g.rejected.Swap(&r.rejected)
	err = install(f)
	g.rejected.Store(before)
	if err != nil {
		return err
	}
	g.running = f
	g.pathsFromCopies = r.replaced
	g.ineffectiveLines = r.ineffectiveLines
	if trigger != TriggerPoll {
		g.substitute.Store(&text)
	}
	g.acceptLocked(r)
	return nil
}

// settingsFor returns the settings that Reload validates.
func (g *Validator) settingsFor(trigger Trigger, text []byte) (settings, error) {
	switch {
	case trigger == TriggerPoll:
		return g.current.settings.withoutIncludes(), nil
	case text != nil:
		return g.parseSettings(g.o.Path, text)
	}
	return g.readSettings(g.o.Path)
}

// IneffectiveLines returns the new defects in the tables that the latest Reload has loaded nevertheless.
func (g *Validator) IneffectiveLines() []strict.Finding {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.ineffectiveLines
}

// Substitute returns the settings that the node has loaded in place of its file, or nil.
func (g *Validator) Substitute() []byte { return *g.substitute.Load() }

// RejectsTable reports whether an edit of the named table is not in effect.
func (g *Validator) RejectsTable(name string) bool {
	return slices.ContainsFunc(*g.rejected.Load(), func(x Rejection) bool { return slices.Contains(x.Tables, name) })
}

// Hazards returns the reasons why the valid version at path needs consent. previous is the node's current version with
// its stored files, or nil if it has none.
func (g *Validator) Hazards(previous *config.File, path string) []api.Question {
	g.mu.Lock()
	defer g.mu.Unlock()
	s, err := g.readSettings(path)
	if err != nil {
		return api.NewQuestions("", err.Error())
	}
	r := g.newReview(TriggerReload, s)
	r.path = path
	return r.compareVersion(previous)
}

// Discard replaces each rejected file with its accepted version by calling restore, which reports whether it has
// changed the file. Discard reports whether any has changed.
func (g *Validator) Discard(restore func(path string, content []byte) (bool, error)) (changed bool, err error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.current == nil {
		return false, nil
	}
	g.runStartCheckLocked()
	edits := g.Status().Rejected
	if g.awaitsFirstVersion(g.current.settings) && g.hasEditedSettings() {
		edits = append(edits, Rejection{Path: g.path})
	}
	for _, x := range edits {
		content := g.current.settings.expandedText
		if x.Path != g.path {
			content, err = g.store.ReadFile(x.Path)
			if err != nil {
				continue // the file is new or has no copy, and stays rejected
			}
		}
		restored, err := restore(x.Path, content)
		if err != nil {
			return changed, err
		}
		changed = changed || restored
	}
	return changed, nil
}

// Path returns the absolute path of the configuration file.
func (g *Validator) Path() string { return g.path }

// RelativeName returns path relative to the configuration's directory if it is below that, and otherwise unchanged.
func (g *Validator) RelativeName(path string) string {
	return strings.TrimPrefix(path, filepath.Dir(g.path)+"/")
}
