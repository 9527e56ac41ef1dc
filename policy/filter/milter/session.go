package milter

import (
	"encoding/binary"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"quorumta/mail"
	"quorumta/policy"
	"quorumta/policy/filter"
)

// session is a connection to a milter and its protocol state.
type session struct {
	wire
	// protocolFlags holds the negotiated protocol flags, and chosen the macros that the milter requested.
	protocolFlags   uint32
	requestedMacros map[stage][]string

	// client is the client that the milter has been told about, if clientSent is true.
	client     filter.Client
	clientSent bool
	// clientVerdict is the milter's verdict on all mail from the client. clientAccepted reports that it wants
	// to see nothing more from the client.
	clientVerdict  policy.Decision
	clientAccepted bool

	// inMessage reports that a message with this ID, sender and recipients is in progress.
	inMessage bool
	id        string
	from      mail.Address
	to        []mail.Address
	// verdict is the milter's verdict on the message. done reports that it wants no more of the message.
	verdict policy.Decision
	done    bool
}

// negotiate performs the option negotiation. It stores the milter's protocol flags and requested macros in s.
func (s *session) negotiate() error {
	offer := binary.BigEndian.AppendUint32(nil, protocolVersion)
	offer = binary.BigEndian.AppendUint32(offer, offeredActions)
	offer = binary.BigEndian.AppendUint32(offer, offeredProtocolFlags)
	s.send(cmdNegotiate, string(offer))
	resp, data, err := s.receive()
	if err != nil {
		return err
	}
	// The response has three 4-byte fields: version, actions and protocol flags. Macro requests may follow.
	if resp != cmdNegotiate || len(data) < 12 {
		return s.ProtocolError("no option negotiation; check that the server is a milter")
	}
	version := binary.BigEndian.Uint32(data)
	if version < 2 || version > protocolVersion {
		return s.ProtocolError(fmt.Sprintf("unsupported milter protocol version %d (supported: 2 to %d)", version, protocolVersion))
	}
	s.protocolFlags = binary.BigEndian.Uint32(data[8:])
	// Older versions of the protocol lack the commands for DATA and for unknown SMTP commands.
	if version < 4 {
		s.protocolFlags |= noData
	}
	if version < 3 {
		s.protocolFlags |= noUnknown
	}
	return s.parseMacroRequests(data[12:])
}

// parseMacroRequests parses the milter's macro lists, each a four-byte stage followed by names separated by
// spaces or commas.
func (s *session) parseMacroRequests(data []byte) error {
	s.requestedMacros = map[stage][]string{}
	for len(data) > 4 {
		at := stage(binary.BigEndian.Uint32(data))
		names, rest, ok := strings.Cut(string(data[4:]), "\x00")
		if !ok {
			return s.ProtocolError("malformed macro list")
		}
		s.requestedMacros[at] = strings.FieldsFunc(names, func(r rune) bool { return r == ' ' || r == ',' })
		data = []byte(rest)
	}
	return nil
}

// response is a milter's response to a command.
type response struct {
	policy.Decision
	// accepted reports that the milter accepts the client or message and wants no more of it.
	accepted bool
	// skip reports that the milter wants no more commands of this kind.
	skip bool
}

// command sends a command with its macros and reads the response. If the flag without was negotiated, only the
// macros are sent. If the flag quiet was, no response is read.
func (s *session) command(skipFlag, noReplyFlag uint32, command byte, macros string, data ...string) (response, error) {
	if macros != "" {
		s.send(cmdMacro, string(rune(command)), macros)
	}
	if s.protocolFlags&skipFlag != 0 {
		return response{}, nil
	}
	s.send(command, data...)
	if s.protocolFlags&noReplyFlag != 0 {
		return response{}, nil
	}
	resp, text, err := s.receive()
	if err != nil {
		return response{}, err
	}
	return s.parseResponse(resp, text)
}

// parseResponse parses a response that is not a modification request.
func (s *session) parseResponse(resp byte, text []byte) (response, error) {
	switch resp {
	case respContinue:
		return response{}, nil
	case respAccept:
		return response{accepted: true}, nil
	case respSkip:
		return response{skip: true}, nil
	case respDiscard:
		return response{Verdict: policy.Discard}, nil
	case respReject:
		return response{Verdict: policy.Reject, Reply: mail.Reply{Code: 550, Enhanced: "5.7.1", Text: "Command rejected"}}, nil
	case respTempfail, respFail, respShutdown:
		return response{Verdict: policy.Defer, Reply: mail.Reply{Code: 451, Enhanced: "4.7.1", Text: "Service unavailable, try again later"}}, nil
	case respReply:
		if d, ok := parseReply(splitCStrings(text)[0]); ok {
			return response{Decision: d}, nil
		}
	}
	return response{}, s.ProtocolError(string(resp) + string(text))
}

// parseReply parses a 4xx or 5xx reply such as "550 5.7.1 text", joining multiple lines. Percent signs arrive
// doubled.
func parseReply(lines string) (policy.Decision, bool) {
	lines = strings.ReplaceAll(lines, "%%", "%")
	var d policy.Decision
	for line := range strings.FieldsFuncSeq(lines, func(r rune) bool { return r == '\r' || r == '\n' }) {
		if len(line) < 3 {
			return d, false
		}
		code, err := strconv.Atoi(line[:3])
		if class := code / 100; err != nil || (class != 4 && class != 5) {
			return d, false
		}
		verdict, reply, err := policy.ParseVerdict(strings.TrimSpace(line[:3] + " " + strings.TrimLeft(line[3:], " -")))
		if err != nil {
			return d, false
		}
		if d.Verdict != "" {
			reply.Text = d.Reply.Text + " " + reply.Text
		}
		d.Verdict = verdict
		d.Reply = reply
	}
	return d, d.Verdict != ""
}

