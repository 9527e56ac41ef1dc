package returnpath

import (
	"bufio"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"quorumta/internal/testenv"
	"quorumta/mail"
)

func srsAddress(t testing.TB, s string) mail.Address {
	t.Helper()
	a, err := mail.ParseAddress(s)
	if err != nil {
		t.Fatal(err)
	}
	return a
}

func rewriter() *SRSRewriter {
	return &SRSRewriter{Domain: "srs.example", Secrets: [][]byte{[]byte("new"), []byte("old")}, HashLength: 4, MaxAgeDays: 21, Separator: '='}
}

var srsNow = time.Date(2026, 11, 24, 12, 0, 0, 0, time.UTC)

func TestForwardAndReverseRoundTrip(t *testing.T) {
	for _, a := range []string{
		"joe@sender.example", "SRS0=abcd=EF=x.example=y@first.example", "srs1+ab=first.example==abcd=EF=x.example=y@second.example",
		"srs1-nonsense@x.example", "a=b=c@x.example", `"a b"@x.example`, "Mixed.Case@x.example",
	} {
		for _, sha1 := range []bool{false, true} {
			r := rewriter()
			r.SHA1 = sha1
			sender := srsAddress(t, a)
			forwarded, err := r.Forward(sender, srsNow)
			if err != nil || forwarded.Domain != "srs.example" {
				t.Fatalf("Forward(%s) = %v, %v; want an address in srs.example", a, forwarded, err)
			}
			back, err := r.Reverse(forwarded, srsNow.AddDate(0, 0, 21))
			want := sender.String()
			if strings.HasPrefix(a, "srs1+") { // straight to the first forwarder
				want = "SRS0=abcd=EF=x.example=y@first.example"
			}
			if err != nil || back.String() != want {
				t.Errorf("Reverse(%s) = %s, %v; want %s", forwarded, back, err, want)
			}
			// Simulate a host that lowercases the address.
			small := mail.Address{Local: strings.ToLower(forwarded.Local), Domain: forwarded.Domain}
			if back, err := r.Reverse(small, srsNow); err != nil || !strings.EqualFold(back.String(), want) {
				t.Errorf("Reverse(%s) = %s, %v; want %s", small, back, err, want)
			}
		}
	}
}

func TestSrsRotation(t *testing.T) {
	old := rewriter()
	old.Secrets = old.Secrets[1:]
	forwarded, _ := old.Forward(srsAddress(t, "joe@sender.example"), srsNow)
	if back, err := rewriter().Reverse(forwarded, srsNow); err != nil || back.String() != "joe@sender.example" {
		t.Errorf("Reverse() with the old secret = %v, %v; want joe@sender.example", back, err)
	}
	old.Secrets = [][]byte{[]byte("another")}
	if _, err := old.Reverse(forwarded, srsNow); !errors.Is(err, errSRSForged) {
		t.Errorf("Reverse() with another secret: error = %v, want ErrForged", err)
	}
}

func TestReverseRejectsInvalidAddresses(t *testing.T) {
	r := rewriter()
	forwarded, _ := r.Forward(srsAddress(t, "joe@sender.example"), srsNow)
	for _, c := range []struct {
		address string
		at      time.Time
		want    error
	}{
		{forwarded.String(), srsNow.AddDate(0, 0, 22), errSRSExpired},
		{forwarded.String(), srsNow.AddDate(0, 0, -1), errSRSExpired},
		{strings.Replace(forwarded.String(), "joe", "jim", 1), srsNow, errSRSForged},
		{strings.Replace(forwarded.String(), "sender.", "other.", 1), srsNow, errSRSForged},
		{strings.Replace(forwarded.String(), "srs.example", "other.example", 1), srsNow, errNotSRS},
		{"SRS0=@srs.example", srsNow, errNotSRS},
		{"SRS0=x@srs.example", srsNow, errSRSForged},
		{"SRS0=x=y@srs.example", srsNow, errSRSForged},
		{"SRS0==TT=x.example=y@srs.example", srsNow, errSRSForged},
		{"SRS1=x=y@srs.example", srsNow, errSRSForged},
		{"joe@srs.example", srsNow, errNotSRS},
	} {
		if a, err := r.Reverse(srsAddress(t, c.address), c.at); !errors.Is(err, c.want) {
			t.Errorf("%s at %s: %v, %v; want %v", c.address, c.at, a, err, c.want)
		}
	}
	// A truncated hash would be easy to guess.
	if _, err := r.Reverse(mail.Address{Local: strings.Replace(forwarded.Local, "=", "=", 1)[:5] + forwarded.Local[7:], Domain: forwarded.Domain},
		srsNow); !errors.Is(err, errSRSForged) {
		t.Errorf("Reverse() with a two-character hash: error = %v, want ErrForged", err)
	}
}

