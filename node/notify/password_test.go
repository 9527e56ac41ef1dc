package notify

import (
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"testing"
	"time"

	"quorumta/config"
	"quorumta/delivery/site"
	"quorumta/delivery/transport/smtpclient"
)

// A password that was edited for another host must not reach the host of the running settings.
func TestPasswordIsReadWithTheSettings(t *testing.T) {
	web, ca := newHTTPSServer(t, nil)
	_, address := startHop(t, "verify", web.TLS)
	password := privateFile(t, "sesame")
	text := fmt.Sprintf(`
node: n1
hostname: n1.corp.example
cluster: {members: {n1: "127.0.0.1:7000"}, tls: {ca: file, cert: file, key: file}}
postmaster: ops@corp.example
routers: [{name: internet, mx: {}}]
listeners: [{name: mx, address: "127.0.0.1:2525"}]
alerts: {channels: [{name: ops, mail: {to: [ops@corp.example], host: %q, ca: %q, user: relay, password_file: file}}]}
`, address, ca)
	f, err := config.LoadText([]byte(text), filepath.Join(filepath.Dir(password), "quorumta.yaml"), config.Options{})
	if err != nil {
		t.Fatal(err)
	}
	sender := DirectSender{Sites: site.Options{SMTP: smtpclient.Options{Hostname: f.Hostname}}}
	s := NewSettings(f, Environment{Submit: sender.Submit, MemberAt: func(netip.AddrPort) (string, bool) { return "", false }})
	if err := os.WriteFile(password, []byte("edited"), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := s.destinations[0].send(t.Context(), newNotification(s.origin, []alertChange{{}}, 1, time.Now())); err != nil {
		t.Errorf("the notification has failed after an edit of the password file: %v", err)
	}
}
