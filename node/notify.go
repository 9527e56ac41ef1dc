package node

import (
	"context"
	"net"
	"os"
	"strconv"
	"time"
)

// notifySystemd sends a state to systemd if NOTIFY_SOCKET is set (sd_notify(3)). Before READY=1, systemd sends
// no signals and starts no dependent units.
func (n *node) notifySystemd(state string) {
	path := os.Getenv("NOTIFY_SOCKET")
	if path == "" {
		return
	}
	c, err := net.DialUnix("unixgram", nil, &net.UnixAddr{Name: path, Net: "unixgram"})
	if err == nil {
		_, err = c.Write([]byte(state))
		_ = c.Close()
	}
	if err != nil {
		n.log.Warn("failed to notify systemd of the node's state", "state", state, "error", err)
	}
}

// runWatchdog pings the systemd watchdog (WatchdogSec=) until ctx ends, so that a deadlocked node is
// restarted.
func (n *node) runWatchdog(ctx context.Context) error {
	return n.feedWatchdog(ctx, func() { n.readiness.Check() })
}

// feedWatchdog pings the watchdog whenever probe has returned, until ctx ends.
func (n *node) feedWatchdog(ctx context.Context, probe func()) error {
	intervalMicros, err := strconv.ParseInt(os.Getenv("WATCHDOG_USEC"), 10, 64)
	if err != nil || intervalMicros < 3 {
		return nil // no watchdog is configured
	}
	// Ping three times per watchdog interval.
	tick := time.NewTicker(time.Duration(intervalMicros) * time.Microsecond / 3)
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
			probe()
			n.notifySystemd("WATCHDOG=1")
		case <-ctx.Done():
			return nil
		}
	}
}
