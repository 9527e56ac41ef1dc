package node

import (
	"net"
	"os"
	"slices"

	"quorumta/config"
	"quorumta/config/strict"
	"quorumta/internal/pressure"
	"quorumta/telemetry"
	"quorumta/telemetry/logsink"
	"quorumta/toolchain/inbound"
)

// noLocalListenerWarning is the warning for a configuration without a listener for local programs.
const noLocalListenerWarning = "no listener is configured for mail from local programs (cron, PHP, sendmail), so the node accepts all such mail at " +
	inbound.SendmailSocket + ". To apply policy to it, add listeners: [{name: local, address: " + inbound.SendmailSocket +
	`, submission: {}}] and a policy.rcpt rule such as {name: programs, if: client.login != "", do: accept}`

// hostWarnings returns the warnings that depend on this host: privileges, file descriptor limits, addresses,
// the trace exporter, the log file and local mail.
func hostWarnings(f *config.File) []strict.Finding {
	warnings := slices.Concat(privilegeWarnings(f), descriptorLimitWarnings(f, pressure.FileLimit()), listenAddressWarnings(f, net.DefaultResolver.LookupNetIP),
		strict.Warnings(telemetry.PlaintextWarnings(os.Getenv)...), strict.Warnings(telemetry.InsecureWarnings(os.Getenv)...), floatingWarnings(f),
		strict.FindingsOf(logsink.CheckWritable(f.Log.To)))
	if len(inbound.NewListenerSet(f).Implicit) > 0 {
		warnings = append(warnings, strict.Finding{Message: noLocalListenerWarning})
	}
	return warnings
}
