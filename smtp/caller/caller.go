// Package caller tells who a client is, beside its address.
package caller

import (
	"cmp"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net"
	"net/netip"
	"os/user"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"quorumta/queue"
	"quorumta/queue/event"
)

// Caller is what counts as one client.
type Caller struct {
	Net     netip.Prefix
	Account string // of this machine
	Port    string // where connections are counted alone; "" for all together
}

// Certificate is who a client is by its certificate, if one of the roots vouches for
// it: the first DNS or mail name in it, else its common name, in lower case. "" for all
// other clients, which may be anybody as before.
func Certificate(s *tls.ConnectionState, roots *x509.CertPool, now time.Time) string {
	if s == nil || roots == nil || len(s.PeerCertificates) == 0 {
		return ""
	}
	own := s.PeerCertificates[0]
	between := x509.NewCertPool()
	for _, c := range s.PeerCertificates[1:] {
		between.AddCert(c)
	}
	if _, err := own.Verify(x509.VerifyOptions{
		Roots: roots, Intermediates: between, CurrentTime: now, KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth},
	}); err != nil {
		return ""
	}
	names := append(slices.Clone(own.DNSNames), own.EmailAddresses...)
	return strings.ToLower(cmp.Or(append(names, own.Subject.CommonName)...))
}

// Known is a connection from within this process, whose client acts for an account.
type Known struct {
	*net.UnixConn
	Account string
	// Addr is where the client really is; the zero Addr for a program of this machine.
	Addr netip.Addr
	// Application has handed in its message by the API; nil: nobody has.
	Application *Application
}

// Application is one that sends by the API, and the one message that it hands in.
type Application struct {
	event.Application
	// Fingerprint is that of the application's own key; nil where it has given none.
	Fingerprint *queue.Fingerprint
	// Resubmitted says that a message with this key was accepted before.
	Resubmitted bool
}

// Event is what goes on record of the application; nothing for all other mail.
func (a *Application) Event() event.Application {
	if a == nil {
		return event.Application{}
	}
	return a.Application
}

// ApplicationOf is the application at the other end of a connection; nil for all others.
func ApplicationOf(conn net.Conn) *Application {
	inside, _ := conn.(Known)
	return inside.Application
}

// Account is the account of this machine whose program has connected by a Unix socket,
// in lower case, or its number where it has no name; "" for other connections.
func Account(conn net.Conn) string {
	if inside, ok := conn.(Known); ok {
		return inside.Account
	}
	local, ok := conn.(*net.UnixConn)
	if !ok {
		return ""
	}
	raw, err := local.SyscallConn()
	if err != nil {
		return ""
	}
	var who *syscall.Ucred
	if failed := raw.Control(func(fd uintptr) {
		who, err = syscall.GetsockoptUcred(int(fd), syscall.SOL_SOCKET, syscall.SO_PEERCRED)
	}); failed != nil || err != nil {
		return ""
	}
	return Name(who.Uid)
}

// Name is an account's name in lower case, or its number where it has none.
func Name(number uint32) string {
	uid := strconv.FormatUint(uint64(number), 10)
	account, err := user.LookupId(uid)
	if err != nil {
		return uid
	}
	return strings.ToLower(account.Username)
}

// Addr is the client's address; the zero Addr if it has none.
func Addr(conn net.Conn) netip.Addr {
	if inside, ok := conn.(Known); ok {
		return inside.Addr
	}
	tcp, ok := conn.RemoteAddr().(*net.TCPAddr)
	if !ok {
		return netip.Addr{}
	}
	return tcp.AddrPort().Addr().Unmap().WithZone("")
}

// Net is what counts as one client: who has an IPv6 address has its
// network of 64 bits.
func Net(a netip.Addr) netip.Prefix {
	bits := 32
	if a.Is6() {
		bits = 64
	}
	prefix, err := a.Prefix(bits)
	if err != nil {
		return netip.Prefix{}
	}
	return prefix
}

// Fingerprint is the SHA-256 of a certificate or a key, as Postfix writes it: "AB:CD:…".
func Fingerprint(der []byte) string {
	sum := sha256.Sum256(der)
	return strings.ReplaceAll(fmt.Sprintf("% X", sum[:]), " ", ":")
}
