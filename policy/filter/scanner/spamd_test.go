package scanner

import (
	"io"
	"net"
	"strconv"
	"strings"
	"testing"
	"time"

	"quorumta/internal/testenv"
	"quorumta/policy/filter"
	"quorumta/policy/filter/filtertest"
)

func openSpamd(o filter.ServersOptions) filter.Filter { return NewSpamd(o) }

func TestSpamdFaultyServers(t *testing.T) { filtertest.CheckFailures(t, openSpamd) }

// spamdScripted starts a fake spamd that gives one response, and sends the requests to the channel.
func spamdScripted(t *testing.T, response string) (string, <-chan string) {
	requests := make(chan string, 10)
	return filtertest.Listen(t, func(c net.Conn) {
		all, _ := io.ReadAll(c)
		requests <- string(all)
		_, _ = io.WriteString(c, response)
	}), requests
}

func TestSpamdResponsesAreParsed(t *testing.T) {
	for response, want := range map[string]struct {
		score      float64
		found, err string
	}{
		"SPAMD/1.1 0 EX_OK\r\nContent-length: 9\r\nSpam: True ; 15.5 / 5.0\r\n\r\nONE,TWO\r\n": {15.5, "ONE TWO", ""},
		"SPAMD/1.1 0 EX_OK\r\nSpam: False ; -1.2 / 5.0\r\n\r\n\r\n":                            {-1.2, "", ""},
		"SPAMD/1.1 0 EX_OK\r\nSpam: False ; nan / 5.0\r\n\r\n\r\n":                             {0, "", "invalid response"},
		"SPAMD/1.1 0 EX_OK\r\n\r\n":                                                            {0, "", "invalid response"},
		"SPAMD/1.0 75 Timeout: (300 second timeout)\r\n":                                       {0, "", "spamd returned 75 Timeout"},
		"":        {0, "", "invalid response"},
		"SPAMD/1": {0, "", "invalid response"},
	} {
		address, _ := spamdScripted(t, response)
		found, err := filtertest.Scan(t, openSpamd(filtertest.Options(t, time.Minute, address)),
			filtertest.SampleMail(), strings.NewReader("Subject: a\r\n\r\nb\r\n"))
		if found.Score != want.score || found.Found != want.found || (err == nil) != (want.err == "") ||
			err != nil && !strings.Contains(err.Error(), want.err) {
			t.Errorf("response %q: Show() = %+v, %v; want %+v", response, found, err, want)
		}
	}
}

func TestTraceFieldsPreventInjection(t *testing.T) {
	address, requests := spamdScripted(t, "SPAMD/1.1 0 EX_OK\r\nSpam: False ; 0 / 5.0\r\n\r\n\r\n")
	f := openSpamd(filtertest.Options(t, time.Minute, address))
	m := filtertest.SampleMail()
	m.Client.Helo = "a)\r\nX-Spam-Relay: (b\r\n\r\n"
	m.Envelope.From.Local = "a\r\nUser: root"
	const content = "Subject: a\r\n\r\nb\r\n"
	if _, err := filtertest.Scan(t, f, m, strings.NewReader(content)); err != nil {
		t.Fatal(err)
	}
	head, message, _ := strings.Cut(<-requests, "\r\n\r\n")
	if lines := strings.Split(head, "\r\n"); len(lines) != 2 || lines[0] != "SYMBOLS SPAMC/1.5" || !strings.HasPrefix(lines[1], "Content-length: ") {
		t.Errorf("request header = %q, want SYMBOLS and Content-length only", head)
	}
	trace, ok := strings.CutSuffix(message, content)
	if lines := strings.Split(trace, "\r\n"); !ok || len(lines) != 5 ||
		!strings.HasPrefix(lines[0], "Return-Path: <") || !strings.Contains(lines[1], "[192.0.2.7]") {
		t.Errorf("message = %q, want Return-Path and Received on four lines before the content", message)
	}
}

// The real SpamAssassin detects GTUBE and reads our Received field.
func TestSpamAssassin(t *testing.T) {
	program, port := testenv.RequireProgram(t, "spamd", "spamd"), strconv.Itoa(testenv.ReservePort(t))
	testenv.RequireRoot(t, "spamd changes to another user")
	filtertest.StartProgram(t, program, "--local", "--nouser-config", "--username=nobody", "--max-children=1", "--listen=127.0.0.1:"+port)
	f := openSpamd(filtertest.Options(t, time.Minute, "127.0.0.1:"+port))
	filtertest.WaitUntilReady(t, f)
	const gtube = "XJS*C4JDBQADN1.NSBN3*2IDNEN*GTUBE-STANDARD-ANTI-UBE-TEST-EMAIL*C.34X"
	for name, content := range map[string]string{
		"small": "Subject: a\r\nFrom: ann@sender.example\r\n\r\n" + gtube + "\r\n",
		"large": "Subject: a\r\nFrom: ann@sender.example\r\n\r\n" + gtube + "\r\n" + strings.Repeat("a line of text\r\n", 6_000),
	} {
		found, err := filtertest.Scan(t, f, filtertest.SampleMail(), strings.NewReader(content))
		if err != nil || found.Score < 900 || !strings.Contains(found.Found, "GTUBE") || strings.Contains(found.Found, "NO_RECEIVED") {
			t.Errorf("%s: Show() = %+v, %v; want a score of at least 900 for GTUBE, without NO_RECEIVED", name, found, err)
		}
	}
	found, err := filtertest.Scan(t, f, filtertest.SampleMail(),
		strings.NewReader("Subject: lunch\r\nFrom: ann@sender.example\r\nDate: Mon, 23 Nov 2026 12:00:00 +0000\r\nMessage-ID: <a@sender.example>\r\n\r\nAt one?\r\n"))
	if err != nil || found.Score > 5 {
		t.Errorf("Show() = %+v, %v; want a score of at most 5 for a clean message", found, err)
	}
}
