package postfix

import (
	"context"
	"net"
	"net/textproto"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"

	"quorumta/migrate"
)

// The transport through which a capturing instance delivers, and its socket below the queue directory. lmtp(8) is
// the same program as smtp(8), so it changes mail in the same way.
const (
	captureTransport = "probe-form"
	captureSocket    = "private/probe-sink"
	captureService   = captureTransport + " unix - - n - 2 lmtp -o lmtp_generic_maps=$smtp_generic_maps -o lmtp_header_checks=$smtp_header_checks -o lmtp_tls_security_level=none -o lmtp_sasl_auth_enable=no\n"
)

// isPlainSMTP reports whether the named transport is an SMTP service that changes mail as main.cf says.
func (c instanceConfig) isPlainSMTP(transport string) bool {
	return slices.ContainsFunc(c.Services, func(s instanceService) bool {
		return s.Name == transport && s.Command == "smtp" && !slices.ContainsFunc(s.Options, func(option string) bool {
			return strings.HasPrefix(option, "smtp_generic_maps ") || strings.HasPrefix(option, "smtp_header_checks ")
		})
	})
}

// captureOutbound fills in each Form that is not nil, or sets it to nil if the message does not arrive.
func captureOutbound(ctx context.Context, c instanceConfig, probes []migrate.Probe, answers []migrate.ProbeResult) error {
	c.capturing = true
	x, err := startInstance(c)
	if err != nil {
		return err
	}
	sink := &captureSink{messages: map[int]*migrate.OutboundMessage{}}
	defer sink.sessions.Wait() // they end with the instance
	defer x.stop()
	listener, err := new(net.ListenConfig).Listen(ctx, "unix", x.queuePath(captureSocket))
	if err != nil {
		return err
	}
	defer listener.Close()
	if err := os.Chmod(x.queuePath(captureSocket), 0o666); err != nil { // its directory restricts access
		return err
	}
	sink.sessions.Go(func() { sink.serve(listener) })
	for i, p := range probes {
		if answers[i].Outbound != nil {
			if _, _, err := x.offer(ctx, p, i); err != nil {
				return err
			}
		}
	}
	ctx, cancel := context.WithTimeout(ctx, queueTimeout)
	defer cancel()
	err = x.await(ctx, x.isIdle)
	sink.mu.Lock()
	defer sink.mu.Unlock()
	for i := range answers {
		answers[i].Outbound = sink.messages[i]
	}
	return err
}

// captureSink is an LMTP server that records the form of each probe's message.
type captureSink struct {
	sessions sync.WaitGroup
	mu       sync.Mutex
	// messages holds the messages by probe number.
	messages map[int]*migrate.OutboundMessage
}

// serve accepts connections until the listener is closed.
func (s *captureSink) serve(listener net.Listener) {
	for {
		conn, err := listener.Accept()
		if err != nil {
			return
		}
		s.sessions.Go(func() { s.receive(textproto.NewConn(conn)) })
	}
}

// receive runs one session. A failed write shows as a failed read.
func (s *captureSink) receive(conn *textproto.Conn) {
	defer conn.Close()
	form := &migrate.OutboundMessage{}
	for reply := "220 probe"; conn.PrintfLine("%s", reply) == nil; {
		line, err := conn.ReadLine()
		_, address, _ := strings.Cut(line, "<")
		address, _, _ = strings.Cut(address, ">")
		reply = "250 OK"
		switch {
		case err != nil || line == "QUIT":
			return
		case strings.HasPrefix(line, "LHLO"):
			reply = "250-probe\r\n250-PIPELINING\r\n250 SMTPUTF8"
		case strings.HasPrefix(line, "MAIL"):
			form = &migrate.OutboundMessage{Sender: address, Complete: true}
		case strings.HasPrefix(line, "RCPT"):
			form.Recipients = append(form.Recipients, address)
		case line == "DATA":
			_ = conn.PrintfLine("354 Go ahead")
			text, _ := conn.ReadDotBytes()
			s.record(form, string(text))
			reply += strings.Repeat("\r\n250 OK", max(len(form.Recipients)-1, 0))
		}
	}
}

// record stores the form of a message. Its recipients may arrive in several transactions.
func (s *captureSink) record(form *migrate.OutboundMessage, text string) {
	header, body, _ := strings.Cut(text, "\n\n")
	number, err := strconv.Atoi(strings.TrimSpace(body))
	if err != nil {
		return
	}
	form.Header = migrate.UnfoldHeaderFields(header)
	s.mu.Lock()
	defer s.mu.Unlock()
	if earlier := s.messages[number]; earlier != nil {
		earlier.Recipients = append(earlier.Recipients, form.Recipients...)
	} else {
		s.messages[number] = form
	}
}
