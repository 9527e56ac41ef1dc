package e2e

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"net"
	"net/smtp"
	"net/textproto"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"quorumta/bench/harness"
	"quorumta/internal/testenv"
	"quorumta/smtp/smtptest"
)

var (
	exampleSeed    = flag.Uint64("seed", 1, "first seed of TestExamplesAgreeWithCluster")
	exampleConfigs = flag.Uint64("examples.configurations", 8, "number of configurations that TestExamplesAgreeWithCluster generates")
)

// mailSections matches the sections of a generated configuration file that the tests of examples replace.
var mailSections = regexp.MustCompile(`(?m)^(routers|transports|policy|applications|rewrites|examples):.*\n(([ #].*)?\n)*`)

// setMailSections replaces those sections in the node's file.
func setMailSections(t *testing.T, n *harness.Node, sections string) {
	t.Helper()
	text, err := os.ReadFile(n.Config)
	if err != nil {
		t.Fatal(err)
	}
	writeSecret(t, n.Config, mailSections.ReplaceAllString(string(text), "")+sections)
}

// applicationGenerator makes random configurations with applications, and mail for them.
type applicationGenerator struct{ routingGenerator }

func (g applicationGenerator) client() string {
	return g.pick("127.0.1.1", "127.0.1.2", "127.0.2.1", "127.0.2.2", "127.0.3.1", "127.0.4.1")
}

// application returns a test of the message's application.
func (g applicationGenerator) application() string {
	return `message.application == "` + g.pick("wide", "narrow", "staging", "named") + `"`
}

// settings returns entries, rules, rewrites and routers. Each router reports its name, TLS level and application in headers.
func (g applicationGenerator) settings() string {
	var b strings.Builder
	sandbox := func() string {
		return g.pick("sandbox: {}", "sandbox: {to: "+g.address()+"}", "sandbox: {to: qa@c.example, except: ["+g.domain()+"]}")
	}
	fmt.Fprintf(&b, "applications:\n  - {name: wide, clients: [127.0.1.0/24], %s}\n", g.pick("router: own", "senders: [a.example, b.example]", sandbox()))
	fmt.Fprintf(&b, "  - {name: narrow, clients: [127.0.1.2], router: own, %s}\n", g.pick("max_size: 1MB", "senders: ["+g.domain()+", "+g.address()+"]"))
	fmt.Fprintf(&b, "  - {name: staging, clients: [127.0.2.0/24], %s}\n", sandbox())
	b.WriteString("policy:\n  rcpt:\n")
	for i := range 2 {
		action := g.pick("do: reject", "do: defer", "do: discard", "do: accept")
		fmt.Fprintf(&b, "    - {name: p%d, if: '%s && %s', %s}\n", i, g.condition("rcpt", "sender"), g.pick(g.application(), g.condition("sender")), action)
	}
	b.WriteString("    - {name: named, if: 'client.ip in nets.loopback && string(client.ip) == \"127.0.3.1\"', application: named, do: accept}\n")
	fmt.Fprintf(&b, "  content:\n    - {name: content, if: '%s && %s', %s}\n",
		g.application(), g.condition("sender"), g.pick("do: reject", "copy: "+g.address(), "redirect: "+g.address()))
	b.WriteString("transports: [{name: other, smtp: {}}]\nrewrites:\n")
	for i := range 3 {
		in := g.pick("[envelope_from]", "[envelope_to]", "[envelope]", "[smtp]", "[envelope_from, envelope_to], transports: [other]")
		condition := g.condition("address") + g.pick("", " && "+g.application())
		fmt.Fprintf(&b, "  - {name: w%d, if: '%s', to: '%s', in: %s}\n", i, condition, g.pick(`"@`+g.domain()+`"`, `"`+g.address()+`"`), in)
	}
	fmt.Fprintf(&b, "routers:\n  - {name: archive, if: '%s && rcpt.local != \"archive\"', copy: '\"archive@c.example\"'}\n", g.application())
	fmt.Fprintf(&b, "  - {name: aliases, if: 'rcpt.local == \"team\"', redirect: {data: '\"%s, bob@%s\"'}}\n", g.address(), g.domain())
	fmt.Fprintf(&b, "  - {name: void, if: 'rcpt.address == %q', redirect: {data: '\"%s\"'}}\n", g.address(), g.pick(":blackhole:", ":fail: gone"))
	for _, router := range []string{"first, if: '" + g.condition("rcpt", "sender") + "'", "second, if: '" + g.application() + "'", "rest", "own"} {
		name, _, _ := strings.Cut(router, ",")
		level := g.pick("off", "try", "require")
		fmt.Fprintf(&b, "  - {name: %s, hosts: [%q], tls: %s, transport: %s, headers_add: ['\"X-Route: %s %s \" + message.application']}\n",
			router, g.pick(g.hops...), level, g.pick("smtp", "other"), name, level)
	}
	return b.String()
}

