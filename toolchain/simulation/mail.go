package simulation

import (
	"cmp"
	"io"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"

	"quorumta/mail"
)

// Mail describes a client and its message.
type Mail struct {
	// Client is the zero value if the address does not matter.
	Client netip.Addr
	// ClientName is the client's reverse DNS name, or "" if it must be looked up.
	ClientName, Helo string
	// Login and APIKey name the user and the API key. At most one is set.
	Login, APIKey string
	// Listener is "" for the first one that the client can use.
	Listener string
	StartTLS bool
	// Sender is "" for the null sender.
	Sender string
	To     []string
	// Header holds complete fields without line endings. The usual ones are added if they are missing.
	Header []string
	Body   string
	// SizeBytes, unless it is 0, is announced and reached by padding the body.
	SizeBytes int64
	// AssumeClean declares that the filters find nothing.
	AssumeClean bool
}

// defaultClient stands for a client whose address does not matter. It is reserved for documentation (RFC 3849).
var defaultClient = netip.MustParseAddr("2001:db8:ffff:ffff::ffff")

// defaultHelo is the name in EHLO if Mail has none.
const defaultHelo = "client.example"

// mailCommand returns the MAIL command for m.
func (m *Mail) mailCommand() string {
	command := "MAIL FROM:<" + m.Sender + ">"
	if m.SizeBytes > 0 {
		command += " SIZE=" + strconv.FormatInt(m.SizeBytes, 10)
	}
	isInternational := func(text string) bool {
		a, _ := mail.ParseAddress(text) // the session rejects an invalid address
		return !a.IsASCII()
	}
	if isInternational(m.Sender) || slices.ContainsFunc(m.To, isInternational) {
		command += " SMTPUTF8"
	}
	return command
}

// content returns the message. Without a sender and a From header, it has no author.
func (m *Mail) content() io.Reader {
	var text strings.Builder
	given := map[string]bool{}
	for _, field := range m.Header {
		name, _, _ := strings.Cut(field, ":")
		given[strings.ToLower(name)] = true
		text.WriteString(field + "\r\n")
	}
	add := func(name, value string) {
		if !given[strings.ToLower(name)] {
			text.WriteString(name + ": " + value + "\r\n")
		}
	}
	if m.Sender != "" {
		add("From", "<"+m.Sender+">")
	}
	add("To", "<"+strings.Join(m.To, ">,\r\n <")+">")
	add("Subject", "Example")
	add("Date", time.Now().Format(time.RFC1123Z))
	add("Message-ID", "<example@"+defaultHelo+">")
	text.WriteString("\r\n" + cmp.Or(m.Body, "This message is simulated.\r\n"))
	return io.MultiReader(strings.NewReader(text.String()), &padding{m.SizeBytes - int64(text.Len())})
}

// padding reads lines of text that have the given total length.
type padding struct{ remainingBytes int64 }

// Read implements io.Reader.
func (r *padding) Read(p []byte) (int, error) {
	const lineBytes = 78
	if r.remainingBytes <= 0 {
		return 0, io.EOF
	}
	n := 0
	for ; n < len(p) && r.remainingBytes > 0; n++ {
		r.remainingBytes--
		switch r.remainingBytes % lineBytes {
		case 0:
			p[n] = '\n'
		case 1:
			p[n] = '\r'
		default:
			p[n] = 'x'
		}
	}
	return n, nil
}
