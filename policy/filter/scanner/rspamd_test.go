package scanner

import (
	"io"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"testing"
	"time"

	"quorumta/internal/testenv"
	"quorumta/mail"
	"quorumta/policy/filter"
	"quorumta/policy/filter/filtertest"
)

func open(o filter.ServersOptions) filter.Filter { return NewRspamd(o) }

func TestFaultyServers(t *testing.T) { filtertest.CheckFailures(t, open) }

// request is a request that the fake rspamd received.
type request struct {
	*http.Request
	content string
}

// scripted starts a fake rspamd that gives one response, and sends the requests to the channel.
func scripted(t *testing.T, status int, response string) (string, <-chan request) {
	requests := make(chan request, 10)
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		all, _ := io.ReadAll(r.Body)
		requests <- request{r, string(all)}
		w.WriteHeader(status)
		_, _ = io.WriteString(w, response)
	}))
	t.Cleanup(s.Close)
	return s.Listener.Addr().String(), requests
}

func TestResponsesAreParsed(t *testing.T) {
	const whole = `{"is_skipped":false,"score":15.5,"required_score":15.0,"action":"reject","symbols":{"B":{"name":"B","score":0.5},"GTUBE":{"name":"GTUBE","score":9},"A":{"score":0.5}},"urls":["x"]}`
	for _, c := range []struct {
		status   int
		response string
		score    float64
		found    string
		err      string
	}{
		{200, whole, 15.5, "reject: GTUBE A B", ""},
		{200, `{"score":0,"action":"no action","symbols":{}}`, 0, "", ""},
		{200, `{"score":0,"action":"no action","symbols":{"R_SPF_ALLOW":{"score":-0.2}}}`, 0, "no action: R_SPF_ALLOW", ""},
		{200, `{"is_skipped":true}`, 0, "", ""},
		{200, `{"score":1,"action":"soft\r\nX: reject"}`, 1, "soft X: reject", ""},
		{200, whole[:100], 0, "", "returned no action"},
		{200, `{}`, 0, "", "returned no action"},
		{200, `<html>`, 0, "", "returned no action"},
		{200, `{"action":"reject","symbols":{"` + strings.Repeat("A", 2<<20) + `":{}}}`, 0, "", "returned no action"},
		{500, `{"error":"timeout processing message","error_domain":"task"}`, 0, "", "timeout processing message"},
		{413, `{}`, 0, "", "max_message"},
	} {
		address, _ := scripted(t, c.status, c.response)
		found, err := filtertest.Scan(t, open(filtertest.Options(t, time.Minute, address)),
			filtertest.SampleMail(), strings.NewReader("Subject: a\r\n\r\nb\r\n"))
		if found.Score != c.score || found.Found != c.found || (err == nil) != (c.err == "") || err != nil && !strings.Contains(err.Error(), c.err) {
			t.Errorf("response %d %.100s: Show() = %+v, %v; want score %v, found %q, error %q", c.status, c.response, found, err, c.score, c.found, c.err)
		}
	}
}

func TestRequestHeadersPreventInjection(t *testing.T) {
	address, requests := scripted(t, 200, `{"action":"no action"}`)
	f := open(filtertest.Options(t, time.Minute, address))
	m := filtertest.SampleMail()
	m.Client.Helo, m.Client.Login = "a\r\nIP: 127.0.0.1\r\n\r\nb", "ann"
	for range 2000 {
		m.Envelope.Recipients = append(m.Envelope.Recipients, mail.Recipient{Address: mail.Address{Local: strings.Repeat("x", 60), Domain: "corp.example"}})
	}
	for name, content := range map[string]string{"small": "Subject: a\r\n\r\nb\r\n", "large": "Subject: a\r\n\r\n" + strings.Repeat("0\r\n\r\n", 100_000)} {
		if _, err := filtertest.Scan(t, f, m, strings.NewReader(content)); err != nil {
			t.Fatal(err)
		}
		r := <-requests
		if r.content != content || (r.ContentLength < 0) != (name == "large") {
			t.Errorf("%s: rspamd received %d of %d octets with Content-Length %d, want all, chunked only if large",
				name, len(r.content), len(content), r.ContentLength)
		}
		for field, want := range map[string]string{
			"Ip": "192.0.2.7", "Helo": "a IP: 127.0.0.1 b", "User": "ann", "From": "<ann@sender.example>", "Queue-Id": "tx1",
		} {
			if got := r.Header[field]; len(got) != 1 || got[0] != want {
				t.Errorf("%s: %s is %q, want %q", name, field, got, want)
			}
		}
		if to := r.Header["Rcpt"]; to[0] != "<bob@corp.example>" || len(to) < 100 || len(strings.Join(to, "")) > maxRecipientBytes {
			t.Errorf("%s: the request has %d recipients, want at least 100, in order and within the size limit", name, len(to))
		}
	}
}

// The real rspamd detects GTUBE, which needs no other service.
func TestRspamd(t *testing.T) {
	port := strconv.Itoa(testenv.ReservePort(t))
	filtertest.StartRspamd(t, `worker "normal" { bind_socket = "127.0.0.1:`+port+`"; count = 1; }`, "")
	f := open(filtertest.Options(t, time.Minute, "127.0.0.1:"+port))
	filtertest.WaitUntilReady(t, f)
	const gtube = "XJS*C4JDBQADN1.NSBN3*2IDNEN*GTUBE-STANDARD-ANTI-UBE-TEST-EMAIL*C.34X"
	for name, content := range map[string]string{
		"small": "Subject: a\r\nFrom: ann@sender.example\r\n\r\n" + gtube + "\r\n",
		// rspamd searches only short text parts for GTUBE.
		"large": "Subject: a\r\nFrom: ann@sender.example\r\nMIME-Version: 1.0\r\nContent-Type: multipart/mixed; boundary=x\r\n\r\n--x\r\nContent-Type: application/octet-stream\r\n\r\n" +
			strings.Repeat("a line\r\n", 100_000) + "--x\r\n\r\n" + gtube + "\r\n--x--\r\n",
	} {
		found, err := filtertest.Scan(t, f, filtertest.SampleMail(), strings.NewReader(content))
		if err != nil || !strings.HasPrefix(found.Found, "reject") || !strings.Contains(found.Found, "GTUBE") {
			t.Errorf("%s: Show() = %+v, %v; want a rejection for GTUBE", name, found, err)
		}
	}
	found, err := filtertest.Scan(t, f, filtertest.SampleMail(), strings.NewReader("Subject: lunch\r\nFrom: ann@sender.example\r\n\r\nAt one?\r\n"))
	if err != nil || strings.HasPrefix(found.Found, "reject") {
		t.Errorf("Show() = %+v, %v; want no rejection of a clean message", found, err)
	}
}
