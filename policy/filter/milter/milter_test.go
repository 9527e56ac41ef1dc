package milter

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"quorumta/mail"
	"quorumta/policy"
	"quorumta/policy/filter"
	"quorumta/policy/filter/filtertest"
)

func TestFaultyServers(t *testing.T) {
	filtertest.CheckFailures(t, func(o filter.ServersOptions) filter.Filter { return New(o, t.TempDir()) })
}

// script is a fake milter that gives scripted responses and records the commands.
type script struct {
	version uint32 // 0 means 6
	steps   uint32
	chosen  string
	// responses maps commands to responses. The default is "c". The prefix "!" closes the connection, "~" waits a
	// minute, and "=" sends raw bytes. Commands in quiet get no response.
	responses map[byte][]string
	quiet     string

	mu       sync.Mutex
	received []string
	conns    int
}

func (s *script) record(line string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.received = append(s.received, line)
}

// respond changes the responses to a command while the milter runs.
func (s *script) respond(command byte, responses ...string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.responses[command] = responses
}

// take returns and clears the recorded commands.
func (s *script) take() []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	received := s.received
	s.received = nil
	return received
}

func (s *script) serve(c net.Conn) {
	s.mu.Lock()
	s.conns++
	s.mu.Unlock()
	send := func(text string) {
		_, _ = c.Write(append(binary.BigEndian.AppendUint32(nil, uint32(len(text))), text...))
	}
	for {
		var n uint32
		if binary.Read(c, binary.BigEndian, &n) != nil {
			return
		}
		packet := make([]byte, n)
		if _, err := io.ReadFull(c, packet); err != nil {
			return
		}
		command := packet[0]
		if command == 'O' {
			v := s.version
			if v == 0 {
				v = 6
			}
			send("O" + string(binary.BigEndian.AppendUint32(binary.BigEndian.AppendUint32(binary.BigEndian.AppendUint32(nil, v), 0x1ff), s.steps)) + s.chosen)
			continue
		}
		line := strings.TrimSuffix(strings.ReplaceAll(string(packet), "\x00", "|"), "|")
		if command == 'B' && len(packet) > 100 {
			line = fmt.Sprintf("B%d", len(packet)-1)
		}
		s.record(line)
		if command == 'Q' {
			return
		}
		if strings.IndexByte("DA"+s.quiet, command) >= 0 {
			continue
		}
		s.mu.Lock()
		responses := s.responses[command]
		s.mu.Unlock()
		if responses == nil {
			responses = []string{"c"}
		}
		for _, x := range responses {
			switch x[0] {
			case '!':
				return
			case '~':
				time.Sleep(time.Minute)
				continue
			case '=':
				_, _ = io.WriteString(c, x[1:])
				continue
			}
			send(x)
		}
	}
}

func (s *script) open(t *testing.T) *Filter {
	return New(filtertest.Options(t, time.Minute, filtertest.Listen(t, s.serve)), t.TempDir())
}

const content = "Subject: one\r\n\ttwo\r\nno field\r\nX-Empty:\r\nX-Zero: a\x00X-More\x00b\r\n\r\nbody\r\n"

func TestCommandsAndMacrosMatchPostfix(t *testing.T) {
	var s script
	m := filtertest.SampleMail()
	m.Client.Login, m.Client.Mechanism, m.Client.TLS, m.Client.Cipher = "ann", "PLAIN", "TLSv1.3", "TLS_AES_256_GCM_SHA384"
	m.Envelope.EightBit = true
	if _, err := filtertest.Scan(t, s.open(t), m, strings.NewReader(content)); err != nil {
		t.Fatal(err)
	}
	want := []string{
		"DCj|relay.corp.example|{daemon_name}|mx|v|quorumta|_|mail.sender.example [192.0.2.7]",
		"Cmail.sender.example|4\x87\x07192.0.2.7",
		"DH{tls_version}|TLSv1.3|{cipher}|TLS_AES_256_GCM_SHA384|{cipher_bits}|256", "Hmail.sender.example",
		"DMi|tx1|{auth_type}|PLAIN|{auth_authen}|ann|{mail_addr}|ann@sender.example|{mail_host}|sender.example|{mail_mailer}|smtp",
		"M<ann@sender.example>|BODY=8BITMIME",
		"DRi|tx1|{rcpt_addr}|bob@corp.example|{rcpt_host}|corp.example|{rcpt_mailer}|smtp", "R<bob@corp.example>",
		"DTi|tx1", "T", "LSubject|one\n\ttwo", "LX-Empty|", "LX-Zero|aX-Moreb", "DNi|tx1", "N", "Bbody\r\n", "DEi|tx1", "E", "Q",
	}
	var received []string
	for range 1000 { // the quit command may arrive a little later
		if received = append(received, s.take()...); len(received) >= len(want) {
			break
		}
		time.Sleep(10 * time.Millisecond)
	}
	if !slices.Equal(received, want) {
		t.Errorf("the milter received\n%q\nwant\n%q", received, want)
	}
}

