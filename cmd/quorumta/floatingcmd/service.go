package floatingcmd

import (
	"context"
	"fmt"
	"net/http"
	"os/exec"
	"strings"
	"time"

	"quorumta/cmd/quorumta/cli"
	"quorumta/mail"
)

const (
	// startTimeout limits the waits for the node to accept mail, and for the address to appear.
	startTimeout = 30 * time.Second
	// electionTime is how long keepalived needs to check the node, miss three advertisements and take the address.
	electionTime = 6 * time.Second
	pollInterval = 200 * time.Millisecond

	repairAdvice = "see journalctl -u keepalived, correct the cause and repeat the command"
)

// checkPrograms returns an error that names the missing packages which keepalived and the health check need.
func checkPrograms() error {
	var missing []string
	for _, need := range []struct{ program, pkg string }{{"keepalived", "keepalived"}, {"curl", "curl"}, {"ss", "iproute2"}} {
		_, notInPath := exec.LookPath(need.program)
		_, notInSbin := exec.LookPath("/usr/sbin/" + need.program) // su can leave it out of PATH
		if notInPath != nil && notInSbin != nil {
			missing = append(missing, need.pkg)
		}
	}
	if len(missing) == 0 {
		return nil
	}
	debian := strings.Join(missing, " ")
	rpm := strings.Replace(debian, "iproute2", "iproute", 1)
	return fmt.Errorf("a package that the floating address needs is missing; run apt install %s (or dnf install %s) and repeat the command", debian, rpm)
}

// systemctl runs a systemctl command for keepalived.
func systemctl(ctx context.Context, args ...string) error {
	out, err := exec.CommandContext(ctx, "systemctl", append(args, "keepalived")...).CombinedOutput()
	if err != nil {
		return fmt.Errorf("%w: %s", err, mail.Printable(strings.TrimSpace(string(out))))
	}
	return nil
}

// isActive reports whether systemd is running keepalived.
func isActive(ctx context.Context) bool {
	return cli.HasSystemd() && systemctl(ctx, "is-active") == nil
}

// isEnabled reports whether systemd starts keepalived at boot.
func isEnabled(ctx context.Context) bool { return systemctl(ctx, "is-enabled") == nil }

// startKeepalived enables and starts the service. If it is running and its file was rewritten, it is reloaded, since a
// restart would move the address.
func startKeepalived(ctx context.Context, rewritten bool) error {
	if rewritten && isActive(ctx) {
		if err := systemctl(ctx, "reload"); err != nil {
			return err
		}
	}
	return systemctl(ctx, "enable", "--now")
}

// reportHolder waits for keepalived's election, and prints the outcome. heldElsewhere says whether another host
// accepted connections at the address beforehand.
func (s *Setup) reportHolder(ctx context.Context, streams cli.Streams, heldElsewhere bool) error {
	if !awaitCondition(ctx, startTimeout, s.acceptsMail) {
		fmt.Fprintf(streams.Err, "warning: this node cannot hold %s until %s succeeds; see quorumta cluster status\n", s.Address, s.readinessURL())
		return ctx.Err()
	}
	if heldElsewhere && awaitCondition(ctx, electionTime, func(context.Context) bool { return s.isLocal() }) {
		fmt.Fprintf(streams.Err, "warning: this node has taken %s from another host. If ip address still shows it there, run systemctl stop keepalived here, "+
			"and check that all nodes use router ID %d and that no firewall blocks VRRP (IP protocol 112). %s\n", s.Address, s.RouterID, takeoverAdvice)
		return nil
	}
	if !awaitCondition(ctx, startTimeout, func(ctx context.Context) bool { return s.isLocal() || s.probe(ctx) == probeConnected }) {
		return fmt.Errorf("no node accepts connections at %s (port %s); check the firewalls, %s", s.Address, s.port, repairAdvice)
	}
	if !isActive(ctx) {
		return fmt.Errorf("keepalived has exited; %s", repairAdvice)
	}
	if s.hasPeers && s.installedConfig == "" && s.isLocal() {
		fmt.Fprintf(streams.Err, "warning: no other node held %s; failover needs the same floating address on every node\n", s.Address)
	}
	holder := "another node"
	if s.isLocal() {
		holder = "this node"
	}
	_, err := fmt.Fprintf(streams.Out, "%s holds the floating address; clients can send to %s\n", holder, s.Address)
	return err
}

// readinessURL returns the URL that must succeed for the node to hold the address.
func (s *Setup) readinessURL() string { return "http://" + s.Metrics + "/readyz?fallback" }

// acceptsMail reports whether the node passes keepalived's health check.
func (s *Setup) acceptsMail(ctx context.Context) bool {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, s.readinessURL(), nil)
	if err != nil {
		return false
	}
	transport := http.Transport{DisableKeepAlives: true} // without the environment's proxy
	response, err := transport.RoundTrip(request)
	if err != nil {
		return false
	}
	_ = response.Body.Close() // only the status matters
	return response.StatusCode == http.StatusOK
}

// awaitCondition reports whether a condition becomes true within the timeout.
func awaitCondition(ctx context.Context, timeout time.Duration, condition func(context.Context) bool) bool {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	for !condition(ctx) {
		select {
		case <-ctx.Done():
			return false
		case <-time.After(pollInterval):
		}
	}
	return true
}
