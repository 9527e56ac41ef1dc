package milter

import (
	"encoding/binary"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"quorumta/internal/policy"
	"quorumta/internal/policy/filter"
	"quorumta/mail"
)

// session is a connection to a milter and its protocol state.
type session struct {
	wire
	// steps holds the negotiated protocol flags, and chosen the macros that the milter requested.
	steps  uint32
	chosen map[stage][]string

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

// negotiate performs the option negotiation.
func (t *session) negotiate() error {
	offer := binary.BigEndian.AppendUint32(nil, version)
	offer = binary.BigEndian.AppendUint32(offer, offeredActions)
	offer = binary.BigEndian.AppendUint32(offer, offeredSteps)
	t.send(cmdOffer, string(offer))
	answer, data, err := t.receive()
	if err != nil {
		return err
	}
	if answer != cmdOffer || len(data) < 12 {
		return t.ProtocolError("no option negotiation; check that the server is a milter")
	}
	v := binary.BigEndian.Uint32(data)
	if v < 2 || v > version {
		return t.ProtocolError(fmt.Sprintf("unsupported milter protocol version %d (supported: 2 to %d)", v, version))
	}
	t.steps = binary.BigEndian.Uint32(data[8:])
	if v < 4 {
		t.steps |= noData
	}
	if v < 3 {
		t.steps |= noUnknown
	}
	return t.parseMacroRequests(data[12:])
}

// parseMacroRequests parses the milter's macro lists, each a four-byte stage followed by names separated by
// spaces or commas.
func (t *session) parseMacroRequests(data []byte) error {
	t.chosen = map[stage][]string{}
	for len(data) > 4 {
		at := stage(binary.BigEndian.Uint32(data))
		names, rest, ok := strings.Cut(string(data[4:]), "\x00")
		if !ok {
			return t.ProtocolError("malformed macro list")
		}
		t.chosen[at] = strings.FieldsFunc(names, func(r rune) bool { return r == ' ' || r == ',' })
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
func (t *session) command(without, quiet uint32, command byte, macros string, data ...string) (response, error) {
	if macros != "" {
		t.send(cmdMacro, string(rune(command)), macros)
	}
	if t.steps&without != 0 {
		return response{}, nil
	}
	t.send(command, data...)
	if t.steps&quiet != 0 {
		return response{}, nil
	}
	answer, text, err := t.receive()
	if err != nil {
		return response{}, err
	}
	return t.parseResponse(answer, text)
}

// parseResponse parses a response that is not a modification request.
func (t *session) parseResponse(answer byte, text []byte) (response, error) {
	switch answer {
	case respContinue:
		return response{}, nil
	case respAccept:
		return response{accepted: true}, nil
	case respSkip:
		return response{skip: true}, nil
	case respDiscard:
		return response{Decision: policy.Decision{Do: policy.Discard}}, nil
	case respReject:
		return response{Decision: policy.Decision{Do: policy.Reject, Reply: mail.Reply{Code: 550, Enhanced: "5.7.1", Text: "Command rejected"}}}, nil
	case respTempfail, respFail, respShutdown:
		return response{Decision: policy.Decision{Do: policy.Defer, Reply: mail.Reply{Code: 451, Enhanced: "4.7.1", Text: "Service unavailable, try again later"}}}, nil
	case respReply:
		if d, ok := parseReply(splitCStrings(text)[0]); ok {
			return response{Decision: d}, nil
		}
	}
	return response{}, t.ProtocolError(string(answer) + string(text))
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
		if class := code / 100; err != nil || class != 4 && class != 5 {
			return d, false
		}
		do, one, err := policy.ParseVerdict(strings.TrimSpace(line[:3] + " " + strings.TrimLeft(line[3:], " -")))
		if err != nil {
			return d, false
		}
		if d.Do != "" {
			one.Text = d.Reply.Text + " " + one.Text
		}
		d.Do, d.Reply = do, one
	}
	return d, d.Do != ""
}

// macros encodes the macros for a stage.
func (t *session) macros(at stage, m *filter.Mail, to mail.Address) string {
	names := t.macroNames(at)
	if at == atConnect || at == atHelo { // for the milter, there is no message yet
		names = slices.DeleteFunc(slices.Clone(names), func(name string) bool {
			return name == "i" || strings.Contains(name, "mail_") || strings.Contains(name, "auth_")
		})
	}
	return encodeMacros(names, m, to)
}

// macroNames returns the macros that the milter receives at a stage.
func (t *session) macroNames(at stage) []string {
	if names, ok := t.chosen[at]; ok {
		return names
	}
	return defaultMacros[at]
}

// sendClient sends the connect and HELO commands, unless the milter already has this information.
func (t *session) sendClient(m *filter.Mail) error {
	c := m.Client
	c.Login, c.Mechanism = "", "" // these are sent with the message
	if t.clientSent && t.client == c {
		return nil
	}
	if !t.clientSent {
		a, family := addressOf(&c), "4"
		if a.Is6() {
			family = "6"
		}
		port := string(binary.BigEndian.AppendUint16(nil, c.Port))
		x, err := t.command(noConnect, quietConnect, cmdConnect, t.macros(atConnect, m, mail.Address{}), cString(hostOf(&c)), family, port, cString(a.String()))
		if err != nil {
			return err
		}
		t.recordClientVerdict(x)
	}
	t.clientSent, t.client = true, c
	if t.clientVerdict.Do != "" || t.clientAccepted || c.Helo == "" {
		return nil
	}
	x, err := t.command(noHelo, quietHelo, cmdHelo, t.macros(atHelo, m, mail.Address{}), cString(c.Helo))
	t.recordClientVerdict(x)
	return err
}

// recordClientVerdict records the response to connect or HELO. Discard is ignored at these stages, as in
// Sendmail and Postfix.
func (t *session) recordClientVerdict(x response) {
	if x.Do != policy.Discard {
		t.clientVerdict, t.clientAccepted = x.Decision, x.accepted
	}
}

// sendEnvelope sends the client, sender and recipients that the milter has not seen yet. It returns the first
// rejection or deferral of a recipient.
func (t *session) sendEnvelope(m *filter.Mail) (refused policy.Decision, err error) {
	if err = t.sendClient(m); err != nil {
		return refused, err
	}
	if !t.continuesMessage(m) {
		if err = t.beginMessage(m); err != nil {
			return refused, err
		}
	}
	for _, r := range m.Envelope.Recipients[len(t.to):] {
		if t.done {
			return refused, nil
		}
		x, err := t.command(noRcpt, quietRcpt, cmdRcpt, t.macros(atRcpt, m, r.Address), "<"+cString(r.Address.String()+">"))
		if err != nil {
			return refused, err
		}
		switch x.Do {
		case policy.Reject, policy.Defer:
			if refused.Do == "" {
				refused = x.Decision
			}
			continue
		}
		t.to = append(t.to, r.Address)
		t.verdict, t.done = x.Decision, x.accepted || x.Do != ""
	}
	return refused, nil
}

// continuesMessage reports whether m is the message in progress, and starts with the recipients that the
// milter has accepted.
func (t *session) continuesMessage(m *filter.Mail) bool {
	e := &m.Envelope
	if !t.inMessage || t.id != m.ID || t.from != e.From || len(t.to) > len(e.Recipients) {
		return false
	}
	for i, a := range t.to {
		if e.Recipients[i].Address != a {
			return false
		}
	}
	return true
}

// beginMessage aborts any message in progress and sends the MAIL command.
func (t *session) beginMessage(m *filter.Mail) error {
	if t.inMessage {
		t.send(cmdAbort)
	}
	t.inMessage, t.id, t.from, t.to = true, m.ID, m.Envelope.From, nil
	t.verdict, t.done = t.clientVerdict, t.clientAccepted || t.clientVerdict.Do != ""
	if t.done {
		return nil
	}
	data := []string{"<" + cString(t.from.String()+">")}
	if m.Envelope.EightBit {
		data = append(data, cString("BODY=8BITMIME"))
	}
	if m.Envelope.UTF8 {
		data = append(data, cString("SMTPUTF8"))
	}
	x, err := t.command(noMail, quietMail, cmdMail, t.macros(atMail, m, mail.Address{}), data...)
	t.verdict, t.done = x.Decision, x.accepted || x.Do != ""
	return err
}

// park records a success and stores the session in the Visit for the client's next command. Without a Visit it
// closes the session.
func (t *session) park(f *Filter, m *filter.Mail) {
	t.Succeed()
	if m.Visit == nil || t.in.Buffered() > 0 { // an extra response would be mistaken for the next one
		_ = t.Close()
		return
	}
	t.UnbindContext()
	m.Visit.Keep(f, t)
}

// Close aborts any message in progress, sends the quit command and closes the connection.
func (t *session) Close() error {
	if t.inMessage {
		t.send(cmdAbort)
	}
	t.send(cmdQuit)
	_ = t.out.Flush() // the milter notices the close anyway
	return t.Conn.Close()
}