// observedExample is a message with what the cluster has done with it, in the form of an example.
type observedExample struct {
	Name   string         `json:"name"`
	Client string         `json:"client"`
	Sender string         `json:"sender"`
	Rcpt   []string       `json:"rcpt"`
	Expect map[string]any `json:"expect"`
}

// send submits the message, and expects the reply code if all recipients get the same one.
func (e *observedExample) send(t *testing.T, address string) {
	t.Helper()
	dialer := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.ParseIP(e.Client)}}
	conn, err := dialer.DialContext(t.Context(), "tcp", address)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	c, err := smtp.NewClient(conn, "relay.example")
	if err != nil {
		t.Fatal(err)
	}
	codes := map[int]bool{}
	succeeded := func(err error) bool {
		if reply, ok := errors.AsType[*textproto.Error](err); ok {
			codes[reply.Code] = true
		} else if err != nil {
			t.Fatal(err)
		}
		return err == nil
	}
	accepted := false
	if succeeded(c.Mail(e.Sender)) {
		for _, to := range e.Rcpt {
			accepted = succeeded(c.Rcpt(to)) || accepted
		}
	}
	if accepted {
		w, err := c.Data()
		if err != nil {
			t.Fatal(err)
		}
		fmt.Fprintf(w, "From: <%s>\r\nSubject: %s\r\n\r\nx\r\n", e.Sender, e.Name)
		if succeeded(w.Close()) {
			codes[250] = true
		}
	}
	if len(codes) == 1 {
		e.Expect["reply"] = slices.Collect(maps.Keys(codes))[0]
	}
}

// routeHeader captures the router, its TLS level and the application.
var routeHeader = regexp.MustCompile(`X-Route: (\S+) (\S+) (\S+)`)

// expectDeliveries expects what has arrived at the next hops.
func (e *observedExample) expectDeliveries(t *testing.T, servers []*smtptest.NextHop) {
	t.Helper()
	seen := map[string][]string{}
	for _, server := range servers {
		for _, m := range server.WithSubject(e.Name) {
			route := routeHeader.FindStringSubmatch(m.Content)
			if route == nil || m.TLS != (route[2] != "off") {
				t.Fatalf("%s arrived with the route %q and TLS = %v", e.Name, route, m.TLS)
			}
			seen["recipients"] = append(seen["recipients"], m.To...)
			for key, value := range map[string]string{
				"sender": m.From, "host": m.Local.String(), "router": route[1], "tls": route[2], "application": route[3],
			} {
				seen[key] = append(seen[key], value)
			}
		}
	}
	e.Expect["recipients"] = []string{}
	for key, values := range seen {
		values = slices.Compact(slices.Sorted(slices.Values(values)))
		if key == "recipients" || key == "host" || key == "router" {
			e.Expect[key] = values
		} else if len(values) == 1 {
			e.Expect[key] = values[0]
		}
	}
}

// falsified returns one example for each expectation of e, in which only that one is wrong.
func (e *observedExample) falsified() (all []observedExample) {
	for _, key := range slices.Sorted(maps.Keys(e.Expect)) {
		x := *e
		x.Name += " " + key
		x.Expect = maps.Clone(e.Expect)
		switch value := e.Expect[key].(type) {
		case int:
			x.Expect[key] = value + 1
		case []string:
			x.Expect[key] = append(slices.Clone(value[min(len(value), 1):]), "other@x.example")
		default:
			x.Expect[key] = "other@x.example"
			if key == "tls" {
				x.Expect[key] = "verify"
			}
		}
		all = append(all, x)
	}
	return all
}

// checkWithExamples returns the output of the check command for the node's file with these sections and examples.
func checkWithExamples(t *testing.T, n *harness.Node, sections string, examples []observedExample) string {
	t.Helper()
	list, err := json.Marshal(examples)
	if err != nil {
		t.Fatal(err)
	}
	setMailSections(t, n, sections+"examples: "+string(list)+"\n")
	out, errs, _ := command(t, "check", "--force", "--config", n.Config) // a random rule may be a defect
	return out + errs
}

