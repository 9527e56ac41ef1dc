package main

import (
	"bufio"
	"context"
	"encoding/binary"
	"io"
	"log/slog"
	"net"
	"path/filepath"
	"strings"
	"sync"

	"quorumta/dns"
	"quorumta/policy/filter"
	"quorumta/policy/filter/milter"
	"quorumta/policy/filter/scanner"
	"quorumta/security/login"
)

// replyCases returns the test cases for parsers of replies from filters, policy services, authentication
// backends and DNS.
func replyCases() []parserCase {
	read := func(f func(io.Reader) error) func(string) {
		return func(s string) { _ = f(strings.NewReader(s)) }
	}
	return []parserCase{
		{name: "milters' answers", shapes: []string{
			milterPacket('+', "a#@b.example\x00"), milterPacket('-', "a#@b.example\x00"), milterPacket('2', "a#@b.example\x00A=B\x00"),
			milterPacket('h', "X\x00#\x00"), milterPacket('i', "\x00\x00\x00\x00X\x00#\x00"),
			milterPacket('m', "\x00\x00\x00\x01X\x00#\x00"), milterPacket('m', "\x00\x00\x00\x01X\x00\x00"),
			milterPacket('m', "\x00\x00\x00\x01#\x00\x00"), milterPacket('b', "#\r\n"), milterPacket('p', ""), milterPacket('q', "#\x00"),
		}, prefix: milterNegotiation, suffix: milterPacket('c', ""), read: read(runMilterClient)},
		{name: "a milter's reply", shapes: append([]string{"550-5.7.1 #\r\n"}, hostileShapes...), read: func(s string) {
			_ = runMilterClient(strings.NewReader(milterNegotiation +
				milterPacket('y', "550-5.7.1 a\r\n"+strings.ReplaceAll(s, "\x00", "")+"\r\n550 5.7.1 a\x00")))
		}},
		{
			name: "spamd's answers", shapes: append([]string{"#,"}, lineShapes...), prefix: "SPAMD/1.1 0 EX_OK\r\nSpam: True ; 9 / 5\r\n",
			suffix: "\r\n\r\nA,B", read: read(runSpamdClient),
		},
		{name: "spamd's tests", shapes: hostileShapes, prefix: "SPAMD/1.1 0 EX_OK\r\nSpam: True ; 9 / 5\r\n\r\n", read: read(runSpamdClient)},
		{name: "clamd's answers", shapes: hostileShapes, prefix: "stream: ", suffix: " FOUND\x00", read: read(runClamdClient)},
		{
			name: "rspamd's answers", shapes: []string{`"#":{"score":1},`, `"#":{"score":1,"options":["#"]},`, `"":{},`},
			prefix: "HTTP/1.1 200 OK\r\nConnection: close\r\n\r\n" + `{"action":"reject","symbols":{`, suffix: `"a":{}}}`, read: read(runRspamdClient),
		},
		{
			name: "answers of policy services", shapes: append([]string{"#=#\n", "action=#\n"}, hostileShapes...), prefix: "action=",
			suffix: "\n\n", read: read(runPolicyClient),
		},
		{
			name: "Dovecot's answers", shapes: []string{"MECH\t#\n", "\t", "#\t", "#\n", "MECH\tPLAIN\nDONE\n", "OK\t1\t#\n", "FAIL\t1\t#=#\n"},
			prefix: "VERSION\t1\t1\n", suffix: "\nMECH\tPLAIN\nDONE\n", read: read(runDovecotClient),
		},
		{name: "saslauthd's answers", shapes: hostileShapes, prefix: "\xff\xffNO ", read: read(runSaslauthdClient)},
		{
			name: "answers of the DNS", shapes: []string{
				"b MX 1 #.\n", "b MX 1 #.example.\n", "b MX 1 #.example.\n#.example. A 192.0.2.1\n", "b TXT #\n", "b TXT # # #\n",
			}, read: runDNSLookups,
		},
	}
}

// milterNegotiation is the opening packet of a milter that replies only at the end of a message.
const milterNegotiation = "\x00\x00\x00\x0dO" + "\x00\x00\x00\x06" + "\x00\x00\x01\xff" + "\x00\x0f\xf0\x80"

// milterPacket encodes a milter reply packet. Its length field counts each # in data as the three-letter word
// that will replace it.
func milterPacket(response byte, data string) string {
	length := 1 + len(data) + (len(nthWord(0))-1)*strings.Count(data, "#")
	return string(binary.BigEndian.AppendUint32(nil, uint32(length))) + string(response) + data
}

