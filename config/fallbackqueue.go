package config

import (
	"fmt"

	"quorumta/config/strict"
	"quorumta/config/value"
)

// checkFallbackQueue validates the network whose clients may use the fallback queue.
func (c *checker) checkFallbackQueue(path string, l *value.Listener) {
	if l.FallbackQueue == "" {
		return
	}
	if l.IsUnixSocket() {
		c.errorAt(path, `"fallback_queue" cannot be used on a Unix socket listener`, "sendmail has its own spool, so remove this key")
		return
	}
	c.checkNetName(path, l.FallbackQueue, `set fallback_queue to the name of a network defined under "nets"`)
}

// fallbackQueueWarnings warns about listeners that are exempt from "acknowledge: zones".
func (f *File) fallbackQueueWarnings() (out []strict.Finding) {
	for i, l := range f.Listeners {
		if l.FallbackQueue == "" || !f.Cluster.AcknowledgesAcrossZones() {
			continue
		}
		message := fmt.Sprintf("during an outage, listener %s acknowledges mail from nets.%s once one node has it, "+
			"although cluster.acknowledge is zones; list only clients that never retry", l.Name, l.FallbackQueue)
		out = append(out, f.FindingAt(fmt.Sprintf("listeners[%d].fallback_queue", i), message))
	}
	return out
}
