package config

import (
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"quorumta/config/strict"
	"quorumta/config/value"
)

// example is a valid configuration that uses most sections.
const example = `node: n1
hostname: relay1.example.com
postmaster: postmaster@corp.example
data: data
cluster:
  listen: 10.0.0.1:7900
  members: {n1: 10.0.0.1:7900, n2: 10.0.0.2:7900, n3: 10.0.0.3:7900}
  tls: {ca: ca.pem, cert: n1.pem, key: n1.key}
  replicas: 5
  log_keep: 2GB
admin: {socket: /run/quorumta/admin.sock, listen: 10.0.0.1:7980, metrics: 127.0.0.1:9125}
nets:  {trusted: [127.0.0.0/8, "::1", 10.20.0.0/16], balancers: [10.0.0.250]}
lists: {ours: [corp.example, example.com]}
tls: {cert: mx.pem, key: mx.key}
listeners:
  - {name: mx, address: ":25", tls: offer, proxy: balancers}
limits: {message: 50MB, recipients: 1000, connections: 2000, per_client: 50, received: 50}
policy:
  rcpt:
    - {name: inside, if: client.ip in nets.trusted, do: accept}
    - {name: spam, if: rcpt.local == "trap", do: reject, reply: 550 5.7.1 no}
    - {name: inbound, if: rcpt.domain in lists.ours, do: accept}
routers:
  - {name: exchange, if: rcpt.domain in lists.ours, hosts: [mail1.corp.example:25, [mail2.corp.example, "[::1]:26"]], tls: verify, trace: true}
  - {name: internet, mx: {}}
retry:
  - {name: default, steps: [F 2h 15m, G 16h 1h 1.5, F 4d 6h]}
dsn: {warn_after: [4h], return: headers, max_body: 50KB}
keep: {history: 7d, free_disk: 5GB}
dns: {servers: [127.0.0.1, "127.0.0.1:5353"], trust_ad: true}
log: {format: json, level: debug}
submit_wait: 20s
drain_grace: 1m30s
in_doubt: hold
transports:
  - {name: dovecot, lmtp: {socket: /run/dovecot/lmtp}}
  - {name: boxes, lmtp: {}}
  - {name: nowhere, discard: {}}
  - {name: archive, pipe: {command: [/usr/local/bin/archive, --for, "${rcpt.address}"], user: archive, timeout: 10m, output: 20KB, temporary: [75], processes: 4, environment: {LIST: all}}}
  - {name: hook, http: {url: "https://hooks.example/mail/${rcpt.local}", headers: {Authorization: Bearer sesame, X-For: "${rcpt.address}"}, timeout: 10s, ca: /etc/ssl/hooks.pem}}
  - {name: files, maildir: {path: '"/srv/mail/" + rcpt.domain + "/" + rcpt.local', user: vmail, quota: 1GB, quota_messages: 100000}}
certificates:
  - {name: partners, cert: mx.pem, key: mx.key}
`

// writeConfig writes a configuration and the certificate files that it names to a temporary directory, and
// returns its path.
func writeConfig(t *testing.T, text string) string {
	t.Helper()
	dir := t.TempDir()
	for _, name := range []string{"ca.pem", "n1.pem", "n1.key", "mx.pem", "mx.key"} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte("x"), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	path := filepath.Join(dir, "quorumta.yaml")
	if err := os.WriteFile(path, []byte(text), 0o644); err != nil {
		t.Fatal(err)
	}
	return path
}

