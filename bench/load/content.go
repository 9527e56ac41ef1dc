package load

import (
	"fmt"
	"math/rand/v2"
	"net"
	"strconv"
	"strings"
	"time"
)

// content generates the messages. It is read-only once the run starts.
type content struct {
	size int
	from string
	// Message n uses the recipients to[n%len(to)]. Records share these slices.
	to [][]string
	// text is random lines, longer than any message. Each message starts at a different line, so that
	// consecutive ones do not compress against each other.
	text []byte
	// signed holds the pre-signed bodies. It is nil without signing.
	signed []signedBody
}

// signedBody is a body, without its final CRLF, and its signature headers.
type signedBody struct {
	fields string
	body   []byte
}

const (
	lineLength = 78 // with CRLF
	spare      = 13_441
	// bodies is the number of distinct signed bodies. headRoom is the part of the message size reserved for
	// the header.
	bodies   = 100
	headRoom = 1000
)

// message is ready to send as it is: no line starts with a dot.
type message struct {
	id   string
	to   []string
	head []byte
	body []byte
	tail string // ends the last line and adds the final dot
}

// newContent prepares the recipient lists and the random text.
func newContent(o Options) *content {
	c := &content{size: o.Size, from: o.From}
	for n := range o.Domains {
		to := make([]string, o.Recipients)
		for k := range to {
			to[k] = "r" + strconv.Itoa(k) + "@" + o.Domains[(n+k)%len(o.Domains)]
		}
		c.to = append(c.to, to)
	}
	const alphabet = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/"
	random := rand.New(rand.NewPCG(1, 2))
	c.text = make([]byte, (o.Size/lineLength+1+spare)*lineLength)
	var bits uint64
	for i := range c.text {
		// Each letter uses 6 random bits.
		if i%10 == 0 { // 64 bits are ten letters
			bits = random.Uint64()
		}
		c.text[i] = alphabet[bits%64]
		bits >>= 6
	}
	for i := lineLength; i <= len(c.text); i += lineLength {
		c.text[i-2] = '\r'
		c.text[i-1] = '\n'
	}
	return c
}

// sign pre-signs a fixed set of bodies with by.
func (c *content) sign(signer func(from, body string) (string, error)) error {
	lines := max(1, (c.size-headRoom)/lineLength)
	for n := range bodies {
		text := c.text[n*lineLength:][:lines*lineLength]
		fields, err := signer("From: <"+c.from+">\r\n", string(text))
		if err != nil {
			return fmt.Errorf("sign the message: %w", err)
		}
		c.signed = append(c.signed, signedBody{fields, text[:len(text)-len("\r\n")]})
	}
	return nil
}

// message returns message n of a run. Its body is one of the presigned bodies if there are any, and otherwise a slice
// of the random text that brings it to c.size.
func (c *content) message(run string, n int64) message {
	m := message{id: run + "-" + strconv.FormatInt(n, 10), to: c.to[n%int64(len(c.to))]}
	listed := m.to[:min(len(m.to), 10)]
	m.head = fmt.Appendf(make([]byte, 0, 512),
		"X-Bench-ID: %s\r\nMessage-ID: <%s@bench.example>\r\nDate: %s\r\nFrom: <%s>\r\nTo: %s\r\nSubject: bench %s\r\n\r\n",
		m.id, m.id, time.Now().UTC().Format(time.RFC1123Z), c.from, "<"+strings.Join(listed, ">,\r\n <")+">", m.id)
	m.tail = "\r\n.\r\n"
	if c.signed != nil {
		s := c.signed[n%int64(len(c.signed))]
		m.head = append([]byte(s.fields), m.head...)
		m.body = s.body
		return m
	}
	// Multiplying by a prime makes consecutive messages start at distant lines of the text.
	start := int(n*7919%spare) * lineLength
	bodyLength := max(c.size-len(m.head)-len("\r\n"), 1)
	if c.text[start+bodyLength-1] == '\r' { // never cut between CR and LF
		bodyLength--
		m.tail = "x\r\n.\r\n"
	}
	m.body = c.text[start : start+bodyLength]
	return m
}

// writeTo sends the content and the final dot. An error means that the dot was not sent.
func (m message) writeTo(nc net.Conn) (int64, error) {
	b := net.Buffers{m.head, m.body, []byte(m.tail)}
	return b.WriteTo(nc)
}