// Declined commands are omitted, requested macros are sent, and no response is awaited for quiet commands.
func TestNegotiatedOptionsAreHonored(t *testing.T) {
	s := script{
		steps:  noConnect | noHelo | noData | noEndOfHeader | leadingSpace | noReplyMail | noReplyRcpt | noReplyHeaders | noReplyBody,
		chosen: "\x00\x00\x00\x02{client_addr} {daemon_name}\x00\x00\x00\x00\x03\x00", quiet: "MRLB",
	}
	large := "A: b\r\nC:d\r\n\r\n" + strings.Repeat("a line of text\r\n", 10_000)
	if _, err := filtertest.Scan(t, s.open(t), filtertest.SampleMail(), strings.NewReader(large)); err != nil {
		t.Fatal(err)
	}
	received, size := s.take(), 0
	received = slices.DeleteFunc(received, func(line string) bool {
		if line[0] == 'B' {
			n := 0
			_, _ = fmt.Sscanf(line, "B%d", &n)
			size += n
		}
		return line[0] == 'B' || line == "Q"
	})
	want := []string{
		"DCj|relay.corp.example|{daemon_name}|mx|v|quorumta|_|mail.sender.example [192.0.2.7]",
		"DM{client_addr}|192.0.2.7|{daemon_name}|mx", "M<ann@sender.example>", "R<bob@corp.example>",
		"DTi|tx1", "LA| b", "LC|d", "DNi|tx1", "DEi|tx1", "E",
	}
	if !slices.Equal(received, want) || size != 160_000 {
		t.Errorf("the milter received\n%q\nand %d body octets, want 160000 and\n%q", received, size, want)
	}
}

func TestResponsesBecomeVerdicts(t *testing.T) {
	for _, c := range []struct {
		command   byte
		responses string
		do        policy.Verdict
		reply     string
		received  byte // the last command other than abort and quit
	}{
		{'C', "r", policy.Reject, "550 5.7.1 Command rejected", 'C'},
		{'C', "a", "", "000 ", 'C'},
		{'H', "t", policy.Defer, "451 4.7.1 Service unavailable, try again later", 'H'},
		{'M', "y550 5.7.1 100%% no\x00", policy.Reject, "550 5.7.1 100% no", 'M'},
		{'R', "y450-4.2.0 not\r\n450 4.2.0 now\x00", policy.Defer, "450 4.2.0 not now", 'R'},
		{'R', "d", policy.Discard, "000 ", 'R'},
		{'T', "y554 no\x00", policy.Reject, "554 5.7.1 no", 'T'},
		{'L', "r", policy.Reject, "550 5.7.1 Command rejected", 'L'},
		{'N', "a", "", "000 ", 'N'},
		{'B', "s", "", "000 ", 'E'},
		{'B', "4", policy.Defer, "451 4.7.1 Service unavailable, try again later", 'B'},
		{'E', "a", "", "000 ", 'E'},
		{'E', "d", policy.Discard, "000 ", 'E'},
		{'E', "r", policy.Reject, "550 5.7.1 Command rejected", 'E'},
	} {
		s := script{responses: map[byte][]string{c.command: {"p", c.responses}}}
		found, err := filtertest.Scan(t, s.open(t), filtertest.SampleMail(), strings.NewReader(content))
		if d := found.Decision; err != nil || d.Verdict != c.do || d.Reply.String() != c.reply {
			t.Errorf("%c answered with %q: decision = %q %q, %v; want %q %q", c.command, c.responses, d.Verdict, d.Reply, err, c.do, c.reply)
		}
		received := slices.DeleteFunc(s.take(), func(line string) bool { return strings.Contains("AQD", line[:1]) })
		if last := received[len(received)-1]; last[0] != c.received {
			t.Errorf("%c answered with %q: last command = %q, want %c", c.command, c.responses, last, c.received)
		}
	}
}

