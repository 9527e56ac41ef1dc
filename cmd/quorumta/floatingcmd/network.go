package floatingcmd

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"slices"
	"syscall"
	"time"

	"quorumta/internal/keepalived"
)

// chooseInterface returns the interface to the smallest subnet that contains the floating address. mayHold says
// whether keepalived may have added the address, which it does with the prefix length 32.
func chooseInterface(local []keepalived.LocalAddress, address netip.Addr, mayHold bool) (string, error) {
	var best keepalived.LocalAddress
	var subnets []netip.Prefix
	for _, l := range local {
		if l.Addr() == address && !(mayHold && l.IsSingleIP()) {
			return "", usageErrorf("%s is a fixed address of this machine; choose an unused address as the floating address", address)
		}
		if !l.CarriesVRRP() {
			continue
		}
		subnets = append(subnets, l.Masked())
		if l.Contains(address) && l.Bits() > best.Bits() {
			best = l
		}
	}
	switch {
	case !best.IsValid():
		return "", usageErrorf("the floating address %s is outside this machine's subnets %v; if the nodes share no subnet, use a load balancer", address, subnets)
	case !best.Contains(address.Prev()) || !best.Contains(address.Next()):
		return "", usageErrorf("%s is the network or broadcast address of %s; choose an unused address as the floating address", address, best.Masked())
	}
	return best.Interface, nil
}

// isLocal reports whether this machine is known to hold the address.
func (s *Setup) isLocal() bool {
	local, _ := keepalived.LocalAddresses() // Prepare has reported any lasting error
	return slices.ContainsFunc(local, func(l keepalived.LocalAddress) bool { return l.Addr() == s.Address })
}

// probeResult is the outcome of a connection attempt.
type probeResult int

const (
	probeUnanswered probeResult = iota
	probeRefused
	probeConnected
)

// probeTimeout allows for one lost packet.
const probeTimeout = 1500 * time.Millisecond

// probe connects to the SMTP port of the floating address.
func (s *Setup) probe(ctx context.Context) probeResult {
	dialer := net.Dialer{Timeout: probeTimeout}
	conn, err := dialer.DialContext(ctx, "tcp", net.JoinHostPort(s.Address.String(), s.port))
	switch {
	case errors.Is(err, syscall.ECONNREFUSED):
		return probeRefused
	case err != nil:
		return probeUnanswered
	}
	_ = conn.Close() // nothing was sent
	return probeConnected
}
