package admin

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/smtp"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/miekg/dns"

	"quorumta/admin/api"
	"quorumta/bench/harness"
	"quorumta/internal/testenv"
)

// plantedConfiguration has @SECRET in every kind of setting that can hold one. Mail to NAME@x.example uses the router
// NAME, and fails at @BROKEN, so that the errors reach the history and the state of destinations.
const plantedConfiguration = `
listeners: [{name: mx, address: "@SMTP", tls: offer}]
dns: {servers: ["@DNS"]}
keep: {content: 1h, free_disk: 1MB, subjects: 'rcpt.local == "nobody"'}
logins: [{name: users, password: '"{PLAIN}@SECRET"'}]
lookups:
  - {name: table, file: table}
  - {name: postgres, sql: {driver: postgres, dsn: "postgres://relay:@SECRET@@BROKEN/mail", query: "select $1"}}
  - {name: mysql, sql: {driver: mysql, dsn_file: dsn, query: "select ?"}}
  - {name: ldap, ldap: {servers: ["ldaps://@BROKEN"], bind_dn: cn=relay, password_file: password, base: dc=x, filter: "(mail=%s)", attributes: [mail]}}
alerts:
  channels:
    - {name: inline, webhook: {url: "https://relay:@SECRET@@BROKEN/@SECRET?key=@SECRET", token_file: password}}
    - {name: file, webhook: {url_file: url, format: slack}}
    - {name: host, mail: {to: [ops@x.example], host: "@BROKEN", user: relay, password_file: password}}
    - {name: routed, mail: {to: [inline@x.example, http@x.example, postgres@x.example]}}
    - {name: command, command: [/bin/ls, "/@SECRET"]}
  heartbeat: {url: "http://@BROKEN/@SECRET"}
rates: [{name: hourly, per: client.ip, messages: 1000/1h}]
policy:
  rcpt:
    - {name: shop, application: shop}
    - {name: lookup, if: 'rcpt.local == "deferred" && sender in lookups.postgres', do: reject}
    - {name: loopback, if: client.ip in nets.loopback, do: accept}
  content:
    - {name: programs, if: 'parts.exists(p, p.name.endsWith(".exe"))', do: reject}
transports:
  - {name: inline, smtp: {auth: {user: relay, password: "@SECRET"}}}
  - {name: variable, smtp: {auth: {user: relay, password: "${env.RELAY_PASSWORD}"}}}
  - {name: table, smtp: {auth: {user: relay, password: '${lookups.table.get("key")}'}}}
  - {name: file, smtp: {auth: {user: relay, password_file: password}}}
  - {name: token, smtp: {auth: {user: relay, token_file: password}}}
  - {name: oauth, smtp: {auth: {user: relay, oauth: {url: "https://@BROKEN/token", client_id: relay, client_secret_file: password}}}}
  - {name: socks, smtp: {socks: [{address: "@BROKEN", user: relay, password_file: password}]}}
  - {name: http, http: {url: "https://@BROKEN/@SECRET?key=@SECRET", headers: {Authorization: "Bearer @SECRET"}}}
  - {name: pipe, pipe: {command: [/bin/false], user: nobody, environment: {TOKEN: "@SECRET"}}}
applications: [{name: shop}]
routers:
  - {name: inline, if: rcpt.local == "inline", hosts: ["@BROKEN"], transport: inline}
  - {name: variable, if: rcpt.local == "variable", hosts: ["@BROKEN"], transport: variable}
  - {name: table, if: rcpt.local == "table", hosts: ["@BROKEN"], transport: table}
  - {name: file, if: rcpt.local == "file", hosts: ["@BROKEN"], transport: file}
  - {name: token, if: rcpt.local == "token", hosts: ["@BROKEN"], transport: token}
  - {name: oauth, if: rcpt.local == "oauth", hosts: ["@BROKEN"], transport: oauth}
  - {name: socks, if: rcpt.local == "socks", hosts: ["@BROKEN"], transport: socks}
  - {name: http, if: rcpt.local == "http", accept: http}
  - {name: postgres, if: rcpt.local == "postgres" && sender in lookups.postgres, hosts: ["@BROKEN"]}
  - {name: mysql, if: rcpt.local == "mysql" && sender in lookups.mysql, hosts: ["@BROKEN"]}
  - {name: ldap, if: rcpt.local == "ldap" && sender in lookups.ldap, hosts: ["@BROKEN"]}
  - {name: rest, hosts: ["@BROKEN"]}
`

