package node

import (
	"context"
	"net"
	"os"
	"path/filepath"
	"slices"

	"quorumta/delivery/transport/owner"
	"quorumta/internal/config"
	"quorumta/internal/config/value"
	"quorumta/internal/policy"
	"quorumta/internal/system/pressure"
	"quorumta/node/sockets"
	"quorumta/smtp"
)

const (
	// programsSocket is where the sendmail command looks for a node.
	programsSocket = "/run/quorumta/sendmail"
	// usualFolder has the configuration of a host's own node.
	usualFolder = "/etc/quorumta"
	// withoutListener says what a configuration lacks that has no listener for programs.
	withoutListener = "no listener is configured for mail from local programs (cron, PHP, sendmail), so the node accepts all such mail at " + programsSocket + ". " +
		"To apply policy to it, add listeners: [{name: local, address: " + programsSocket + `, submission: {}}] and a policy.rcpt rule such as {name: programs, if: client.login != "", do: accept}`
)

// programsOf is the listener that a node adds for the programs of its host, where its
// configuration has none; nil where it has, and where another node is the host's own.
func programsOf(f *config.File) []config.Listener {
	if f.Cluster.Witness || !hostsOwn(f) {
		return nil
	}
	l := config.Listener{Name: "programs", Address: programsSocket, Submission: &config.Submission{}}
	for _, other := range f.Listeners {
		if other.DropFolder() == value.DropFolder || other.Address == l.Address {
			return nil
		}
		if other.Name == l.Name {
			l.Name = "programs of the host"
		}
	}
	return []config.Listener{l}
}

// hostsOwn reports whether a configuration is that of the host's own node: it lies in the usual
// folder, or the node runs as the account to which the mail of the programs belongs. Other nodes
// on the same machine, as for a test, leave that mail alone.
func hostsOwn(f *config.File) bool {
	info, err := os.Stat(value.DropFolder)
	if err != nil {
		return false // the sendmail command is not installed
	}
	if path, err := filepath.Abs(f.Path()); err == nil && filepath.Dir(path) == usualFolder {
		return true
	}
	who, err := owner.Lookup(f.User)
	return err == nil && who.Owns(info)
}

// hostWarnings are what a configuration means on this host: for rights, and for the mail of the
// host's programs.
func hostWarnings(f *config.File) []string {
	warnings := slices.Concat(rightsWarnings(f), tooFewFiles(f, pressure.MostFiles()), unreached(f))
	if len(programsOf(f)) > 0 {
		warnings = append(warnings, withoutListener)
	}
	return warnings
}

// accepting accepts what comes by a listener that the node has added, and asks the rules about all
// else.
type accepting struct {
	listener string
	rules    smtp.Stage
}

// acceptPrograms has a stage do that for the listener that the node has added, if it has.
func (n *node) acceptPrograms(stage smtp.Stage) smtp.Stage {
	for _, l := range n.programs {
		stage = accepting{l.Name, stage}
	}
	return stage
}

// Decide implements smtp.Stage.
func (a accepting) Decide(ctx context.Context, m *smtp.Mail) (d smtp.Decision, err error) {
	if m.Facts.Listener == a.listener {
		d.Do, d.Rule = policy.Accept, a.listener
		return d, nil
	}
	return a.rules.Decide(ctx, m)
}

// listen opens the node's listeners. Where the socket that it has added cannot be had, programs
// leave their mail in the folder, from which the node takes it.
func (n *node) listen() func(address string) (net.Listener, error) {
	f := *n.file
	f.Listeners = slices.Concat(f.Listeners, n.programs)
	open := sockets.Opener(&f)
	return func(address string) (net.Listener, error) {
		l, err := open(address)
		if err == nil || len(n.programs) == 0 || address != n.programs[0].Address {
			return l, err
		}
		n.log.Warn("cannot open the local submission socket; mail from local programs will go through the drop directory, with a delay of a few seconds",
			"socket", address, "folder", value.DropFolder, "error", err)
		return open(sockets.Inside)
	}
}
