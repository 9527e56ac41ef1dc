package smtptest

import (
	"regexp"
	"slices"

	"github.com/emersion/go-sasl"
	"github.com/emersion/go-smtp"
)

// AuthMechanisms returns the mechanisms whose credentials the server can check.
func (s *nextHopSession) AuthMechanisms() []string {
	var mechanisms []string
	if s.server.OnLogin != nil {
		mechanisms = append(mechanisms, sasl.Plain)
	}
	if s.server.OnToken != nil {
		mechanisms = append(mechanisms, "XOAUTH2")
	}
	return mechanisms
}

// Auth starts an authentication exchange.
func (s *nextHopSession) Auth(mechanism string) (sasl.Server, error) {
	if !slices.Contains(s.AuthMechanisms(), mechanism) {
		return nil, smtp.ErrAuthUnknownMechanism
	}
	if mechanism == sasl.Plain {
		return sasl.NewPlainServer(s.checkPassword), nil
	}
	return &xoauth2{session: s}, nil
}

func (s *nextHopSession) checkPassword(_, user, password string) error {
	if err := s.server.OnLogin(user, password); err != nil {
		return err
	}
	s.login = user
	return nil
}

// xoauth2 is the server side of XOAUTH2. Like Google, it sends a challenge before it rejects a token.
type xoauth2 struct {
	session   *nextHopSession
	rejection error
}

var xoauth2Response = regexp.MustCompile("^user=([^\x01]+)\x01auth=Bearer ([^\x01]+)\x01\x01$")

// Next implements sasl.Server.
func (x *xoauth2) Next(response []byte) (challenge []byte, done bool, err error) {
	if x.rejection != nil {
		return nil, false, x.rejection
	}
	if response == nil {
		return nil, false, nil
	}
	x.rejection = x.session.checkToken(string(response))
	if x.rejection != nil {
		return []byte(`{"status":"401"}`), false, nil
	}
	return nil, true, nil
}

// checkToken passes the user and token of an XOAUTH2 response to OnToken, and logs the session in if they are accepted.
func (s *nextHopSession) checkToken(response string) error {
	fields := xoauth2Response.FindStringSubmatch(response)
	if fields == nil {
		return smtp.ErrAuthFailed
	}
	if err := s.server.OnToken(fields[1], fields[2]); err != nil {
		return err
	}
	s.login = fields[1]
	return nil
}
