package smtp

import (
	"io"

	"quorumta/smtp/wire"
)

// WrapContent makes the sessions of later connections read their content through wrap.
func (s *Server) WrapContent(wrap func(io.Reader) io.Reader) {
	for _, k := range *s.sockets.Load() {
		p := k.endpoint.Load()
		p.applyLimits(s.limits.Load()) // open connections keep the previous options
		p.wire.Load().Backend = wrappingBackend{p, wrap}
	}
}

// wrappingBackend creates wrappingSessions.
type wrappingBackend struct {
	port *endpoint
	wrap func(io.Reader) io.Reader
}

func (b wrappingBackend) NewSession(c *wire.Conn) (wire.Session, error) {
	s, err := b.port.NewSession(c)
	if err != nil {
		return nil, err
	}
	return wrappingSession{s.(*session), b.wrap}, nil
}

// wrappingSession is a session that reads its content through wrap.
type wrappingSession struct {
	*session
	wrap func(io.Reader) io.Reader
}

func (s wrappingSession) Data(r io.Reader) error { return s.session.Data(s.wrap(r)) }

// Waiting returns the number of clients that wait for the queue.
func (s *Server) Waiting() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.waitingClients
}