func TestExampleLoads(t *testing.T) {
	path := writeConfig(t, example)
	f, err := Load(path, "")
	if err != nil {
		t.Fatal(err)
	}
	dir := filepath.Dir(path)
	for _, c := range []struct{ name, got, want any }{
		{"data", f.DataDir, filepath.Join(dir, "data")},
		{"socket", f.Admin.Socket, "/run/quorumta/admin.sock"},
		{"key", f.Cluster.TLS.Key, filepath.Join(dir, "n1.key")},
		{"message", f.Limits.MessageSize, value.Size(50_000_000)},
		{"replicas", f.Cluster.Replicas, 5},
		{"log_keep", f.Cluster.LogKeep, value.Size(2_000_000_000)},
		{"max_body", f.DSN.MaxBody, value.Size(50_000)},
		{"history", f.Keep.History, value.Duration(7 * 24 * time.Hour)},
		{"drain_grace", f.DrainGrace, value.Duration(90 * time.Second)},
		{"hosts", f.Routers[0].Hosts, Hosts{{"mail1.corp.example:25"}, {"mail2.corp.example", "[::1]:26"}}},
		{"mx", f.Routers[1].MX != nil, true},
		{"steps", f.Retry[0].Steps, []string{"F 2h 15m", "G 16h 1h 1.5", "F 4d 6h"}},
		{"trust_ad", f.DNS.TrustAD != nil && *f.DNS.TrustAD, true},
		{"reply", f.Policy.RCPT[1].Reply.Code, 550},
	} {
		if diff := cmp.Diff(c.want, c.got); diff != "" {
			t.Errorf("%s differs (-want +got): %s", c.name, diff)
		}
	}
}

// TestPastedWhitespaceIsIgnored checks that no-break spaces and byte-order marks in the middle of a file have
// no effect.
func TestPastedWhitespaceIsIgnored(t *testing.T) {
	path := writeConfig(t, example)
	want, err := Load(path, "")
	if err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(path, []byte(strings.ReplaceAll(strings.Replace(example, "\nnets:", "\n\ufeffnets:", 1), " ", "\u00a0")), 0o600); err != nil {
		t.Fatal(err)
	}
	got, err := Load(path, "")
	if err != nil {
		t.Fatal(err)
	}
	for name, x := range map[string][2]any{
		"routers": {want.Routers, got.Routers}, "nets": {want.Nets, got.Nets}, "retry": {want.Retry, got.Retry},
		"a condition": {want.Policy.RCPT[1].If, strings.ReplaceAll(got.Policy.RCPT[1].If, "\u00a0", " ")},
		"transports":  {want.Transports[:5], got.Transports[:5]},
	} {
		if !reflect.DeepEqual(x[0], x[1]) {
			t.Errorf("%s: %+v, want %+v", name, x[1], x[0])
		}
	}
}

func TestOneFileForAllNodes(t *testing.T) {
	path := writeConfig(t, example)
	f, err := Load(path, "n3")
	if err != nil || f.Node != "n3" {
		t.Errorf("Load(n3) = %v, %v; want node n3", f, err)
	}
	shared := writeConfig(t, strings.Replace(example, "  listen: 10.0.0.1:7900\n", "", 1))
	if f, err := Load(shared, "n3"); err != nil || f.Cluster.Listen != "10.0.0.3:7900" {
		t.Errorf("cluster.listen = %q, %v; want the address of n3 in cluster.members", f.Cluster.Listen, err)
	}
	if _, err := Load(path, "n9"); err == nil || !strings.Contains(err.Error(), "not listed in cluster.members") {
		t.Errorf("Load(n9) = %v, want an error that the node is not a member", err)
	}
}

