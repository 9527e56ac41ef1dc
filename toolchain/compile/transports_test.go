package compile

import (
	"fmt"
	"strings"
	"testing"
)

// TestTransportErrorsAreReportedTogether covers the errors that are found only when transports are built.
func TestTransportErrorsAreReportedTogether(t *testing.T) {
	f := load(t, t.TempDir(), `transports:
  - {name: ok, maildir: {path: '"/m"', user: nobody}}
  - {name: a, maildir: {path: '"/m"', user: nobody-of-that-name}}
  - {name: b, pipe: {command: [/bin/true], user: root}}
  - {name: c, pipe: {command: [/bin/true, x, "${rcpt.user}"], user: nobody}}
  - {name: d, pipe: {command: [/bin/true], user: nobody, environment: {A: "${"}}}
  - {name: g, http: {url: "https://a/${rcpt.user}"}}
  - {name: h, http: {url: "https://a", ca: n1.pem}}
  - {name: e, lmtp: {}}
  - {name: f, lmtp: {socket: /run/lmtp}}
`)
	_, err := Transports(f)
	for line, want := range map[int]string{
		8: `user "nobody-of-that-name" does not exist`, 9: "the command would run as root", 10: "unknown name rcpt.user", 11: "has no closing }",
		12: "unknown name rcpt.user", 13: "contains no PEM certificate",
	} {
		if err == nil || !strings.Contains(err.Error(), fmt.Sprintf("quorumta.yaml:%d:", line)) || !strings.Contains(err.Error(), want) {
			t.Errorf("want an error at line %d containing %s, got\n%v", line, want, err)
		}
	}
	if n := strings.Count(err.Error(), "\n"); n != 5 {
		t.Errorf("got %d errors, want 6:\n%v", n+1, err)
	}
	f.Transports = append(f.Transports[:1:1], f.Transports[7:]...)
	list, err := Transports(f)
	if err != nil || list["ok"].Local == nil || list["f"].Local == nil || list["e"].Local != nil || !list["e"].SMTP.LMTP {
		t.Errorf("Transports() = %+v, %v; want ok and f local, and e over LMTP", list, err)
	}
	if DefaultPort(f, "e") != 24 || DefaultPort(f, "") != 25 {
		t.Error("DefaultPort() is wrong, want 24 for LMTP and 25 for SMTP")
	}
}
