package gate

import (
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"net"
	"net/netip"
	"os"
	"slices"

	"quorumta/delivery/transport/owner"
	"quorumta/internal/config"
	"quorumta/node/internal/hazard"
)

// Selection is the configuration with which a node starts.
type Selection struct {
	// File is the configuration to run.
	File *config.File
	// review is nil if File replaces an unconfirmed configuration.
	review *review
	// substitute holds the settings if they are not those of the file, and refusal why the file was rejected.
	substitute []byte
	refusal    error
}

// Select returns the configuration with which the node starts: its files, with the last good version of each that
// is rejected. It changes nothing on disk.
func (g *Gate) Select() (*Selection, error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	s, err := g.selectLocked()
	if err != nil {
		return nil, err
	}
	g.substitute.Store(&s.substitute)
	return s, nil
}

// Started records that the node runs the result of Select, and owns its data directory.
func (g *Gate) Started(s *Selection, log *slog.Logger) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.log = log
	g.first = s.File
	g.running = s.File
	if s.refusal != nil {
		log.Error("the configuration file was rejected; starting with the last good configuration", "error", s.refusal)
	}
	if s.review == nil {
		g.accepted = readRecord(s.File.Data)
		return
	}
	g.installed = s.review.replaced
	g.acceptLocked(s.review)
}

// selectLocked implements Select, also for a running node. It returns a Selection even with an error.
func (g *Gate) selectLocked() (*Selection, error) {
	s := &Selection{}
	lastGood, hasLastGood := g.lastGood()
	present, err := readSettings(g.o.Path)
	if err == nil {
		s.review, err = g.reviewStart(present, lastGood.text)
	}
	s.refusal = err
	text := present.text
	if err != nil && hasLastGood && lastGood.digest != present.digest && (s.review == nil || !isDeployed(s.review.declared)) {
		r, failure := g.reviewStart(lastGood, lastGood.text)
		if failure == nil && (NeedsForce(err) || !isStandalone(r.declared)) {
			s.review = r
			s.substitute = lastGood.text
			text = lastGood.text
			err = nil
		}
	}
	if err == nil {
		s.File = s.review.outcome.file
	}
	if text == nil || (s.review != nil && isDeployed(s.review.declared)) {
		return s, err
	}
	confirmed, failure := g.o.BeforeTrial(text)
	if confirmed == nil && failure == nil {
		return s, err
	}
	if failure != nil {
		return s, failure
	}
	return s, g.selectConfirmed(s, confirmed)
}

// ErrTrial means that the configuration from before a trial cannot be loaded.
var ErrTrial = errors.New("the file holds an unconfirmed configuration, and the last known good one cannot be loaded")

// selectConfirmed replaces a selection on trial with the stored version that has this text.
func (g *Gate) selectConfirmed(s *Selection, text []byte) error {
	options := config.Options{Node: g.o.Node, Stored: true, Copies: g.store.Root()}
	if s.review != nil {
		options.Replaced = s.review.replaced
	}
	o := &outcome{}
	o.file, o.Findings, o.err = g.o.Build(text, g.o.Path, options)
	if err := o.startError(); err != nil {
		return fmt.Errorf("%w: %s", ErrTrial, err.Error())
	}
	*s = Selection{File: o.file, substitute: text, refusal: s.refusal}
	return nil
}

// reviewStart reviews settings against the record in their data directory. The review is nil if they cannot be decoded.
func (g *Gate) reviewStart(s settings, lastGood []byte) (*review, error) {
	f, err := config.Inspect(s.text, g.o.Path, g.o.Node)
	if err != nil {
		return nil, err
	}
	r := g.newReview(started, s)
	r.previous = readRecord(f.Data)
	r.previousText = lastGood
	if err := r.run(); r.declared == nil {
		return nil, err
	} else if err != nil || r.previous.Profile == nil {
		return r, err
	}
	return r, hazard.Unusable(r.outcome.file, slices.Concat(r.previous.Profile.Addresses, g.openAddresses()))
}

// openAddresses returns the addresses that this process listens on.
func (g *Gate) openAddresses() []string {
	if g.first == nil {
		return nil
	}
	return append(hazard.Addresses(g.first), hazard.Addresses(&config.File{Listeners: g.running.Listeners})...)
}

// LastGood returns the settings with which the node starts if its file is rejected, or nil.
func (g *Gate) LastGood() []byte {
	s, _ := g.lastGood()
	return s.text
}

// lastGood returns the stored settings if they are the ones that the node has accepted last.
func (g *Gate) lastGood() (settings, bool) {
	text, err := g.store.Settings()
	if err != nil {
		return settings{}, false
	}
	s, err := parseSettings(g.o.Path, text)
	f, also := config.Inspect(text, g.o.Path, g.o.Node)
	if err != nil || also != nil || readRecord(f.Data).Settings != s.digest {
		return settings{}, false
	}
	return s, true
}

// isStandalone reports whether no other node can reach the one with the configuration f.
func isStandalone(f *config.File) bool {
	host, _, _ := net.SplitHostPort(f.Cluster.Members[f.Node])
	address, _ := netip.ParseAddr(host) // a name is no loopback address
	return len(f.Cluster.Members) == 1 && f.PushedFiles == "" && (host == "localhost" || address.IsLoopback())
}

// lateFailure returns an error if this node would select f for its next start, and fail afterward.
func (g *Gate) lateFailure(f *config.File) error {
	if _, err := os.Stat(g.path); errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("%s does not exist", g.path)
	}
	switch {
	case f.User != g.first.User && !canBecome(f.User):
		return fmt.Errorf("the configuration names the user %s, but the node runs as another, who owns its files", f.User)
	case f.Node != g.first.Node:
		return fmt.Errorf("the configuration names the node %s, but its data belongs to %s", f.Node, g.first.Node)
	case f.Data != g.first.Data && readRecord(f.Data).Settings == "":
		return fmt.Errorf("the configuration names the data directory %s, but the node's data is in %s", f.Data, g.first.Data)
	}
	return hazard.Unusable(f, g.openAddresses())
}

// canBecome reports whether this process is root or the named account, which may be "".
func canBecome(name string) bool {
	account, err := owner.Lookup(name)
	return name == "" || os.Geteuid() == 0 || (err == nil && account.Self())
}