// scriptedServers returns filter options whose connections read the server's replies from script.
func scriptedServers(script io.Reader) filter.ServersOptions {
	return filter.ServersOptions{Addresses: []string{"a:1"}, Log: slog.New(slog.DiscardHandler), Dial: func(context.Context, string, string) (net.Conn, error) {
		return scriptedConn{Reader: script}, nil
	}}
}

// runFilter passes a minimal message through f.
func runFilter(f filter.Filter) error {
	ctx := context.Background()
	scan, err := f.Begin(ctx, &filter.Mail{})
	if err != nil {
		return err
	}
	defer func() { _ = scan.Close() }()
	_, err = io.WriteString(scan, "X: a\r\n\r\n")
	if err != nil {
		return err
	}
	_, err = scan.Finish(ctx)
	return err
}

// runMilterClient runs the milter client against a server that sends the given bytes.
func runMilterClient(script io.Reader) error {
	return runFilter(milter.New(scriptedServers(script), ""))
}

// runSpamdClient runs the spamd client against a server that sends the given bytes.
func runSpamdClient(script io.Reader) error {
	return runFilter(scanner.NewSpamd(scriptedServers(script)))
}

// runClamdClient runs the clamd client against a server that sends the given bytes.
func runClamdClient(script io.Reader) error {
	return runFilter(scanner.NewClamd(scriptedServers(script)))
}

// runRspamdClient runs the rspamd client against a server that sends the given bytes.
func runRspamdClient(script io.Reader) error {
	return runFilter(scanner.NewRspamd(scriptedServers(script)))
}

// runPolicyClient queries a policy service that sends the given bytes.
func runPolicyClient(script io.Reader) error {
	return withScriptedSocket(script, func(path string) error {
		c := filter.NewPolicyClient()
		defer c.Close()
		_, err := c.Query(context.Background(), path, nil)
		return err
	})
}

// runDovecotClient attempts a login against a Dovecot server that sends the given bytes, and rejects the login once
// it is requested. The client reads in the background and would discard an earlier response.
func runDovecotClient(script io.Reader) error {
	serve := func(c net.Conn) {
		_, _ = io.Copy(c, script) // the client may disconnect early
		for lines := bufio.NewScanner(c); lines.Scan(); {
			if strings.HasPrefix(lines.Text(), "AUTH\t") {
				_, _ = io.WriteString(c, "FAIL\t1\n")
				return
			}
		}
	}
	return withSocket(serve, func(path string) error {
		d := login.NewDovecot([]string{path})
		defer func() { _ = d.Close() }()
		_, err := d.Check(context.Background(), login.Attempt{Login: "a", Password: "b"})
		return err
	})
}

// runSaslauthdClient attempts a login against a saslauthd server that sends the given bytes.
func runSaslauthdClient(script io.Reader) error {
	return withScriptedSocket(script, func(path string) error {
		_, err := login.NewSaslauthd(path).Check(context.Background(), login.Attempt{Login: "a", Password: "b"})
		return err
	})
}

// withScriptedSocket calls query with the path of a temporary Unix socket whose server sends script to its
// client.
func withScriptedSocket(script io.Reader, query func(path string) error) error {
	return withSocket(func(c net.Conn) { _, _ = io.Copy(c, script) }, query) // the client may disconnect early
}

// withSocket calls query with the path of a temporary Unix socket. Its server calls serve for each client, and
// then closes its side of the connection.
func withSocket(serve func(net.Conn), query func(path string) error) (err error) {
	withTempDir(func(dir string) {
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
				serve(c)
				_ = c.(*net.UnixConn).CloseWrite()
				_, _ = io.Copy(io.Discard, c)
				_ = c.Close()
			}
		})
		err = query(path)
		_ = l.Close()
		all.Wait()
	})
	return err
}

// runDNSLookups looks up the MX, address and TXT records of b.example in a zone with the given records.
func runDNSLookups(records string) {
	withZone(records, func(resolver dns.ClientResolver) {
		ctx := context.Background()
		_, _ = resolver.LookupMX(ctx, "b.example")
		_, _ = resolver.LookupAddrs(ctx, "b.example", false)
		_, _ = resolver.LookupTXT(ctx, "b.example")
	})
}