func TestAllModificationsAreRecorded(t *testing.T) {
	s := script{responses: map[byte][]string{'E': {
		"hX-New\x00one\n\ttwo\x00", "i\x00\x00\x00\x01X-First\x00 1\x00", "m\x00\x00\x00\x02Received\x00\x00", "e<other@sender.example>\x00SIZE=1\x00",
		"+<c@corp.example>\x00", "2<d@corp.example>\x00NOTIFY=NEVER\x00", "-<bob@corp.example>\x00", "+root\x00", "p",
		"bone\r", "b\ntwo\nthree\rfour\r\n", "qa bad\r\nthing\x00", "c",
	}}}
	found, err := filtertest.Scan(t, s.open(t), filtertest.SampleMail(), strings.NewReader(content))
	if err != nil {
		t.Fatal(err)
	}
	edits := []filter.Edit{
		{Kind: filter.EditAdd, Name: "X-New", Value: " one\n\ttwo", MaxFieldSize: 65535},
		{Kind: filter.EditInsert, Index: 1, Name: "X-First", Value: "  1", MaxFieldSize: 65535},
		{Kind: filter.EditReplace, Index: 2, Name: "Received", MaxFieldSize: 65535},
	}
	if !slices.Equal(found.Edits, edits) || found.Sender == nil || found.Sender.String() != "other@sender.example" ||
		found.Decision.Verdict != policy.Hold || found.Found != "a bad thing" {
		t.Errorf("Show() = %+v, want the edits %+v, the new sender and a hold", found, edits)
	}
	if got := fmt.Sprint(found.AddRcpt, found.RemoveRcpt); got != "[c@corp.example d@corp.example root@relay.corp.example] [bob@corp.example]" {
		t.Errorf("added and removed recipients = %s, want c, d and root added and bob removed", got)
	}
	if got := read(t, found); got != "one\r\ntwo\r\nthree\r\nfour\r\n" {
		t.Errorf("replacement body = %q, want four lines ending in CRLF", got)
	}
}

func TestExtraResponseDoesNotAffectNextMessage(t *testing.T) {
	s := script{responses: map[byte][]string{'E': {"=\x00\x00\x00\x01c\x00\x00\x00\x01r"}}}
	var v filter.Session
	defer v.Close()
	f := s.open(t)
	for _, id := range []string{"tx1", "tx2"} {
		m := filtertest.SampleMail()
		m.Session, m.ID = &v, id
		if found, err := filtertest.Scan(t, f, m, strings.NewReader(content)); err != nil || found.Decision.Verdict != "" {
			t.Errorf("%s: decision = %+v, %v; want none", id, found.Decision, err)
		}
	}
}

func TestRecipientRemovalIgnoresSpelling(t *testing.T) {
	s := script{responses: map[byte][]string{'E': {"-<ANN@Corp.Example>\x00", "-<\"carl\"@corp.example>\x00", "c"}}}
	m := filtertest.SampleMail()
	m.Envelope.Recipients = nil
	for _, name := range []string{"Ann", "bob", "Carl"} {
		m.Envelope.Recipients = append(m.Envelope.Recipients, mail.Recipient{Address: mail.Address{Local: name, Domain: "corp.example"}})
	}
	found, err := filtertest.Scan(t, s.open(t), m, strings.NewReader(content))
	if err != nil {
		t.Fatal(err)
	}
	for i, gone := range []bool{true, false, true} {
		if a := m.Envelope.Recipients[i].Address; slices.Contains(found.RemoveRcpt, a) != gone {
			t.Errorf("%s: RemoveRcpt = %v, want it listed to be %t", a, found.RemoveRcpt, gone)
		}
	}
}

func read(t *testing.T, f filter.Finding) string {
	t.Helper()
	r, err := f.Body()
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	b, err := io.ReadAll(r)
	if err != nil {
		t.Fatal(err)
	}
	return string(b)
}

