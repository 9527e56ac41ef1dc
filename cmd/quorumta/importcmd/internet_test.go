package importcmd

import (
	"crypto/tls"
	"encoding/base64"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"net/textproto"
	"os"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"quorumta/migrate"
)

// farNetworks lists the networks whose addresses all belong to the namespace "far". They include every client and next
// hop of the generated configurations. The mail server under test has serverAddress.
const (
	farNetworks   = "10.0.0.0/8 172.16.0.0/12 192.0.2.0/24 192.168.0.0/16 198.18.0.0/15 203.0.113.0/24"
	serverAddress = "198.51.100.1"
)

// farMachine gives the namespaces their own /run, /var/mail and Postfix spool, and creates "far".
const farMachine = `mount -t tmpfs -o mode=755 tmpfs /run
mount -t tmpfs -o mode=1777 tmpfs /var/mail
[ ! -d /var/spool/postfix ] || { mount -t tmpfs -o mode=755 tmpfs /var/spool/postfix; mkdir /var/spool/postfix/private; }
ip netns add far
ip link add near type veth peer name far netns far
ip address add ` + serverAddress + `/30 dev near
ip link set near up
ip route add default via 198.51.100.2
ip -n far address add 198.51.100.2/30 dev far
ip -n far link set far up
ip -n far link set lo up
for net in ` + farNetworks + `; do ip -n far route add local $net dev lo; done`

// isFar reports whether addr is in farNetworks.
func isFar(addr netip.Addr) bool {
	return slices.ContainsFunc(strings.Fields(farNetworks), func(net string) bool { return netip.MustParsePrefix(net).Contains(addr) })
}

// inFar runs f on a thread in the namespace "far", to which the sockets that it opens belong.
func inFar(f func() error) error {
	done := make(chan error)
	go func() {
		runtime.LockOSThread() // the thread ends with the goroutine
		namespace, err := os.Open("/run/netns/far")
		if err == nil {
			err = errors.Join(unix.Setns(int(namespace.Fd()), unix.CLONE_NEWNET), namespace.Close())
		}
		if err == nil {
			err = f()
		}
		done <- err
	}()
	return <-done
}

// unknownUser is the local part that every next hop rejects.
const unknownUser = "missing"

// internet is every next hop of the mail server under test. It records what arrives.
type internet struct {
	// security holds the next hops that offer TLS or require a login, by address.
	security map[string]hopSecurity

	mu sync.Mutex
	// arrivals holds one description for each recipient, by the number of the message.
	arrivals map[string][]string
}

// dovecotSocket is where the generated Postfix configurations expect an LMTP server.
const dovecotSocket = "/var/spool/postfix/private/dovecot-lmtp"

// startInternet serves SMTP and LMTP on all addresses of "far", and on dovecotSocket if its directory exists, until
// the test ends.
func startInternet(t *testing.T, security map[string]hopSecurity) *internet {
	t.Helper()
	in := &internet{security: security, arrivals: map[string][]string{}}
	var sessions sync.WaitGroup
	t.Cleanup(sessions.Wait)
	serve := func(network, address string) {
		var listener net.Listener
		if err := inFar(func() (err error) {
			listener, err = new(net.ListenConfig).Listen(t.Context(), network, address)
			return err
		}); err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = listener.Close() })
		sessions.Go(func() {
			for conn, err := listener.Accept(); err == nil; conn, err = listener.Accept() {
				sessions.Go(func() { in.receive(conn) })
			}
		})
	}
	for _, port := range []string{"24", "25", "26", "587", "2525", "10024"} {
		serve("tcp4", ":"+port)
	}
	if _, err := os.Stat(filepath.Dir(dovecotSocket)); err == nil {
		serve("unix", dovecotSocket)
		runScript(t, "chmod 666 "+dovecotSocket)
	}
	return in
}

// receive runs one session.
func (in *internet) receive(conn net.Conn) {
	defer conn.Close()
	_ = conn.SetDeadline(time.Now().Add(2 * time.Minute))
	text, sender, lmtp := textproto.NewConn(conn), "", false
	var recipients []string
	hop := conn.LocalAddr().String() // followed by the encryption and the login
	remaining := in.security[hop]
	for reply := "220 mx.anywhere.example ESMTP"; reply == "" || (text.PrintfLine("%s", reply) == nil && reply[:3] != "221"); {
		line, err := text.ReadLine()
		if err != nil {
			return
		}
		_, address, _ := strings.Cut(line, "<")
		address, _, _ = strings.Cut(address, ">")
		switch reply = "250 2.0.0 OK"; strings.ToUpper(line[:min(4, len(line))]) {
		case "EHLO", "LHLO":
			reply, lmtp = "250-mx.anywhere.example\r\n250-8BITMIME\r\n250 ENHANCEDSTATUSCODES", line[0] == 'L'
			if remaining.tls != nil {
				reply = strings.Replace(reply, "250 ", "250-STARTTLS\r\n250 ", 1)
			}
			if remaining.needsLogin {
				reply = strings.Replace(reply, "250 ", "250-AUTH PLAIN\r\n250 ", 1)
			}
		case "STAR":
			_ = text.PrintfLine("220 2.0.0 Go ahead")
			text = textproto.NewConn(tls.Server(conn, remaining.tls))
			remaining.tls = nil
			hop += " tls"
			reply = ""
		case "AUTH":
			reply = "535 5.7.8 Wrong password"
			response, _ := base64.StdEncoding.DecodeString(line[strings.LastIndexByte(line, ' ')+1:])
			if fields := strings.Split(string(response), "\x00"); len(fields) == 3 && fields[2] == "sesame" {
				remaining.needsLogin = false
				hop += " login=" + fields[1]
				reply = "235 2.7.0 OK"
			}
		case "MAIL":
			if remaining.needsLogin {
				reply = "530 5.7.0 Authentication required"
			}
			sender, recipients = address, nil
		case "RCPT":
			if strings.HasPrefix(address, unknownUser+"@") {
				reply = "550 5.1.1 No such user"
			} else {
				recipients = append(recipients, address)
			}
		case "DATA":
			_ = text.PrintfLine("354 Go ahead")
			content, _ := text.ReadDotBytes()
			if in.record(hop, sender, recipients, string(content)); lmtp {
				reply += strings.Repeat("\r\n"+reply, len(recipients)-1)
			}
		case "QUIT":
			reply = "221 2.0.0 Bye"
		}
	}
}

