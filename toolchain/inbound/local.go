package inbound

import (
	"context"
	"os"
	"path/filepath"

	"quorumta/config"
	"quorumta/config/value"
	"quorumta/internal/runas"
	"quorumta/policy"
	"quorumta/smtp"
)

const (
	// SendmailSocket is where the sendmail command connects to the node.
	SendmailSocket = "/run/quorumta/sendmail"
	// SendmailListenerName is the name of the listener that a node adds at SendmailSocket.
	SendmailListenerName = "programs"
	// DefaultConfigDir holds the configuration of the host's primary node.
	DefaultConfigDir = "/etc/quorumta"
)

// implicitLocalListener returns the listener that a node adds for local programs. It returns nil if the
// configuration has one, or if this is a witness or not the host's primary node.
func implicitLocalListener(f *config.File) []value.Listener {
	if f.Cluster.Witness || !isPrimaryNodeOfHost(f) {
		return nil
	}
	l := value.Listener{Name: SendmailListenerName, Address: SendmailSocket, Submission: &value.Submission{}}
	for _, other := range f.Listeners {
		if other.DropDir() == value.DropDir || other.Address == l.Address {
			return nil
		}
		if other.Name == l.Name {
			l.Name = "programs of the host"
		}
	}
	return []value.Listener{l}
}

// isPrimaryNodeOfHost reports whether f is in the default directory, or its user owns the drop directory.
// Other nodes on the machine, such as test nodes, must leave local mail alone.
func isPrimaryNodeOfHost(f *config.File) bool {
	info, err := os.Stat(value.DropDir)
	if err != nil {
		return false // the sendmail command is not installed
	}
	if path, err := filepath.Abs(f.Path()); err == nil && filepath.Dir(path) == DefaultConfigDir {
		return true
	}
	runAs, err := runas.LookupUser(f.User)
	return err == nil && runAs.Owns(info)
}

// acceptListenerStage accepts all recipients on one listener and delegates the rest to rules.
type acceptListenerStage struct {
	listener string
	rules    smtp.Stage
}

// Decide implements smtp.Stage.
func (a acceptListenerStage) Decide(ctx context.Context, m *smtp.StageInput) (d smtp.Decision, err error) {
	if m.Input.Listener == a.listener {
		d.Verdict = policy.Accept
		d.Rule = a.listener
		return d, nil
	}
	return a.rules.Decide(ctx, m)
}