// macros encodes the macros for a stage.
func (s *session) macros(at stage, m *filter.Mail, to mail.Address) string {
	names := s.macroNames(at)
	if at == atConnect || at == atHelo { // for the milter, there is no message yet
		names = slices.DeleteFunc(slices.Clone(names), func(name string) bool {
			return name == "i" || strings.Contains(name, "mail_") || strings.Contains(name, "auth_")
		})
	}
	return encodeMacros(names, m, to)
}

// macroNames returns the macros that the milter receives at a stage.
func (s *session) macroNames(at stage) []string {
	if names, ok := s.requestedMacros[at]; ok {
		return names
	}
	return defaultMacros[at]
}

// sendClient sends the connect and HELO commands, unless the milter already has this information.
func (s *session) sendClient(m *filter.Mail) error {
	c := m.Client
	c.Login = ""
	c.Mechanism = "" // these are sent with the message
	if s.clientSent && s.client == c {
		return nil
	}
	if !s.clientSent {
		a := clientIP(&c)
		family := "4"
		if a.Is6() {
			family = "6"
		}
		port := string(binary.BigEndian.AppendUint16(nil, c.Port))
		x, err := s.command(noConnect, noReplyConnect, cmdConnect, s.macros(atConnect, m, mail.Address{}),
			cString(connectHostname(&c)), family, port, cString(a.String()))
		if err != nil {
			return err
		}
		s.recordClientVerdict(x)
	}
	s.clientSent = true
	s.client = c
	if s.clientVerdict.Verdict != "" || s.clientAccepted || c.Helo == "" {
		return nil
	}
	x, err := s.command(noHelo, noReplyHelo, cmdHelo, s.macros(atHelo, m, mail.Address{}), cString(c.Helo))
	s.recordClientVerdict(x)
	return err
}

// recordClientVerdict records the response to connect or HELO. Discard is ignored at these stages, as in
// Sendmail and Postfix.
func (s *session) recordClientVerdict(x response) {
	if x.Verdict != policy.Discard {
		s.clientVerdict = x.Decision
		s.clientAccepted = x.accepted
	}
}

// sendEnvelope sends the client, sender and recipients that the milter has not seen yet. It returns the first
// rejection or deferral of a recipient.
func (s *session) sendEnvelope(m *filter.Mail) (rejection policy.Decision, err error) {
	err = s.sendClient(m)
	if err != nil {
		return rejection, err
	}
	if !s.continuesMessage(m) {
		err = s.beginMessage(m)
		if err != nil {
			return rejection, err
		}
	}
	for _, r := range m.Envelope.Recipients[len(s.to):] {
		if s.done {
			return rejection, nil
		}
		x, err := s.command(noRcpt, noReplyRcpt, cmdRcpt, s.macros(atRcpt, m, r.Address), "<"+cString(r.Address.String()+">"))
		if err != nil {
			return rejection, err
		}
		switch x.Verdict {
		case policy.Reject, policy.Defer:
			if rejection.Verdict == "" {
				rejection = x.Decision
			}
			continue
		}
		s.to = append(s.to, r.Address)
		s.verdict = x.Decision
		s.done = x.accepted || x.Verdict != ""
	}
	return rejection, nil
}

// continuesMessage reports whether m is the message in progress, and starts with the recipients that the
// milter has accepted.
func (s *session) continuesMessage(m *filter.Mail) bool {
	e := &m.Envelope
	if !s.inMessage || s.id != m.ID || s.from != e.From || len(s.to) > len(e.Recipients) {
		return false
	}
	for i, a := range s.to {
		if e.Recipients[i].Address != a {
			return false
		}
	}
	return true
}

// beginMessage aborts any message in progress and sends the MAIL command.
func (s *session) beginMessage(m *filter.Mail) error {
	if s.inMessage {
		s.send(cmdAbort)
	}
	s.inMessage = true
	s.id = m.ID
	s.from = m.Envelope.From
	s.to = nil
	s.verdict = s.clientVerdict
	s.done = s.clientAccepted || s.clientVerdict.Verdict != ""
	if s.done {
		return nil
	}
	data := []string{"<" + cString(s.from.String()+">")}
	if m.Envelope.EightBit {
		data = append(data, cString("BODY=8BITMIME"))
	}
	if m.Envelope.UTF8 {
		data = append(data, cString("SMTPUTF8"))
	}
	x, err := s.command(noMail, noReplyMail, cmdMail, s.macros(atMail, m, mail.Address{}), data...)
	s.verdict = x.Decision
	s.done = x.accepted || x.Verdict != ""
	return err
}

// storeForReuse records a success and stores the session in the Visit for the client's next command. Without a Visit it
// closes the session.
func (s *session) storeForReuse(f *Filter, m *filter.Mail) {
	s.RecordSuccess()
	if m.Session == nil || s.in.Buffered() > 0 { // an extra response would be mistaken for the next one
		_ = s.Close()
		return
	}
	s.UnbindContext()
	m.Session.Put(f, s)
}

// Close aborts any message in progress, sends the quit command and closes the connection.
func (s *session) Close() error {
	if s.inMessage {
		s.send(cmdAbort)
	}
	s.send(cmdQuit)
	_ = s.out.Flush() // the milter notices the close anyway
	return s.Conn.Close()
}