var (
	// messageNumber matches the text that identifies a message, also within a bounce.
	messageNumber = regexp.MustCompile(`message-(\d+)-`)
	// generatedField matches the fields whose values a mail server may make up.
	generatedField = regexp.MustCompile(`^(date|message-id):.*`)
	// displayName matches a mailbox, and captures its address.
	displayName = regexp.MustCompile(`[^:]*<(.*)>`)
)

// record stores the envelope and header of a message. The text of a bounce differs between programs, so only its
// addresses and whether it returns the body count.
func (in *internet) record(hop, sender string, recipients []string, content string) {
	header, body, _ := strings.Cut(strings.ToLower(content), "\n\n")
	fields := migrate.UnfoldHeaderFields(header)
	if strings.Contains(header, "multipart/report") {
		fields = slices.DeleteFunc(fields, func(field string) bool { return !strings.HasPrefix(field, "from:") && !strings.HasPrefix(field, "to:") })
		for i := range fields {
			fields[i] = displayName.ReplaceAllString(fields[i], " $1")
		}
		fields = append(fields, fmt.Sprint("bounce, with the body: ", strings.Contains(body, "the body of message-")))
	}
	for i := range fields {
		fields[i] = generatedField.ReplaceAllString(fields[i], "$1")
	}
	slices.Sort(fields)
	number := append(messageNumber.FindStringSubmatch(content), "", "")[1]
	in.mu.Lock()
	defer in.mu.Unlock()
	for _, to := range recipients {
		in.arrivals[number] = append(in.arrivals[number], strings.ToLower(hop+" <"+sender+"> to <"+to+">: ")+strings.Join(fields, " | "))
	}
}

// take returns the distinct arrivals of each message in sorted order, and forgets them.
func (in *internet) take() map[string][]string {
	in.mu.Lock()
	defer in.mu.Unlock()
	all := in.arrivals
	in.arrivals = map[string][]string{}
	for number, list := range all {
		slices.Sort(list)
		all[number] = slices.Compact(list)
	}
	return all
}

// send offers the message for a probe to the mail server under test, and returns the class of the last reply.
func send(t *testing.T, p migrate.Probe, number int) (class int) {
	t.Helper()
	var conn net.Conn
	dial := func(server string) (err error) {
		conn, err = (&net.Dialer{LocalAddr: &net.TCPAddr{IP: p.Client.AsSlice()}}).DialContext(t.Context(), "tcp4", server+":25")
		return err
	}
	var err error
	if p.Client.IsLoopback() {
		err = dial("127.0.0.1")
	} else {
		err = inFar(func() error { return dial(serverAddress) })
	}
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	_ = conn.SetDeadline(time.Now().Add(time.Minute))
	header := []string{
		"Return-Path: <old@unrelated.example>", "From: " + p.Author(), "To: " + p.Recipient,
		"Cc: Ben <ben@branch.example>,\r\n root@hub.corp.example", "Bcc: hidden@unrelated.example",
		"Reply-To: joe@far.example", fmt.Sprintf("Subject: message-%d-", number), "X-Internal-Id: 7", "X-Mailer: test",
		"Disposition-Notification-To: " + p.Author(), "Return-Receipt-To: ben@branch.example", "Mail-Followup-To: root@hub.corp.example",
	}
	if number%3 > 0 {
		header = append(header, p.Header()[3:]...) // Date and Message-ID
	}
	text := textproto.NewConn(conn)
	for i, command := range []string{
		"", "EHLO " + p.Helo, "MAIL FROM:<" + p.Sender + ">", "RCPT TO:<" + p.Recipient + ">",
		"DATA", fmt.Sprintf("%s\r\n\r\nThe body of message-%d-\r\n.", strings.Join(header, "\r\n"), number),
	} {
		if i > 0 {
			_ = text.PrintfLine("%s", command) // reading the reply fails too
		}
		code, _, err := text.ReadResponse(0)
		if err != nil {
			t.Fatalf("%v: %s: %v", p, command, err)
		}
		if class = code / 100; class >= 4 {
			break
		}
	}
	return class
}
