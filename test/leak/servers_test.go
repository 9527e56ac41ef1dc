package leak

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"io"
	"net"
	"net/textproto"
	"sync"
	"testing"

	ber "github.com/go-asn1-ber/asn1-ber"
	"github.com/go-ldap/ldap/v3"
)

// The servers in this file give the shortest valid response. The packages of their clients test the real programs,
// which are too slow for this test.

// requestCounts holds how many requests each server has handled, which shows that the operations reach it.
type requestCounts struct {
	mu     sync.Mutex // guards counts
	counts map[string]int
}

func (r *requestCounts) add(server string, requests int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.counts[server] += requests
}

// requireAtLeast fails the test if a server has handled fewer requests.
func (r *requestCounts) requireAtLeast(t *testing.T, want int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for server, got := range r.counts {
		if got < want {
			t.Errorf("%s has handled %d requests, want at least %d", server, got, want)
		}
	}
}

// handler serves one connection, and calls handled for each request other than a health check.
type handler func(in *bufio.Reader, out io.Writer, handled func())

// listen runs a server until the test ends, and returns its address.
func (r *requestCounts) listen(t *testing.T, name, network, address string, serve handler) string {
	l, err := net.Listen(network, address)
	must(t, err)
	t.Cleanup(func() { _ = l.Close() })
	r.add(name, 0)
	go func() {
		for conn, err := l.Accept(); err == nil; conn, err = l.Accept() {
			go func() {
				defer conn.Close()
				serve(bufio.NewReader(conn), conn, func() { r.add(name, 1) })
			}()
		}
	}()
	return l.Addr().String()
}

// readFrame reads a length and that many bytes. It returns nothing after an error.
func readFrame[Length uint16 | uint32](in io.Reader) []byte {
	var length Length
	if binary.Read(in, binary.BigEndian, &length) != nil {
		return nil
	}
	frame := make([]byte, length)
	if _, err := io.ReadFull(in, frame); err != nil {
		return nil
	}
	return frame
}

func serveMilter(in *bufio.Reader, out io.Writer, handled func()) {
	for packet := readFrame[uint32](in); len(packet) > 0; packet = readFrame[uint32](in) {
		if packet[0] == 'E' { // the end of a message
			handled()
		}
		switch packet[0] {
		case 'Q':
			return
		case 'O': // version 6, no actions, all events
			_, _ = io.WriteString(out, "\x00\x00\x00\x0dO\x00\x00\x00\x06\x00\x00\x00\x00\x00\x00\x00\x00")
		case 'D', 'A', 'K': // these have no response
		default:
			_, _ = io.WriteString(out, "\x00\x00\x00\x01c")
		}
	}
}

func serveClamd(in *bufio.Reader, out io.Writer, handled func()) {
	if command, _ := in.ReadString(0); command != "zINSTREAM\x00" {
		_, _ = io.WriteString(out, "PONG\x00")
		return
	}
	for len(readFrame[uint32](in)) > 0 {
	}
	handled()
	_, _ = io.WriteString(out, "stream: OK\x00")
}

func serveSpamd(in *bufio.Reader, out io.Writer, handled func()) {
	if request, _ := io.ReadAll(in); bytes.HasPrefix(request, []byte("SYMBOLS")) {
		handled()
	}
	_, _ = io.WriteString(out, "SPAMD/1.1 0 EX_OK\r\nContent-length: 0\r\nSpam: False ; 0.0 / 5.0\r\n\r\n")
}

func servePolicy(in *bufio.Reader, out io.Writer, handled func()) {
	lines := textproto.NewReader(in)
	for line, err := lines.ReadLine(); err == nil; line, err = lines.ReadLine() {
		if line == "" {
			handled()
			_, _ = io.WriteString(out, "action=DUNNO\n\n")
		}
	}
}

// serveSaslauthd rejects every login, so that the next backend is tried.
func serveSaslauthd(in *bufio.Reader, out io.Writer, handled func()) {
	for range 4 { // user, password, service and realm
		readFrame[uint16](in)
	}
	handled()
	_, _ = io.WriteString(out, "\x00\x02NO")
}

// serveLDAP accepts every bind, and has no entries.
func serveLDAP(in *bufio.Reader, out io.Writer, handled func()) {
	responses := map[ber.Tag]ber.Tag{
		ldap.ApplicationBindRequest:     ldap.ApplicationBindResponse,
		ldap.ApplicationSearchRequest:   ldap.ApplicationSearchResultDone,
		ldap.ApplicationExtendedRequest: ldap.ApplicationExtendedResponse,
	}
	for request, err := ber.ReadPacket(in); err == nil; request, err = ber.ReadPacket(in) {
		tag, ok := responses[request.Children[1].Tag]
		if !ok {
			return
		}
		result := ber.Encode(ber.ClassApplication, ber.TypeConstructed, tag, nil, "")
		result.AppendChild(ber.NewInteger(ber.ClassUniversal, ber.TypePrimitive, ber.TagEnumerated, ldap.LDAPResultSuccess, ""))
		for range 2 { // the matched DN and the diagnostic message
			result.AppendChild(ber.NewString(ber.ClassUniversal, ber.TypePrimitive, ber.TagOctetString, "", ""))
		}
		response := ber.NewSequence("")
		response.AppendChild(request.Children[0])
		response.AppendChild(result)
		handled()
		_, _ = out.Write(response.Bytes())
	}
}