// awaitEmptyQueue waits until all mail is complete.
func awaitEmptyQueue(t *testing.T, n *harness.Node) {
	t.Helper()
	waitFor(t, "an empty queue", func(ctx context.Context) bool {
		var queue struct{ Messages []struct{} }
		return n.Query(ctx, &queue, "queue", "list") == nil && len(queue.Messages) == 0
	})
}

// In random configurations, what three nodes do with a message passes as an example, and anything else fails.
func TestExamplesAgreeWithCluster(t *testing.T) {
	t.Parallel()
	withTLS := testenv.SelfSignedCert(t, "hop.example").Config()
	servers := []*smtptest.NextHop{{TLS: withTLS}, {TLS: withTLS}}
	hops := []string{servers[0].Start(t), servers[1].Start(t)}
	c := startCluster(t, harness.ClusterOptions{Nodes: 3, Smarthost: hops[0]})
	n := c.Nodes[0]
	var previous []observedExample
	var rejected, delivered, contradicted int
	for seed := *exampleSeed; seed < *exampleSeed+*exampleConfigs; seed++ {
		g := applicationGenerator{routingGenerator{rand.New(rand.NewPCG(seed, 0)), hops}}
		settings := g.settings()
		setMailSections(t, n, settings)
		must(t, "apply", "--force", "--config", n.Config)
		examples := make([]observedExample, 30)
		for i := range examples {
			to := slices.Compact([]string{g.address(), g.address()}[:1+g.IntN(2)])
			examples[i] = observedExample{Name: fmt.Sprint("mail ", seed, "-", i), Client: g.client(), Sender: g.address(), Rcpt: to, Expect: map[string]any{}}
			examples[i].send(t, c.Nodes[i%len(c.Nodes)].SMTP)
		}
		awaitEmptyQueue(t, n)
		var wrong []observedExample
		for i := range examples {
			e := &examples[i]
			e.expectDeliveries(t, servers)
			wrong = append(wrong, e.falsified()...)
			if e.Expect["router"] != nil {
				delivered++
			} else if e.Expect["reply"] != 250 {
				rejected++
			}
		}
		if out := checkWithExamples(t, n, settings, examples); !strings.Contains(out, fmt.Sprint(len(examples), " examples passed")) {
			t.Fatalf("-seed %d: the examples contradict the cluster:\n%s\n%s\n%+v", seed, out, settings, examples)
		}
		if out := checkWithExamples(t, n, settings, wrong); !strings.Contains(out, fmt.Sprintf("0 passed, %d failed", len(wrong))) {
			t.Fatalf("-seed %d: not all of the %d wrong examples fail:\n%s", seed, len(wrong), out)
		}
		if previous != nil && strings.Contains(checkWithExamples(t, n, settings, previous), "fails") {
			contradicted++
		}
		previous = examples
	}
	if count := int(*exampleConfigs); rejected < count || delivered < 5*count || contradicted < count/2 {
		t.Errorf("too few cases: %d rejected, %d delivered, %d configurations that contradict the previous one", rejected, delivered, contradicted)
	}
}