func TestProgressRestartsTimeout(t *testing.T) {
	for limit, fails := range map[time.Duration]bool{time.Minute + time.Second: false, time.Minute - time.Second: true} {
		synctest.Test(t, func(t *testing.T) {
			s := script{responses: map[byte][]string{'E': append(slices.Repeat([]string{"~", "p"}, 10), "c")}}
			var all sync.WaitGroup
			defer all.Wait()
			o := filtertest.Options(t, limit, "in memory")
			o.Dial = func(context.Context, string, string) (net.Conn, error) {
				client, server := net.Pipe()
				all.Go(func() {
					s.serve(server)
					_ = server.Close()
				})
				return client, nil
			}
			_, err := filtertest.Scan(t, New(o, t.TempDir()), filtertest.SampleMail(), strings.NewReader(content))
			if errors.Is(err, os.ErrDeadlineExceeded) != fails || err != nil && !fails {
				t.Errorf("progress every minute with a timeout of %v: error = %v, want a timeout to be %t", limit, err, fails)
			}
		})
	}
}

func TestDiscardAtConnectOrHeloIsIgnored(t *testing.T) {
	for _, command := range []byte("CH") {
		s := script{responses: map[byte][]string{command: {"d"}}}
		found, err := filtertest.Scan(t, s.open(t), filtertest.SampleMail(), strings.NewReader(content))
		if err != nil || found.Decision.Verdict != "" || !slices.Contains(s.take(), "E") {
			t.Errorf("discard at %c: decision = %q, %v; want none, and a complete scan", command, found.Decision.Verdict, err)
		}
	}
}

// A field longer than a packet is not sent, and does not count in the milter's indexes. The limit depends on
// the negotiated packet size.
func TestOversizedFieldIsHidden(t *testing.T) {
	for steps, size := range map[uint32]int{0: 65535, maxData256K: 262143, maxData1M: 1048575} {
		s := script{steps: steps, responses: map[byte][]string{'E': {"m\x00\x00\x00\x01To\x00two\x00", "i\x00\x00\x00\x02X\x00y\x00", "c"}}}
		long := strings.Repeat("a@b.example,\r\n ", size/15+1)
		text := "To: " + long + "\r\nTo: " + long[:size-20] + "\r\nTo: c\r\n\r\nbody\r\n"
		if size > 1<<18 {
			text = strings.Replace(text, "To: "+long+"\r\n", "", 1) // this would exceed the header size limit
		}
		found, err := filtertest.Scan(t, s.open(t), filtertest.SampleMail(), strings.NewReader(text))
		if err != nil {
			t.Fatal(err)
		}
		fields := 0
		for _, line := range s.take() {
			if line[0] == 'L' {
				fields++
			}
		}
		got := changed(t, found, text)
		if before, rest, _ := strings.Cut(got, "To: two\r\nX: y\r\nTo: c\r\n"); fields != 2 || rest == "" || len(before) > 0 != (size < 1<<18+1) {
			t.Errorf("flags %x: the milter saw %d fields and the header is %.50q … %q; want 2 fields, and the edits at the first visible one", steps, fields, got, got[len(got)-50:])
		}
	}
}

func TestSkippingHeadersStillSendsBody(t *testing.T) {
	s := script{responses: map[byte][]string{'L': {"s"}}}
	if _, err := filtertest.Scan(t, s.open(t), filtertest.SampleMail(), strings.NewReader(content)); err != nil {
		t.Fatal(err)
	}
	if received := s.take(); !slices.Contains(received, "Bbody\r\n") || slices.Contains(received, "LX-Empty|") {
		t.Errorf("the milter received %q, want the body and no further header fields", received)
	}
}

func TestLargeReplacementBodyCanBeReread(t *testing.T) {
	piece := strings.Repeat("a line of text\r\n", 4000)
	responses := slices.Repeat([]string{"b" + piece}, 100)
	s := script{responses: map[byte][]string{'E': append(responses, "b.", "c")}}
	found, err := filtertest.Scan(t, s.open(t), filtertest.SampleMail(), strings.NewReader(content))
	if err != nil {
		t.Fatal(err)
	}
	for range 2 {
		if got := read(t, found); got != strings.Repeat(piece, 100)+"." {
			t.Errorf("replacement body has %d octets, want %d identical to those sent", len(got), len(piece)*100+1)
		}
	}
}

