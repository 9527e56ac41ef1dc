package node

import (
	"context"
	"net"
	"os"
	"path/filepath"
	"slices"

	"quorumta/config"
	"quorumta/config/value"
	"quorumta/internal/pressure"
	"quorumta/internal/runas"
	"quorumta/policy"
	"quorumta/smtp"
	"quorumta/telemetry"
	"quorumta/telemetry/logsink"
)

const (
	// sendmailSocket is where the sendmail command connects to the node.
	sendmailSocket = "/run/quorumta/sendmail"
	// sendmailListenerName is the name of the listener that a node adds at sendmailSocket.
	sendmailListenerName = "programs"
	// defaultConfigDir holds the configuration of the host's primary node.
	defaultConfigDir = "/etc/quorumta"
	// noLocalListenerWarning is the warning for a configuration without a listener for local programs.
	noLocalListenerWarning = "no listener is configured for mail from local programs (cron, PHP, sendmail), so the node accepts all such mail at " + sendmailSocket + ". " +
		"To apply policy to it, add listeners: [{name: local, address: " + sendmailSocket + `, submission: {}}] and a policy.rcpt rule such as {name: programs, if: client.login != "", do: accept}`
)

// implicitLocalListener returns the listener that a node adds for local programs. It returns nil if the
// configuration has one, or if this is a witness or not the host's primary node.
func implicitLocalListener(f *config.File) []value.Listener {
	if f.Cluster.Witness || !isPrimaryNodeOfHost(f) {
		return nil
	}
	l := value.Listener{Name: sendmailListenerName, Address: sendmailSocket, Submission: &value.Submission{}}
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
	if path, err := filepath.Abs(f.Path()); err == nil && filepath.Dir(path) == defaultConfigDir {
		return true
	}
	runAs, err := runas.LookupUser(f.User)
	return err == nil && runAs.Owns(info)
}

// hostWarnings returns the warnings that depend on this host: privileges, file descriptor limits, addresses,
// the trace exporter, the log file and local mail.
func hostWarnings(f *config.File) []string {
	warnings := slices.Concat(privilegeWarnings(f), descriptorLimitWarnings(f, pressure.FileLimit()), listenAddressWarnings(f, net.DefaultResolver.LookupNetIP),
		telemetry.PlaintextWarnings(os.Getenv), telemetry.InsecureWarnings(os.Getenv), floatingWarnings(f))
	if err := logsink.CheckWritable(f.Log.To); err != nil {
		warnings = append(warnings, err.Error())
	}
	if len(implicitLocalListener(f)) > 0 {
		warnings = append(warnings, noLocalListenerWarning)
	}
	return warnings
}

// acceptListenerStage accepts all recipients on one listener and delegates the rest to rules.
type acceptListenerStage struct {
	listener string
	rules    smtp.Stage
}

// acceptLocalPrograms wraps stage so that it accepts all mail on the implicit local listener, if there is one.
func (s *listenerSet) acceptLocalPrograms(stage smtp.Stage) smtp.Stage {
	for _, l := range s.implicit {
		stage = acceptListenerStage{l.Name, stage}
	}
	return stage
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
