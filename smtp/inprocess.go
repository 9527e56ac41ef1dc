package smtp

import (
	"errors"
	"fmt"
	"net"

	"quorumta/smtp/caller"
)

// Connect opens an in-process connection to a listener, as if who had connected to its Unix socket, and
// returns the client's end. It fails if the server would reject the connection.
func (s *Server) Connect(listener string, who caller.Known) (net.Conn, error) {
	for _, p := range s.ports {
		if p.Name != listener {
			continue
		}
		if err := s.acquireSlot(nil); err != nil {
			return nil, err
		}
		theirs, ours, err := socketpair()
		if err != nil {
			s.releaseSlot()
			return nil, fmt.Errorf("cannot connect to the listener %s: %w", listener, err)
		}
		who.UnixConn = ours
		go p.serve(who)
		return theirs, nil
	}
	return nil, errors.New("no listener is named " + listener)
}
