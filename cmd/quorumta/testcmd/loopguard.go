package testcmd

import (
	"context"
	"net"
	"strings"

	"quorumta/config"
	"quorumta/delivery/route"
)

// newLoopGuard returns a mail loop guard that knows the addresses on which the configured node listens. It
// uses only local information and contacts no other node.
func newLoopGuard(f *config.File) *route.LoopGuard {
	var listeners []net.Addr
	for _, l := range f.Listeners {
		if strings.HasPrefix(l.Address, "systemd:") || strings.Contains(l.Address, "/") {
			continue // only systemd knows the address, or it is a Unix socket that cannot be a next hop
		}
		if at, err := net.ResolveTCPAddr("tcp", l.Address); err == nil {
			if at.IP == nil {
				at.IP = net.IPv6unspecified
			}
			listeners = append(listeners, at)
		}
	}
	guard := route.NewLoopGuard(route.LoopGuardOptions{
		Name:      f.Node,
		Listeners: func() []net.Addr { return listeners },
		Members:   func() map[string]string { return map[string]string{f.Node: ""} },
	})
	canceledCtx, cancel := context.WithCancel(context.Background())
	cancel()
	guard.Run(canceledCtx) // Run collects the addresses once even if the context is canceled
	return guard
}