func TestForwardLeavesNullOwnAndLongAddresses(t *testing.T) {
	r := rewriter()
	for _, a := range []mail.Address{{}, {Local: "x", Domain: "srs.example"}} {
		if got, err := r.Forward(a, srsNow); err != nil || got != a {
			t.Errorf("Forward(%v) = %v, %v; want it unchanged", a, got, err)
		}
	}
	long := mail.Address{Local: strings.Repeat("x", 40), Domain: "a-domain-with-a-long-name.example"}
	if got, err := r.Forward(long, srsNow); !errors.Is(err, errSRSTooLong) || got != long {
		t.Errorf("Forward(long address) = %v, %v; want it unchanged with ErrTooLong", got, err)
	}
}

// postsrsd starts Debian's postsrsd and returns lookup functions for its two tables.
func postsrsd(t *testing.T, secret string) (forward, reverse func(string) string) {
	t.Helper()
	program := testenv.RequireProgram(t, "postsrsd", "postsrsd")
	file := filepath.Join(t.TempDir(), "secret")
	if err := os.WriteFile(file, []byte(secret+"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	ports := [2]string{strconv.Itoa(testenv.ReservePort(t)), strconv.Itoa(testenv.ReservePort(t))}
	cmd := exec.Command(program, "-s", file, "-d", "srs.example", "-4", "-f", ports[0], "-r", ports[1])
	cmd.Stderr = t.Output()
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = cmd.Process.Kill()
		_ = cmd.Wait()
	})
	return tcpTableClient(t, ports[0]), tcpTableClient(t, ports[1])
}

// tcpTableClient returns a lookup function that speaks Postfix's tcp_table(5) protocol.
func tcpTableClient(t *testing.T, port string) func(string) string {
	t.Helper()
	var conn net.Conn
	for late := time.Now().Add(time.Minute); conn == nil; {
		var err error
		if conn, err = net.DialTimeout("tcp4", "127.0.0.1:"+port, time.Second); err != nil {
			if time.Now().After(late) {
				t.Fatal(err)
			}
			time.Sleep(10 * time.Millisecond) // until it listens
		}
	}
	t.Cleanup(func() { _ = conn.Close() })
	in := bufio.NewReader(conn)
	return func(key string) string {
		t.Helper()
		_ = conn.SetDeadline(time.Now().Add(time.Minute))
		if _, err := fmt.Fprintf(conn, "get %s\n", key); err != nil {
			t.Fatal(err)
		}
		response, err := in.ReadString('\n')
		if err != nil {
			t.Fatal(err)
		}
		return strings.TrimSpace(response)
	}
}

// We and postsrsd decode each other's addresses, so either can replace the other with the same secret.
func TestPostsrsd(t *testing.T) {
	forward, reverse := postsrsd(t, "a secret of both")
	r := &SRSRewriter{Domain: "srs.example", Secrets: [][]byte{[]byte("a secret of both")}, SHA1: true, HashLength: 4, MaxAgeDays: 21, Separator: '='}
	for _, a := range []string{
		"joe@sender.example", "Joe.Mixed+tag@Sender.Example", "SRS0=abcd=EF=x.example=y@first.example",
		"SRS1=abcd=first.example==wxyz=EF=x.example=y@second.example", "a=b@x.example",
	} {
		theirs, ok := strings.CutPrefix(forward(a), "200 ")
		if !ok {
			t.Fatalf("%s: postsrsd answers %q", a, theirs)
		}
		ours, err := r.Forward(srsAddress(t, a), time.Now())
		if err != nil || !strings.EqualFold(ours.String(), theirs) {
			t.Errorf("%s: %s, %v; postsrsd makes %s", a, ours, err, theirs)
		}
		want, ok := strings.CutPrefix(reverse(ours.String()), "200 ")
		got, err := r.Reverse(srsAddress(t, theirs), time.Now())
		if !ok || err != nil || !strings.EqualFold(got.String(), want) {
			t.Errorf("%s: Reverse() = %s, %v; postsrsd returns %q", a, got, err, want)
		}
	}
	for _, forged := range []string{"SRS0=aaaa=AA=x.example=y@srs.example", "SRS1=aaaa=x.example==y@srs.example"} {
		response := reverse(forged)
		if _, err := r.Reverse(srsAddress(t, forged), time.Now()); err == nil || strings.HasPrefix(response, "200") {
			t.Errorf("forged %s: Reverse() error = %v, postsrsd returns %s; want both to reject it", forged, err, response)
		}
	}
}