// TestInvalidValuesAreReported makes one change to the example and expects the matching error.
func TestInvalidValuesAreReported(t *testing.T) {
	for _, c := range []struct{ name, old, new, want string }{
		{"unknown key", "hostname:", "hostnam:", `2:1: unknown key "hostnam"; did you mean hostname?`},
		{"two close keys", "hostname:", "limts: {}\nhostname:", `2:1: unknown key "limts"; did you mean limits or lists?`},
		{"unknown inner key", "max_body: 50KB", "maxbody: 50KB", `28:42: unknown key "maxbody"; did you mean max_body?`},
		{"size", "50MB", "50 megs", `17:19: "50 megs" is not a valid value; expected a size such as`},
		{"duration", "7d", "a week", `29:17: "a week" is not a valid value; expected a duration such as`},
		{"prefix", "10.20.0.0/16", "10.20.0.1/16", `12:39: "10.20.0.1/16" is not a valid value; 10.20.0.1/16 has host bits set`},
		{"misspelt net", "nets.trusted, do", "nets.trustd, do", `20:39: unknown name nets.trustd; did you mean nets.trusted?`},
		{"not a bool", "rcpt.domain in lists.ours, do", "rcpt.domain, do", `22:27: `},
		{"verdict", "do: reject", "do: rejct", `21:50: "rejct" is not a valid value for "do"; did you mean reject?`},
		{"router of neither kind", "mx: {}", "tls: off", `25:5: a router requires exactly one of "hosts", "mx", "upstreams", "accept", "redirect" and "copy"`},
		{"DANE", "mx: {}", "mx: {}, dane: maybe", `"maybe" is not a valid value`},
		{"DANE without TLS", "mx: {}", "mx: {}, tls: off, dane: require", `"dane: require" cannot be combined with "tls: off"; DANE requires TLS`},
		{"MTA-STS without TLS", "mx: {}", "mx: {}, tls: off, mta_sts: on", `"mta_sts: on" cannot be combined with "tls: off"`},
		{"MTA-STS of hosts", "tls: verify", "tls: verify, mta_sts: on", `"mta_sts: on" applies only to routers with "mx"`},
		{"hasty next hop check", "log:", "next_hop_check: {interval: 5s}\nlog:", `at least 1m`},
		{"next hop check without an interval", "log:", "next_hop_check: {interval: 0s, recipients: [a@b.example]}\nlog:", `no effect`},
		{"next hop check except a typo", "log:", "next_hop_check: {interval: 1h, except: [typo]}\nlog:", `unknown router "typo"`},
		{"reports from nobody", "log:", "tls_reports: {contact: me}\nlog:", `tls_reports.from is missing`},
		{"unquoted IPv6", `"[::1]:26"`, `::1:26:`, `invalid YAML`},
		{"host", "mail1.corp.example:25", "mail1.corp.example:smtp", `is not a valid host; the port must be between 1 and 65535`},
		{"listener without address", `address: ":25", `, ``, `listeners[0].address is missing`},
		{"unknown proxy net", "proxy: balancers", "proxy: lb", `unknown network lb`},
		{"unknown certificate", "proxy: balancers", "certificate: lb", `unknown certificate lb`},
		{"certificate without key", "partners, cert: mx.pem, key: mx.key", "partners, cert: mx.pem", `a certificate requires both "cert" and "key"`},
		{"missing certificate", "partners, cert: mx.pem", "partners, cert: old.pem", `cannot read`},
		{"name twice", "name: inbound", "name: inside", `the name inside is used more than once`},
		{"list expected", "steps: [F 2h 15m, G 16h 1h 1.5, F 4d 6h]", "steps: F 2h", `expected a list`},
		{"alias", "do: reject", "do: *reject", `21:50: invalid YAML: *reject is read as a reference to an undefined YAML anchor`},
		{"missing file", "mx.pem", "none.pem", `cannot read`},
		{"twice", "data: data", "data: data\ndata: more", `duplicate key "data"; the same key is already set at`},
		{"recipients", "recipients: 1000", "recipients: 10", `the recipient limit must be at least 100`},
		{"even replicas", "replicas: 5", "replicas: 4", `9:13: cluster.replicas cannot be 4; use 1, 3 or 5 (an even number`},
		{"no replicas", "replicas: 5", "replicas: 0", `9:13: cluster.replicas cannot be 0`},
		{"no log", "log_keep: 2GB", "log_keep: 15MB", `10:13: cluster.log_keep must be at least 16MB`},
		{"not a number", "recipients: 1000", "recipients: many", `"many" is not a valid number`},
		{"text after the end marker", "log:", "...\nlog:", `the file continues after the end of the YAML document`},
		{"second document", "log:", "---\nlog:", `the file contains more than one YAML document`},
		{"broken", "lists: {", "lists: {{", `invalid YAML`},
	} {
		t.Run(c.name, func(t *testing.T) {
			if !strings.Contains(example, c.old) {
				t.Fatalf("the example has no %q", c.old)
			}
			_, err := Load(writeConfig(t, strings.Replace(example, c.old, c.new, 1)), "")
			if err == nil || !strings.Contains(err.Error(), c.want) {
				t.Errorf("Load() = %v, want an error containing %s", err, c.want)
			}
		})
	}
}