// Every way to change the configuration refuses to break an example, but a start and a rollback do not.
func TestChangeThatBreaksAnExampleIsRefused(t *testing.T) {
	t.Parallel()
	for _, nodes := range []int{1, 3} {
		t.Run(fmt.Sprint(nodes, " nodes"), func(t *testing.T) {
			t.Parallel()
			hop := new(smtptest.NextHop)
			address := hop.Start(t)
			c := startCluster(t, harness.ClusterOptions{Nodes: nodes, Smarthost: address})
			n := c.Nodes[0]
			aliases := filepath.Join(filepath.Dir(n.Config), "teams")
			good := `policy: {rcpt: [{name: own, if: client.ip in nets.loopback, do: accept}]}
routers:
  - {name: teams, if: rcpt.domain == "corp.example", redirect: {files: [teams]}}
  - {name: direct, if: rcpt.domain == "mx.example", mx: {}}
  - {name: smarthost, hosts: ["` + address + `"]}
examples:
  - {name: team, client: 127.0.0.1, rcpt: team@corp.example, expect: {recipients: [ann@x.example], router: smarthost}}
`
			writeSecret(t, aliases, "team: ann@x.example\n")
			setMailSections(t, n, good+"  - {name: dns, client: 127.0.0.1, rcpt: a@mx.example, expect: {host: mx.example}}\n")
			mustFail(t, 1, `example "dns" is unknown`, "check", "--config", n.Config)
			must(t, "apply", "--config", n.Config)

			const failure = `example "team" fails`
			changes := []string{"check", "apply"}
			if nodes == 1 { // the nodes of a cluster do not load edited files
				changes = append(changes, "reload")
			}
			setMailSections(t, n, strings.Replace(good, "{name: smarthost", "{name: renamed", 1))
			for _, change := range changes {
				mustFail(t, 1, failure, change, "--config", n.Config)
			}
			setMailSections(t, n, good)
			must(t, "apply", "--config", n.Config)

			writeSecret(t, aliases, "team: intruder@x.example\n")
			for _, change := range changes {
				mustFail(t, 1, failure, change, "--config", n.Config)
			}
			awaitTeam := func(want string) {
				t.Helper()
				if err := testSubmit(n.SMTP, "a@x.example", "team@corp.example", "Subject: x\r\n\r\nx\r\n"); err != nil {
					t.Fatal(err)
				}
				awaitEmptyQueue(t, n)
				if got := hop.TakeMessages(); len(got) != 1 || got[0].To[0] != want {
					t.Fatalf("the next hop has received %v, want one message for %s", got, want)
				}
			}
			awaitTeam("ann@x.example")
			must(t, "apply", "--force", "--config", n.Config)
			awaitTeam("intruder@x.example")
			if nodes > 1 {
				writeSecret(t, aliases, "team: ann@x.example\n")
				must(t, "apply", "--config", n.Config)
				must(t, "cluster", "config", "rollback", "--config", n.Config)
				awaitTeam("intruder@x.example")
			}

			setMailSections(t, n, good+"  - {name: wrong, client: 192.0.2.1, rcpt: a@x.example, expect: {reply: 250}}\n")
			if err := errors.Join(n.Stop(t.Context()), n.Start(), n.WaitReady(t.Context())); err != nil {
				t.Fatal(err)
			}
		})
	}
}

// "test delivery --client" takes the route of the client's application, and stops where policy refuses the mail.
func TestDeliveryTestGoesThroughPolicy(t *testing.T) {
	t.Parallel()
	provider, sink := new(smtptest.NextHop), new(smtptest.NextHop)
	providerAddress := provider.Start(t)
	n := startCluster(t, harness.ClusterOptions{Nodes: 1, Smarthost: providerAddress}).Nodes[0]
	setMailSections(t, n, `applications: [{name: staging, clients: [10.30.0.0/16], router: sink, sandbox: {to: qa@corp.example}}]
policy: {rcpt: [{name: own, if: client.ip in nets.loopback, do: accept}]}
routers: [{name: provider, hosts: ["`+providerAddress+`"]}, {name: sink, hosts: ["`+sink.Start(t)+`"]}]
filters: [{name: scan, clamd: "127.0.0.1:9", if: sender.local == "scanned"}]
`)
	must(t, "apply", "--force", "--config", n.Config)
	for sender, isAssumed := range map[string]bool{"scanned@corp.example": true, "other@corp.example": false} {
		out, _, _ := command(t, "test", "delivery", "b@customer.example", "--client", "10.30.0.7", "--sender", sender, "--config", n.Config)
		if strings.Contains(out, "Policy on n1: the filter scan was not asked") != isAssumed {
			t.Errorf("mail from %s: want a note about the filter: %t, got:\n%s", sender, isAssumed, out)
		}
	}
	must(t, "test", "delivery", "b@customer.example", "--client", "10.30.0.7", "--send", "--config", n.Config)
	if got := sink.Messages(); len(got) != 1 || !slices.Equal(got[0].To, []string{"qa@corp.example"}) {
		t.Errorf("the sink has received %v, want one message for the sandbox", got)
	}
	out, _, status := command(t, "test", "delivery", "b@customer.example", "--client", "192.0.2.1", "--send", "--config", n.Config)
	if status != 1 || !strings.Contains(out, "policy refuses the mail: 550") || len(provider.Messages()) > 0 {
		t.Errorf("an untrusted client's test has the status %d and sends %d messages, want 1 and none:\n%s", status, len(provider.Messages()), out)
	}
}
