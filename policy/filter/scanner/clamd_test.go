package scanner

import (
	"bufio"
	"encoding/binary"
	"errors"
	"io"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"quorumta/internal/testenv"
	"quorumta/policy/filter"
	"quorumta/policy/filter/filtertest"
)

func openClamd(o filter.ServersOptions) filter.Filter { return NewClamd(o) }

func TestClamdFaultyServers(t *testing.T) { filtertest.CheckFailures(t, openClamd) }

// clamdScripted starts a fake clamd that gives one response to every stream, and sends the streams to the channel.
func clamdScripted(t *testing.T, response string, limit int) (string, <-chan string) {
	streams := make(chan string, 10)
	return filtertest.Listen(t, func(c net.Conn) {
		in := bufio.NewReader(c)
		if command, _ := in.ReadString(0); command != "zINSTREAM\x00" {
			t.Errorf("command = %q, want zINSTREAM", command)
			return
		}
		var stream strings.Builder
		for {
			var n uint32
			if binary.Read(in, binary.BigEndian, &n) != nil {
				return
			}
			if _, err := io.CopyN(&stream, in, int64(n)); err != nil {
				return
			}
			if n == 0 || limit > 0 && stream.Len() > limit {
				break
			}
		}
		streams <- stream.String()
		_, _ = io.WriteString(c, response+"\x00")
	}), streams
}

func TestClamdResponsesAreParsed(t *testing.T) {
	content := "Subject: a\r\n\r\n" + strings.Repeat("zPING\x00\r\n", 30_000)
	for response, want := range map[string]struct{ found, err string }{
		"stream: OK":                                           {"", ""},
		"stream: Eicar-Test-Signature FOUND":                   {"Eicar-Test-Signature", ""},
		"stream: a\r\nb\x1b[2J FOUND":                          {`a b\u001b[2J`, ""},
		"stream: Can't allocate memory ERROR":                  {"", "invalid response: stream: Can't allocate"},
		"INSTREAM size limit exceeded. ERROR":                  {"", `raise the limit, or set "size"`},
		"stream: Heuristics.Limits.Exceeded.MaxScanSize FOUND": {"", `raise the limit, or set "size"`},
		"UNKNOWN COMMAND":                                      {"", "invalid response"},
		"stream: " + strings.Repeat("a", 100_000):              {"", "invalid response"},
	} {
		address, streams := clamdScripted(t, response, 0)
		found, err := filtertest.Scan(t, openClamd(filtertest.Options(t, time.Minute, address)), filtertest.SampleMail(), strings.NewReader(content))
		if found.Found != want.found || (err == nil) != (want.err == "") || err != nil && !strings.Contains(err.Error(), want.err) {
			t.Errorf("response %.50q: Show() = %+v, %v; want %+v", response, found, err, want)
		}
		if got := <-streams; got != content {
			t.Errorf("%.50q: clamd has seen %d octets, want %d", response, len(got), len(content))
		}
	}
}

// clamd closes the connection in the middle of an oversized stream.
func TestSizeLimitIsNotRetried(t *testing.T) {
	address, streams := clamdScripted(t, "INSTREAM size limit exceeded. ERROR", 100_000)
	_, err := filtertest.Scan(t, openClamd(filtertest.Options(t, time.Minute, address)),
		filtertest.SampleMail(), strings.NewReader(strings.Repeat("a", 300_000)))
	if !errors.Is(err, filter.ErrCannotScan) || len(streams) != 1 {
		t.Errorf("got %d streams and error %v, want 1 and ErrRefused", len(streams), err)
	}
}

// The real ClamAV finds a custom signature, also in an attachment.
func TestClamAV(t *testing.T) {
	program := testenv.RequireProgram(t, "clamav-daemon", "clamd")
	dir := t.TempDir()
	socket := filepath.Join(dir, "clamd.ctl")
	config := "Foreground yes\nLocalSocket " + socket + "\nDatabaseDirectory " + dir + "\nLogFile " + filepath.Join(dir, "log") + "\nUser root\n"
	for name, text := range map[string]string{
		"own.ndb":    "Own.Test:0:*:" + "71756f72756d74612d74657374" + "\n", // "quorumta-test"
		"clamd.conf": config,
	} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	filtertest.StartProgram(t, program, "-c", filepath.Join(dir, "clamd.conf"))
	f := openClamd(filtertest.Options(t, time.Minute, socket))
	filtertest.WaitUntilReady(t, f)
	base64 := "Subject: a\r\nMIME-Version: 1.0\r\nContent-Type: application/octet-stream\r\nContent-Transfer-Encoding: base64\r\n\r\nLi4ucXVvcnVtdGEtdGVzdC4uLg==\r\n"
	for content, want := range map[string]string{
		"Subject: a\r\n\r\nnothing\r\n":       "",
		"Subject: a\r\n\r\nquorumta-test\r\n": "Own.Test.UNOFFICIAL",
		base64:                                "Own.Test.UNOFFICIAL",
		"Subject: a\r\n\r\n" + strings.Repeat("a line\r\n", 500_000) + "quorumta-test\r\n": "Own.Test.UNOFFICIAL",
	} {
		found, err := filtertest.Scan(t, f, filtertest.SampleMail(), strings.NewReader(content))
		if err != nil || found.Found != want {
			t.Errorf("%.60q: found %q, %v; want %q", content, found.Found, err, want)
		}
	}
}
