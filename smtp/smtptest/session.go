package smtptest

import (
	"io"

	"github.com/emersion/go-smtp"
)

// nextHopSession is the state of one connection. go-smtp starts a new session after STARTTLS.
type nextHopSession struct {
	server  *NextHop
	conn    *smtp.Conn
	login   string
	message Message
}

func (s *NextHop) newSession(conn *smtp.Conn) (smtp.Session, error) {
	return &nextHopSession{server: s, conn: conn}, nil
}

// Mail starts a new message.
func (s *nextHopSession) Mail(from string, options *smtp.MailOptions) error {
	if s.server.RequireAuth && s.login == "" {
		return smtp.ErrAuthRequired
	}
	_, encrypted := s.conn.TLSConnectionState()
	s.message.Local = s.conn.Conn().LocalAddr()
	s.message.Remote = s.conn.Conn().RemoteAddr()
	s.message.TLS = encrypted
	s.message.Login = s.login
	s.message.From = from
	s.message.MailOptions = *options
	if s.server.OnMail != nil {
		return s.server.OnMail(s.message)
	}
	return nil
}

// Rcpt adds a recipient unless OnRcpt rejects it.
func (s *nextHopSession) Rcpt(to string, options *smtp.RcptOptions) error {
	if s.server.OnRcpt != nil {
		if err := s.server.OnRcpt(s.message, to); err != nil {
			return err
		}
	}
	s.message.To = append(s.message.To, to)
	s.message.RcptOptions = append(s.message.RcptOptions, *options)
	return nil
}

// Data records the message unless it is incomplete or OnData rejects it.
func (s *nextHopSession) Data(r io.Reader) error {
	m := s.message // with BDAT, Reset can run while the content is being read
	content, err := io.ReadAll(r)
	if err != nil {
		return err
	}
	m.Content = string(content)
	if s.server.OnData != nil {
		if err := s.server.OnData(m); err != nil {
			return err
		}
	}
	if !s.server.Discard {
		s.server.record(m)
	}
	return nil
}

// Reset ends the transaction.
func (s *nextHopSession) Reset() { s.message = Message{} }

// Logout implements smtp.Session.
func (s *nextHopSession) Logout() error { return nil }
