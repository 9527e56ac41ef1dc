package smtp

import (
	"errors"
	"fmt"
	"net"

	"quorumta/smtp/caller"
)

// Connect returns the client's end of a new connection to a listener, as if who is known had come
// by its Unix socket. It fails where a program would be turned away.
func (s *Server) Connect(listener string, who caller.Known) (net.Conn, error) {
	for _, p := range s.ports {
		if p.Name != listener {
			continue
		}
		if err := s.enter(nil); err != nil {
			return nil, err
		}
		theirs, ours, err := socketpair()
		if err != nil {
			s.leave()
			return nil, fmt.Errorf("connect to the listener %s: %w", listener, err)
		}
		who.UnixConn = ours
		go p.serve(who)
		return theirs, nil
	}
	return nil, errors.New("unknown listener " + listener)
}
