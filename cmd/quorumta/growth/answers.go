package main

import (
	"context"
	"encoding/binary"
	"io"
	"log/slog"
	"net"
	"path/filepath"
	"strings"
	"sync"

	"quorumta/internal/dns"
	"quorumta/internal/policy/filter"
	"quorumta/internal/policy/filter/clamd"
	"quorumta/internal/policy/filter/milter"
	"quorumta/internal/policy/filter/rspamd"
	"quorumta/internal/policy/filter/spamd"
	"quorumta/internal/policy/policyservice"
	"quorumta/internal/security/login"
)

// replyReaders are the readers of what the programs answer that a relay asks.
func replyReaders() []reader {
	read := func(f func(io.Reader) error) func(string) {
		return func(s string) { _ = f(strings.NewReader(s)) }
	}
	return []reader{
		{name: "milters' answers", shapes: []string{
			packet('+', "a#@b.example\x00"), packet('-', "a#@b.example\x00"), packet('2', "a#@b.example\x00A=B\x00"), packet('h', "X\x00#\x00"), packet('i', "\x00\x00\x00\x00X\x00#\x00"),
			packet('m', "\x00\x00\x00\x01X\x00#\x00"), packet('m', "\x00\x00\x00\x01X\x00\x00"), packet('m', "\x00\x00\x00\x01#\x00\x00"), packet('b', "#\r\n"), packet('p', ""), packet('q', "#\x00"),
		}, before: offer, behind: packet('c', ""), read: read(fromMilter)},
		{name: "a milter's reply", shapes: append([]string{"550-5.7.1 #\r\n"}, nasty...), read: func(s string) {
			_ = fromMilter(strings.NewReader(offer + packet('y', "550-5.7.1 a\r\n"+strings.ReplaceAll(s, "\x00", "")+"\r\n550 5.7.1 a\x00")))
		}},
		{name: "spamd's answers", shapes: append([]string{"#,"}, lines...), before: "SPAMD/1.1 0 EX_OK\r\nSpam: True ; 9 / 5\r\n", behind: "\r\n\r\nA,B", read: read(fromSpamd)},
		{name: "spamd's tests", shapes: nasty, before: "SPAMD/1.1 0 EX_OK\r\nSpam: True ; 9 / 5\r\n\r\n", read: read(fromSpamd)},
		{name: "clamd's answers", shapes: nasty, before: "stream: ", behind: " FOUND\x00", read: read(fromClamd)},
		{name: "rspamd's answers", shapes: []string{`"#":{"score":1},`, `"#":{"score":1,"options":["#"]},`, `"":{},`}, before: "HTTP/1.1 200 OK\r\nConnection: close\r\n\r\n" + `{"action":"reject","symbols":{`, behind: `"a":{}}}`, read: read(fromRspamd)},
		{name: "answers of policy services", shapes: append([]string{"#=#\n", "action=#\n"}, nasty...), before: "action=", behind: "\n\n", read: read(fromPolicyService)},
		{name: "Dovecot's answers", shapes: []string{"MECH\t#\n", "\t", "#\t", "#\n", "MECH\tPLAIN\nDONE\n", "OK\t1\t#\n", "FAIL\t1\t#=#\n"}, before: "VERSION\t1\t1\n", behind: "\nMECH\tPLAIN\nDONE\nFAIL\t1\n", read: read(fromDovecot)},
		{name: "saslauthd's answers", shapes: nasty, before: "\xff\xffNO ", read: read(fromSaslauthd)},
		{name: "answers of the DNS", shapes: []string{"b MX 1 #.\n", "b MX 1 #.example.\n", "b MX 1 #.example.\n#.example. A 192.0.2.1\n", "b TXT #\n", "b TXT # # #\n"}, read: fromDNS},
	}
}

// offer is how a milter begins that wants no answers of its own before the end of a message.
const offer = "\x00\x00\x00\x0dO" + "\x00\x00\x00\x06" + "\x00\x00\x01\xff" + "\x00\x0f\xf0\x80"

// packet is one of a milter. A # in it counts for the three letters of a word.
func packet(answer byte, data string) string {
	length := 1 + len(data) + (len(word(0))-1)*strings.Count(data, "#")
	return string(binary.BigEndian.AppendUint32(nil, uint32(length))) + string(answer) + data
}

// servers are those of a filter, of which each says the same.
func servers(said io.Reader) filter.ServersOptions {
	return filter.ServersOptions{Addresses: []string{"a:1"}, Log: slog.New(slog.DiscardHandler), Dial: func(context.Context, string, string) (net.Conn, error) {
		return scripted{Reader: said}, nil
	}}
}

// shown is how a message goes by a filter.
func shown(f filter.Filter) error {
	ctx := context.Background()
	look, err := f.Begin(ctx, &filter.Mail{})
	if err != nil {
		return err
	}
	defer func() { _ = look.Close() }()
	if _, err = io.WriteString(look, "X: a\r\n\r\n"); err != nil {
		return err
	}
	_, err = look.Finish(ctx)
	return err
}

func fromMilter(said io.Reader) error { return shown(milter.New(servers(said), "")) }
func fromSpamd(said io.Reader) error  { return shown(spamd.New(servers(said))) }
func fromClamd(said io.Reader) error  { return shown(clamd.New(servers(said))) }
func fromRspamd(said io.Reader) error { return shown(rspamd.New(servers(said))) }

func fromPolicyService(said io.Reader) error {
	return atSocket(said, func(path string) error {
		c := policyservice.New()
		defer c.Close()
		_, err := c.Query(context.Background(), path, nil)
		return err
	})
}

func fromDovecot(said io.Reader) error {
	return atSocket(said, func(path string) error {
		d := login.NewDovecot([]string{path})
		defer func() { _ = d.Close() }()
		_, err := d.Check(context.Background(), login.Attempt{Login: "a", Password: "b"})
		return err
	})
}

func fromSaslauthd(said io.Reader) error {
	return atSocket(said, func(path string) error {
		_, err := login.NewSaslauthd(path).Check(context.Background(), login.Attempt{Login: "a", Password: "b"})
		return err
	})
}

// atSocket has a server say something to whoever asks it.
func atSocket(said io.Reader, ask func(path string) error) (err error) {
	inFolder(func(dir string) {
		path := filepath.Join(dir, "socket")
		l, e := net.Listen("unix", path)
		if e != nil {
			panic(e)
		}
		var all sync.WaitGroup
		all.Go(func() {
			for {
				c, err := l.Accept()
				if err != nil {
					return
				}
				_, _ = io.Copy(c, said) // who has heard enough hangs up
				_ = c.(*net.UnixConn).CloseWrite()
				_, _ = io.Copy(io.Discard, c)
				_ = c.Close()
			}
		})
		err = ask(path)
		_ = l.Close()
		all.Wait()
	})
	return err
}

// fromDNS asks for all that a name has.
func fromDNS(records string) {
	inZone(records, func(ask dns.Clients) {
		ctx := context.Background()
		_, _ = ask.Exchangers(ctx, "b.example")
		_, _ = ask.Addresses(ctx, "b.example", false)
		_, _ = ask.Texts(ctx, "b.example")
	})
}
