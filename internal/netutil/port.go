package netutil

import "net"

// HasSamePort reports whether two addresses of the form host:port name the same port.
func HasSamePort(a, b string) bool {
	_, port, err := net.SplitHostPort(a)
	_, otherPort, _ := net.SplitHostPort(b) // "" on error
	return err == nil && port == otherPort
}