func TestAllErrorsAreReportedTogether(t *testing.T) {
	text := strings.NewReplacer("hostname:", "hostnam:", "50MB", "x", "7d", "y").Replace(example)
	_, err := Load(writeConfig(t, text), "")
	errs, ok := err.(strict.ConfigErrors)
	if !ok || len(errs) != 4 {
		t.Fatalf("want 4 faults (unknown key, hostname missing, size, duration): %v", err)
	}
	for i := 1; i < len(errs); i++ {
		if errs[i].Line < errs[i-1].Line {
			t.Errorf("errors are not in file order:\n%v", err)
		}
	}
}

func TestKeysThatOthersMayReadAreRefused(t *testing.T) {
	path := writeConfig(t, example)
	if err := os.Chmod(filepath.Join(filepath.Dir(path), "n1.key"), 0o644); err != nil {
		t.Fatal(err)
	}
	if _, err := Load(path, ""); err == nil || !strings.Contains(err.Error(), "is accessible to other users") {
		t.Errorf("Load() with a world-readable key = %v, want a permissions error", err)
	}
}

func FuzzParse(f *testing.F) {
	f.Add(example)
	f.Add("policy: {rcpt: [{if: &x *x}]}")
	keys := Schema()
	f.Fuzz(func(t *testing.T, text string) {
		d := newDecoder(keys, "f")
		if decode(keys, strict.ReadTree(d, []byte(text)), d) == nil && len(d.Errors) == 0 {
			t.Error("decode returned neither a file nor an error")
		}
	})
}

func TestLoadBalancerInTrustedNetworkWarns(t *testing.T) {
	text := strings.NewReplacer("[10.0.0.250]", "[10.20.0.5]", ", proxy: balancers", "").Replace(example)
	f, err := Load(writeConfig(t, text), "")
	if err != nil {
		t.Fatal(err)
	}
	if w := strict.Lines(f.Warnings()); len(w) != 1 || !strings.Contains(w[0], "nets.trusted overlaps nets.balancers") {
		t.Errorf("Warnings() = %v, want one about overlapping networks", w)
	}
	f, err = Load(writeConfig(t, example), "")
	if err != nil || len(f.Warnings()) > 0 {
		t.Errorf("the example has warnings %v and error %v, want neither", f.Warnings(), err)
	}
}

// TestDANEAndMTASTSDefaults checks that domain policies apply by default wherever TLS is used.
func TestDANEAndMTASTSDefaults(t *testing.T) {
	for _, c := range []struct {
		r    Router
		dane string
		sts  bool
	}{
		{Router{MX: &value.MX{}}, "on", true},
		{Router{MX: &value.MX{}, TLS: "off"}, "off", false},
		{Router{MX: &value.MX{}, DANE: "require", MTASTS: "off"}, "require", false},
		{Router{MX: &value.MX{}, DANE: "off"}, "off", true},
		{Router{Hosts: Hosts{{"a"}}}, "on", false},
	} {
		if c.r.DANEMode() != c.dane || c.r.UsesMTASTS() != c.sts {
			t.Errorf("%+v: UsesDANE, UsesMTASTS = %s, %t; want %s, %t", c.r, c.r.DANEMode(), c.r.UsesMTASTS(), c.dane, c.sts)
		}
	}
}
