package smtp

import (
	"errors"
	"fmt"
	"net"
)

// Connect opens an in-process connection to a listener, as if peer had connected to its Unix socket, and
// returns the client's end. It fails if the server would reject the connection.
func (s *Server) Connect(listener string, peer AuthenticatedConn) (net.Conn, error) {
	for _, k := range *s.sockets.Load() {
		p := k.endpoint.Load()
		if p.Name != listener {
			continue
		}
		if err := s.acquireSlot(nil); err != nil {
			return nil, err
		}
		clientConn, serverConn, err := socketpair()
		if err != nil {
			s.releaseSlot()
			return nil, fmt.Errorf("cannot connect to the listener %s: %w", listener, err)
		}
		peer.UnixConn = serverConn
		go p.serve(peer)
		return clientConn, nil
	}
	return nil, errors.New("no listener is named " + listener)
}
