package scale

import (
	"bytes"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/textproto"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"

	gosmtp "github.com/emersion/go-smtp"
)

// The values from which test mail is generated.
var (
	testSenders     = []string{"erp@corp.example", "news@corp.example", "ann@corp.example", "bob@old.example", "shop@partner.example", "x@spam.example"}
	testDomains     = []string{"bank.example", "campus.example", "corp.example", "old.example", "else.example", "closed.example"}
	testSubjects    = []string{"Invoice 12", "Offer of the week", "Minutes", "You have won"}
	attachmentNames = []string{"", "", "report.pdf", "setup.exe", "list.xlsm"}
)

// addedField is the header that rules add.
const addedField = "X-Checked: yes"

// testMessage is a generated message and its client.
type testMessage struct {
	client   byte // last byte of the client's loopback address
	from     string
	to       []string
	content  string
	announce bool
}

// tokenPattern matches the unique token in each recipient address, which survives rewriting.
var tokenPattern = regexp.MustCompile(`r\d+x\d`)

// tokenOf returns the recipient token in address, or "".
func tokenOf(address string) string { return tokenPattern.FindString(address) }

// pickRandom returns a random element of a slice.
func pickRandom[T any](random *rand.Rand, items []T) T { return items[random.IntN(len(items))] }

// generateMessages returns n random messages.
func generateMessages(random *rand.Rand, n int) (messages []testMessage) {
	for i := range n {
		message := testMessage{client: byte(1 + random.IntN(6)), from: pickRandom(random, testSenders), announce: random.IntN(2) == 0}
		for j := range pickRandom(random, []int{1, 1, 1, 2, 4}) {
			message.to = append(message.to,
				fmt.Sprintf("%sr%dx%d@%s", pickRandom(random, []string{"", "", "", "team-"}), i, j, pickRandom(random, testDomains)))
		}
		message.content = fmt.Sprintf("From: %s\r\nSubject: %s\r\nX-Team: %s\r\nContent-Type: multipart/mixed; boundary=b\r\n\r\n--b\r\n\r\n%s", message.from,
			pickRandom(random, testSubjects), pickRandom(random, []string{"north", "south"}),
			strings.Repeat("A line of the text, as long as lines are.\r\n", random.IntN(200)))
		if name := pickRandom(random, attachmentNames); name != "" {
			message.content += "--b\r\nContent-Disposition: attachment; filename=" + name + "\r\n\r\ndata\r\n"
		}
		message.content += "--b--\r\n"
		messages = append(messages, message)
	}
	return messages
}

// outcomes maps each recipient token to the first digit of its reply and its deliveries.
type outcomes map[string][]string

// summary returns a recipient's outcomes as one sorted string.
func (o outcomes) summary(token string) string {
	return strings.Join(slices.Sorted(slices.Values(o[token])), "; ")
}

// formatArrival describes one delivery for comparison.
func formatArrival(hop, from, to string, added bool) string {
	return fmt.Sprintf("at %s from %s to %s, with a field: %t", hop, from, to, added)
}

// send submits the message to node and records each recipient's final reply class in seen.
func (m *testMessage) send(node string, seen outcomes) error {
	d := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.IPv4(127, 0, 0, m.client)}}
	conn, err := d.Dial("tcp", node)
	if err != nil {
		return err
	}
	c := textproto.NewConn(conn)
	defer c.Close()
	// command sends line, unless it is empty, and returns the first digit of the reply. After an error it returns 0.
	command := func(line string) (class int) {
		if err == nil && line != "" {
			err = c.PrintfLine("%s", line)
		}
		if err == nil {
			class, _, err = c.ReadResponse(0)
		}
		return class / 100
	}
	mail := "MAIL FROM:<" + m.from + ">"
	if m.announce {
		mail += " SIZE=" + strconv.Itoa(len(m.content))
	}
	class := command("")
	for _, line := range []string{"EHLO client.example", mail} {
		if class == 2 {
			class = command(line)
		}
	}
	classes := slices.Repeat([]int{class}, len(m.to))
	for i := 0; class == 2 && i < len(m.to); i++ {
		classes[i] = command("RCPT TO:<" + m.to[i] + ">")
	}
	if slices.Contains(classes, 2) && command("DATA") == 3 {
		class = command(m.content + ".")
	}
	for i, to := range m.to {
		// An accepted recipient gets the reply to the final dot.
		if classes[i] == 2 {
			classes[i] = class
		}
		seen[tokenOf(to)] = []string{strconv.Itoa(classes[i])}
	}
	return err
}

// hopSet is a set of next hops that record their deliveries.
type hopSet struct {
	addresses []string
	servers   []*gosmtp.Server

	mu  sync.Mutex
	got outcomes
}

// startHops starts n next hops on loopback.
func startHops(n int) (*hopSet, error) {
	h := &hopSet{got: outcomes{}}
	for range n {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			h.close()
			return nil, err
		}
		address := l.Addr().String()
		s := gosmtp.NewServer(gosmtp.BackendFunc(func(*gosmtp.Conn) (gosmtp.Session, error) { return &hopSession{hopSet: h, address: address}, nil }))
		h.addresses = append(h.addresses, address)
		h.servers = append(h.servers, s)
		go func() { _ = s.Serve(l) }() // runs until close
	}
	return h, nil
}

// close stops the servers.
func (h *hopSet) close() {
	for _, s := range h.servers {
		_ = s.Close() // there is nothing to flush
	}
}

// drainInto moves the deliveries recorded since the last call to into.
func (h *hopSet) drainInto(into outcomes) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for token, arrivals := range h.got {
		into[token] = append(into[token], arrivals...)
	}
	clear(h.got)
}

// hopSession is one SMTP session at a next hop.
type hopSession struct {
	*hopSet
	address, from string
	to            []string
}

// Mail implements gosmtp.Session.
func (h *hopSession) Mail(from string, _ *gosmtp.MailOptions) error {
	h.from = from
	h.to = nil
	return nil
}

// Rcpt implements gosmtp.Session.
func (h *hopSession) Rcpt(to string, _ *gosmtp.RcptOptions) error {
	h.to = append(h.to, to)
	return nil
}

// Data implements gosmtp.Session.
func (h *hopSession) Data(r io.Reader) error {
	content, err := io.ReadAll(r)
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, to := range h.to {
		if token := tokenOf(to); token != "" && err == nil {
			h.got[token] = append(h.got[token], formatArrival(h.address, h.from, to, bytes.Contains(content, []byte(addedField))))
		}
	}
	return err
}

// Reset implements gosmtp.Session.
func (*hopSession) Reset() {}

// Logout implements gosmtp.Session.
func (*hopSession) Logout() error { return nil }
