package inject

import (
	"fmt"
	"net"
	"net/netip"
	"sync/atomic"

	"github.com/miekg/dns"
)

// DNSServer is a DNS server that resolves every MX and host name to one address, with a TTL of one second.
type DNSServer struct {
	host   netip.Addr
	down   atomic.Bool
	denied atomic.Pointer[netip.Addr]
	server *dns.Server
	served chan error
}

// StartDNSServer starts a DNS server on address that resolves all names to host, until Close.
func StartDNSServer(address string, host netip.Addr) (*DNSServer, error) {
	conn, err := net.ListenPacket("udp", address)
	if err != nil {
		return nil, fmt.Errorf("open the resolver's port: %w", err)
	}
	n := &DNSServer{host: host, served: make(chan error, 1)}
	n.server = &dns.Server{PacketConn: conn, Handler: dns.HandlerFunc(n.serveDNS)}
	started := make(chan struct{})
	n.server.NotifyStartedFunc = func() { close(started) }
	go func() { n.served <- n.server.ActivateAndServe() }()
	<-started
	return n, nil
}

// StopResponding makes the server ignore queries, as if it were unreachable, until ResumeResponding.
func (n *DNSServer) StopResponding() { n.down.Store(true) }

// ResumeResponding makes the server respond again after StopResponding.
func (n *DNSServer) ResumeResponding() { n.down.Store(false) }

// Deny makes the server answer one client with NXDOMAIN, until the returned function is called.
func (n *DNSServer) Deny(client netip.Addr) (allow func()) {
	n.denied.Store(&client)
	return func() { n.denied.Store(nil) }
}

// Close stops the server.
func (n *DNSServer) Close() error {
	err := n.server.Shutdown()
	<-n.served
	return err
}

// serveDNS responds to MX and A queries, unless StopResponding is in effect. Every domain has the MX host mx.DOMAIN,
// and every name has the address n.host. The client in n.denied gets NXDOMAIN.
func (n *DNSServer) serveDNS(w dns.ResponseWriter, q *dns.Msg) {
	if n.down.Load() || len(q.Question) != 1 {
		return
	}
	m := new(dns.Msg).SetReply(q)
	m.RecursionAvailable = true
	name := q.Question[0].Name
	h := dns.RR_Header{Name: name, Rrtype: q.Question[0].Qtype, Class: dns.ClassINET, Ttl: 1}
	denied := n.denied.Load()
	switch {
	case denied != nil && *denied == w.RemoteAddr().(*net.UDPAddr).AddrPort().Addr().Unmap():
		m.Rcode = dns.RcodeNameError
	case h.Rrtype == dns.TypeMX:
		m.Answer = append(m.Answer, &dns.MX{Hdr: h, Preference: 10, Mx: "mx." + name})
	case h.Rrtype == dns.TypeA:
		m.Answer = append(m.Answer, &dns.A{Hdr: h, A: n.host.AsSlice()})
	}
	_ = w.WriteMsg(m) // the client retries a lost response
}