// This includes incomplete and excessive modifications.
func TestInvalidResponsesFail(t *testing.T) {
	for _, responses := range []string{
		"hX-New\x00", "h\x00a\x00", "hX Y\x00a\x00", "hA: b\r\nC\x00a\x00", "i\x00", "m\x00\x00\x00\x01", "+<>\x00",
		"+a@b@c d\x00", "ybad\x00", "y250 2.0.0 fine\x00", "y\x00", "z", "hA\x00" + strings.Repeat("a", 900_000) + "\x00",
	} {
		s := script{responses: map[byte][]string{'E': {responses, responses, "c"}}}
		if found, err := filtertest.Scan(t, s.open(t), filtertest.SampleMail(), strings.NewReader(content)); err == nil {
			t.Errorf("response %.20q: Show() = %.200v, want an error", responses, found)
		}
	}
	for _, version := range []uint32{1, 7} {
		s := script{version: version}
		if _, err := filtertest.Scan(t, s.open(t), filtertest.SampleMail(), strings.NewReader(content)); err == nil ||
			!strings.Contains(err.Error(), "supported: 2 to 6") {
			t.Errorf("version %d: error = %v, want an unsupported version", version, err)
		}
	}
}

// Recipients are rejected at RCPT.
func TestVisitReusesOneConnection(t *testing.T) {
	s := script{responses: map[byte][]string{}}
	f := s.open(t)
	chain := filter.Chain{{Name: "m", Filter: f, Modifies: true}}
	var v filter.Session
	m := filtertest.SampleMail()
	m.Session, m.Envelope.Recipients = &v, nil
	rcpt := func(to string) policy.Verdict {
		t.Helper()
		a, err := mail.ParseAddress(to)
		if err != nil {
			t.Fatal(err)
		}
		d, err := chain.Rcpt(t.Context(), m, &policy.Input{}, mail.Recipient{Address: a})
		if err != nil {
			t.Fatal(err)
		}
		if d.Verdict == "" {
			m.Envelope.Recipients = append(m.Envelope.Recipients, mail.Recipient{Address: a})
		}
		return d.Verdict
	}
	show := func() {
		t.Helper()
		if _, err := filtertest.ScanChain(t, chain, m, strings.NewReader("A: b\r\n\r\n")); err != nil {
			t.Fatal(err)
		}
	}
	commands := func() (all string) {
		for _, line := range s.take() {
			if line[0] != 'D' {
				all += line[:1]
			}
		}
		return all
	}
	rcpt("a@corp.example")
	s.respond('R', "r")
	if got := rcpt("b@corp.example"); got != policy.Reject {
		t.Errorf("Rcpt() = %q, want reject", got)
	}
	s.respond('R')
	rcpt("c@corp.example")
	show()
	if got := commands(); got != "CHMRRRTLNE" {
		t.Errorf("commands for the first message = %s, want CHMRRRTLNE", got)
	}
	m.ID, m.Envelope.Recipients = "tx2", nil
	rcpt("a@corp.example")
	m.ID, m.Envelope.Recipients = "tx3", nil // the client has started a new transaction
	rcpt("a@corp.example")
	m.Envelope.Recipients[0].Address.Local = "other" // the address has been rewritten
	show()
	if got := commands(); got != "MRAMRAMRTLNE" {
		t.Errorf("commands for the next messages = %s, want MRAMRAMRTLNE", got)
	}
	s.respond('R', "!")
	m.ID, m.Envelope.Recipients = "tx4", nil
	if _, err := f.Rcpt(t.Context(), m, mail.Recipient{Address: mail.Address{Local: "a", Domain: "b.example"}}); err == nil || s.conns != 2 {
		t.Errorf("Rcpt() made %d connections with error %v, want 2 and an error", s.conns, err)
	}
	s.respond('R')
	show()
	if d, err := chain.UnknownCommand(t.Context(), m, &policy.Input{}, "XYZ a"); err != nil || d.Verdict != "" || !slices.Contains(s.take(), "UXYZ a") {
		t.Errorf("Unknown() = %v, %v; want the command passed on and no decision", d, err)
	}
	if err := errors.Join(v.Close(), v.Close()); err != nil {
		t.Error(err)
	}
}
