package node

import (
	"context"
	"net"
	"os"
	"strconv"
	"time"
)

// notify tells systemd how far the node is, where it asks for that (sd_notify(3)):
// it sends no signals, and begins nothing that comes after the node, before READY=1.
func (n *node) notify(state string) {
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

// watchdog tells systemd that the node still answers, where it wants to know (WatchdogSec=):
// a node whose parts wait for each other for good is ended, and begins anew.
func (n *node) watchdog(ctx context.Context) error {
	every, err := strconv.ParseInt(os.Getenv("WATCHDOG_USEC"), 10, 64)
	if err != nil || every < 3 {
		return nil // nobody asks
	}
	tick := time.NewTicker(time.Duration(every) * time.Microsecond / 3)
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
			_ = n.ready() // that there is an answer counts, and not which
			n.notify("WATCHDOG=1")
		case <-ctx.Done():
			return nil
		}
	}
}