// plantedFiles are the files that plantedConfiguration names.
var plantedFiles = map[string]string{
	"url": "http://@BROKEN/@SECRET\n", "password": "@SECRET\n", "table": "key @SECRET\n", "dsn": "relay:@SECRET@tcp(@BROKEN)/mail\n",
}

// secretLab starts new clusters, one after the other, whose configurations differ only in their secrets.
type secretLab struct{ binary, dir, smtp, dns, broken string }

// newSecretLab starts a DNS server that knows no names, and a server that closes every connection.
func newSecretLab(t *testing.T) *secretLab {
	t.Helper()
	l := &secretLab{binary: testenv.Binary(t), dir: filepath.Join(t.TempDir(), "c"), smtp: testenv.ReserveAddress(t).String()}
	packets, listener, err := testenv.ListenUDPAndTCP("127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = packets.Close()
		_ = listener.Close()
	})
	l.dns = packets.LocalAddr().String()
	l.broken = listener.Addr().String()
	go func() {
		_ = dns.ActivateAndServe(nil, packets, dns.HandlerFunc(func(w dns.ResponseWriter, q *dns.Msg) {
			_ = w.WriteMsg(new(dns.Msg).SetRcode(q, dns.RcodeNameError))
		}))
	}()
	go func() {
		for {
			conn, err := listener.Accept()
			if err != nil {
				return
			}
			_ = conn.Close()
		}
	}()
	return l
}

// plantedNode is a running node with plantedConfiguration.
type plantedNode struct {
	*harness.Node
	lab    *secretLab
	secret string
	admin  *api.Client
}

