package harness

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"regexp"
	"strconv"
)

// Node i of a cluster listens at base+i, and at the same offset in the following blocks of 100 ports: four
// blocks for the listeners that init generates, and more for a demo. No node uses the base itself. Bases are
// baseSpacing apart, which allows maxNodes nodes, including those that join later.
const (
	portBlocks  = 8
	baseSpacing = 20
	maxNodes    = baseSpacing - 1
)

// portRange is a range of loopback ports reserved against other clusters in any process. Checking for free
// ports is not enough, because nodes are killed and restarted. The reservation is a socket on the base port,
// held until Cluster.Close or process exit.
type portRange struct {
	base        int
	reservation net.Listener
}

// reservePorts reserves a free port range below the kernel's ephemeral ports.
func reservePorts(nodes int) (*portRange, error) {
	if nodes > maxNodes {
		return nil, fmt.Errorf("%d nodes are too many for loopback, which has ports for %d", nodes, maxNodes)
	}
	for range 1000 {
		base := 10000 + 100*portBlocks*rand.IntN(25) + baseSpacing*rand.IntN(100/baseSpacing)
		held, err := net.Listen("tcp", loopbackAddress(base))
		if err != nil {
			continue
		}
		if portsFree(base) {
			return &portRange{base, held}, nil
		}
		_ = held.Close()
	}
	return nil, errors.New("no free range of ports between 10000 and 30000 on 127.0.0.1")
}

// Close kills any running nodes and releases the ports. Loopback has ranges for 125 clusters.
func (c *Cluster) Close() {
	c.Kill()
	if c.ports != nil {
		_ = c.ports.reservation.Close()
	}
}

// portsFree reports whether all node ports of the range at base are unused.
func portsFree(base int) bool {
	for hundred := range portBlocks {
		for i := 1; i <= maxNodes; i++ {
			l, err := net.Listen("tcp", loopbackAddress(base+100*hundred+i))
			if err != nil {
				return false
			}
			_ = l.Close()
		}
	}
	return true
}

// mailPort captures the SMTP port in a generated configuration.
var mailPort = regexp.MustCompile(`name: mx, address: "127\.0\.0\.1:(\d+)"`)

// SpareAddress returns an unused loopback address reserved for the node with this configuration, for a listener that
// Options.Edit adds.
func SpareAddress(config []byte) string {
	port := 0
	if found := mailPort.FindSubmatch(config); found != nil {
		port, _ = strconv.Atoi(string(found[1]))
	}
	return loopbackAddress(port + 300)
}
