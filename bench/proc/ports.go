package proc

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"regexp"
	"strconv"
)

// A node listens at its number behind the base of its cluster, and at the same behind the next
// hundreds: at four of them by what init writes, at others by what a demo adds. No node listens at
// a base. apart is how far one is from the next, so that most nodes have ports, with those that
// join later.
const (
	hundreds = 8
	apart    = 20
	most     = apart - 1
)

// claimed are ports of loopback that no other cluster gets, in this process or another. It does
// not help to look which ones are free: nodes are killed, and started again. The claim is a socket
// at the base. It ends with Cluster.Close, or with the process.
type claimed struct {
	base int
	held net.Listener
}

// claim finds ports below the range that the kernel gives to clients.
func claim(nodes int) (*claimed, error) {
	if nodes > most {
		return nil, fmt.Errorf("%d nodes are too many for loopback, which has ports for %d", nodes, most)
	}
	for range 1000 {
		base := 10000 + 100*hundreds*rand.IntN(25) + apart*rand.IntN(100/apart)
		held, err := net.Listen("tcp", address(base))
		if err != nil {
			continue
		}
		if free(base) {
			return &claimed{base, held}, nil
		}
		_ = held.Close()
	}
	return nil, errors.New("no free range of ports between 10000 and 30000 on 127.0.0.1")
}

// Close kills what still runs, and leaves the ports to other clusters: loopback has room for 125.
func (c *Cluster) Close() {
	c.Kill()
	if c.ports != nil {
		_ = c.ports.held.Close()
	}
}

// free reports whether nobody listens behind a base.
func free(base int) bool {
	for hundred := range hundreds {
		for i := 1; i <= most; i++ {
			l, err := net.Listen("tcp", address(base+100*hundred+i))
			if err != nil {
				return false
			}
			_ = l.Close()
		}
	}
	return true
}

// mailPort is where a node takes mail, by what init writes.
var mailPort = regexp.MustCompile(`name: mx, address: "127\.0\.0\.1:(\d+)"`)

// Spare is an address of a node on loopback that nothing listens at, for what Options.Edit adds to
// its configuration. No other node gets it.
func Spare(config []byte) string {
	port := 0
	if found := mailPort.FindSubmatch(config); found != nil {
		port, _ = strconv.Atoi(string(found[1]))
	}
	return address(port + 300)
}