// start runs a new node until t ends. more is added to its configuration.
func (l *secretLab) start(t *testing.T, secret, more string) *plantedNode {
	t.Helper()
	plant := strings.NewReplacer("@SECRET", secret, "@BROKEN", l.broken, "@DNS", l.dns, "@SMTP", l.smtp).Replace
	replaced := regexp.MustCompile(`(?m)^(listeners|keep|policy|routers):.*\n( .*\n)*`)
	c, err := harness.NewCluster(t.Context(), harness.ClusterOptions{
		Binary: l.binary, Dir: l.dir, Nodes: 1, Env: []string{"RELAY_PASSWORD=" + secret},
		Edit: func(_ string, config []byte) []byte {
			return append(replaced.ReplaceAll(config, nil), plant(plantedConfiguration)+more...)
		},
	})
	if err != nil {
		t.Fatal(err)
	}
	dir := filepath.Dir(c.Nodes[0].Config)
	n := &plantedNode{Node: c.Nodes[0], lab: l, secret: secret, admin: api.DialSocket(filepath.Join(dir, "admin.sock"))}
	t.Cleanup(func() {
		n.admin.Close()
		c.Close()
		if log, err := os.ReadFile(n.LogFile); err == nil && t.Failed() {
			t.Logf("%s", log[max(0, len(log)-2000):])
		}
		_ = os.RemoveAll(l.dir)
	})
	for name, text := range plantedFiles {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(plant(text)), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	if err := os.Chmod(n.Config, 0o600); err != nil {
		t.Fatal(err)
	}
	if err := c.Start(t.Context()); err != nil {
		t.Fatal(err)
	}
	return n
}

// send submits a message that has the secret in its subject, its body and the name of an attachment.
func (n *plantedNode) send(to, extension string) error {
	conn, err := net.Dial("tcp", n.lab.smtp)
	if err != nil {
		return err
	}
	defer conn.Close()
	c, err := smtp.NewClient(conn, "relay")
	if err != nil {
		return err
	}
	if err := c.Mail("shop@x.example"); err != nil {
		return err
	}
	if err := c.Rcpt(to + "@x.example"); err != nil {
		return err
	}
	w, err := c.Data()
	if err != nil {
		return err
	}
	const text = "Subject: %[1]s\nContent-Type: multipart/mixed; boundary=b\n\n--b\nContent-Type: text/plain; name=%[1]s.%[2]s\n\n%[1]s\n--b--\n"
	fmt.Fprintf(w, text, n.secret, extension) // Close reports a failure
	return w.Close()
}

// useSecrets pushes the configuration, and makes the node reject mail and fail to deliver it through every router.
// It returns a queued and a completed message.
func (n *plantedNode) useSecrets(t *testing.T) (queued, completed string) {
	t.Helper()
	push := exec.CommandContext(t.Context(), n.lab.binary, "cluster", "config", "push", n.Config, "--config", n.Config)
	push.Env = append(os.Environ(), "RELAY_PASSWORD="+n.secret)
	if out, err := push.CombinedOutput(); err != nil {
		t.Fatalf("push: %v: %s", err, out)
	}
	for _, router := range regexp.MustCompile(`if: rcpt.local == "(\w+)"`).FindAllStringSubmatch(plantedConfiguration, -1) {
		if err := n.send(router[1], "txt"); err != nil {
			t.Fatalf("mail to %s: %v", router[1], err)
		}
	}
	if n.send("deferred", "txt") == nil || n.send("inline", "exe") == nil {
		t.Fatal("the node accepted mail that its policy rejects")
	}
	wait(t, func() bool {
		totals, err := n.admin.Call(t.Context(), api.ProcQueueCount, api.CountRequest{})
		return err == nil && totals.Deferred == totals.Total
	})
	list, err := n.admin.Call(t.Context(), api.ProcQueueList, api.ListRequest{})
	if err != nil || len(list.Messages) < 2 {
		t.Fatalf("List() = %+v, %v", list, err)
	}
	last := list.Messages[1]
	if _, err := n.admin.Change(t.Context(), api.ProcQueueEdit, api.EditRequest{ID: last.ID, Drop: []string{last.Recipients[0].Address}}); err != nil {
		t.Fatal(err)
	}
	return string(list.Messages[0].ID), string(last.ID)
}

// remoteUser sends a request to the admin port, and returns the HTTP status and the response.
type remoteUser func(p *procedure, request map[string]any) (int, string)

// user returns a user with a new token.
func (n *plantedNode) user(t *testing.T, role string, applications ...string) remoteUser {
	t.Helper()
	access, err := n.admin.Call(t.Context(), api.ProcAccessGrant, api.AccessRequest{Name: "some-" + role, Role: role, Applications: applications})
	if err != nil {
		t.Fatal(err)
	}
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM([]byte(access.CA))
	client := &http.Client{Transport: &http.Transport{TLSClientConfig: &tls.Config{RootCAs: roots}}}
	t.Cleanup(client.CloseIdleConnections)
	post := func(p *procedure, kind string, body []byte) (int, string, error) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		r, err := http.NewRequestWithContext(ctx, http.MethodPost, "https://"+n.Admin+p.path(), bytes.NewReader(body))
		if err != nil {
			return 0, "", err
		}
		r.Header = http.Header{"Content-Type": {kind}, "Authorization": {"Bearer " + access.Token}}
		response, err := client.Do(r)
		if err != nil {
			return 0, "", err
		}
		defer response.Body.Close()
		text, err := io.ReadAll(response.Body)
		return response.StatusCode, string(text), err
	}
	wait(t, func() bool {
		status, _, _ := post(procedureAt(string(api.ProcQueueCount)), "application/json", []byte("{}"))
		return status == http.StatusOK
	})
	return func(p *procedure, request map[string]any) (int, string) {
		body, _ := json.Marshal(request) // it has only strings, numbers and booleans
		status, text, err := post(p, "application/json", body)
		if status == http.StatusUnsupportedMediaType { // a stream
			status, text, err = post(p, "application/connect+json", append(binary.BigEndian.AppendUint32([]byte{0}, uint32(len(body))), body...))
		}
		if err != nil {
			t.Fatalf("%s %s: %v", p.name, body, err)
		}
		return status, text
	}
}
