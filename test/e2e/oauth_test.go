package e2e

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/rsa"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"flag"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"quorumta/bench/harness"
	"quorumta/bench/inject"
	"quorumta/delivery/egress/oauthtest"
	"quorumta/smtp/smtptest"
)

var fullOAuth = flag.Bool("oauth-full", false, "TestTokensUnderFaults sends 1,000 messages over ten renewals, and waits for the alarm")

func privatePEM(t *testing.T, key any) string {
	t.Helper()
	der, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		t.Fatal(err)
	}
	return string(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der}))
}

// Follows the OAuth section of docs/providers.md against test servers under the providers' names. Microsoft
// then rejects the relay, and mail fails over to Google.
func TestProvidersRecipe(t *testing.T) {
	t.Parallel()
	requireNamespaces(t)
	w := newWorld(t)
	key, err := rsa.GenerateKey(rand.Reader, 2048)
	if err != nil {
		t.Fatal(err)
	}
	microsoft, google := w.tokenServers["login.microsoftonline.com"], w.tokenServers["oauth2.googleapis.com"]
	microsoft.ClientID, microsoft.Secret, microsoft.Lifetime = "CLIENT", "sesame", time.Hour
	google.ClientID, google.Key, google.Lifetime = "relay@corp.iam.gserviceaccount.com", key.Public(), time.Hour
	account, _ := json.Marshal(map[string]string{"client_email": google.ClientID, "private_key": privatePEM(t, key)}) // strings cannot fail to marshal
	writeSecret(t, filepath.Join(w.dir, "mx1/root/google.json"), string(account))
	writeSecret(t, filepath.Join(w.dir, "mx1/root/microsoft.secret"), "sesame\n")
	endpoints := http.NewServeMux()
	endpoints.Handle("POST login.microsoftonline.com/TENANT/oauth2/v2.0/token", microsoft)
	endpoints.Handle("POST oauth2.googleapis.com/token", google)
	pair, err := tls.LoadX509KeyPair(filepath.Join(w.dir, "outside.pem"), filepath.Join(w.dir, "outside.key"))
	if err == nil {
		err = inject.InNamespace(fmt.Sprintf("/proc/%d/ns/net", w.pid), func() error {
			l, err := net.Listen("tcp", ":443")
			if err == nil {
				server := &http.Server{Handler: endpoints, TLSConfig: &tls.Config{Certificates: []tls.Certificate{pair}}}
				w.runUntilCleanup(func() { _ = server.ServeTLS(l, "", "") }, func() { _ = server.Close() })
			}
			return err
		})
	}
	if err != nil {
		t.Fatal(err)
	}
	page := recipesOf(t, "providers.md")
	w.follow("mx1", recipes(t)[0])
	w.follow("mx1", page[slices.IndexFunc(page, func(r *recipe) bool { return r.title == "OAuth" })])

	microsoft.SetFault(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusUnauthorized) })
	microsoft.Revoke()
	w.follow("mx1", &recipe{steps: []step{
		{command: "quorumta events | grep -c '\"delivered\".*smtp.office365.com'", prints: []string{"1"}},
		{command: "systemctl restart quorumta"}, // closes the authenticated connections
		{command: "echo hello | sendmail ann@else.example"},
		{command: "quorumta events | grep -c '\"delivered\".*smtp.gmail.com'", prints: []string{"1"}},
		{
			command: "quorumta test address ann@else.example | grep -A1 'alternative upstream'",
			prints:  []string{"alternative upstream:", "→ delivered by transport google…"},
		},
	}})
}

// Each node uses its own path on the token server, which identifies the node that makes a request.
const tokenLogin = `transports:
  - name: provider
    smtp:
      auth:
        user: relay@corp.example
        over: clear
        oauth: {url: "%[1]s/%[2]s", ca: %[3]s/ca, client_id: relay, key_file: %[3]s/key, refresh_token_file: %[3]s/refresh}
routers:
  - {name: all, hosts: ["%[4]s"], transport: provider}
`

// tokenTrial is three nodes that authenticate to a next hop with OAuth. The token server's clock is a minute
// behind, and it accepts each refresh token only once.
type tokenTrial struct {
	*harness.Cluster
	t      *testing.T
	server *oauthtest.Server
	hop    *smtptest.NextHop
	// rejected counts logins with an invalid token, and sent counts the messages.
	rejected atomic.Int64
	sent     int
	// broken is set while an injected failure awaits the next request.
	broken atomic.Bool
}

func startTokenTrial(t *testing.T, lifetime time.Duration) *tokenTrial {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	x := &tokenTrial{t: t, server: &oauthtest.Server{ClientID: "relay", Key: key.Public(), Refresh: "refresh-first", Lifetime: lifetime, Skew: -time.Minute}}
	web, dir := httptest.NewTLSServer(x.server), t.TempDir()
	t.Cleanup(web.Close)
	writeSecret(t, filepath.Join(dir, "ca"), string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: web.Certificate().Raw})))
	writeSecret(t, filepath.Join(dir, "key"), privatePEM(t, key))
	writeSecret(t, filepath.Join(dir, "refresh"), x.server.Refresh)
	x.hop = &smtptest.NextHop{RequireAuth: true, InsecureAuth: true, MaxLineLength: 1 << 16}
	x.hop.OnLogin = func(_, _ string) error { return loginReply(false) } // offered, but the node must not choose it
	x.hop.OnToken = func(_, token string) error {
		valid := x.server.Valid(token)
		if !valid {
			x.rejected.Add(1)
		}
		return loginReply(valid)
	}
	address := x.hop.Start(t)
	x.Cluster = startCluster(t, harness.ClusterOptions{Nodes: 3, Edit: func(name string, config []byte) []byte {
		config = routing.ReplaceAllLiteral(config, fmt.Appendf(nil, tokenLogin, web.URL, name, dir, address))
		return quickRetry(name,
			[]byte(strings.Replace(string(config), "transport: provider}\n", "transport: provider}\nsites: [{name: all, messages_per_connection: 3}]\n", 1)))
	}})
	return x
}

// send submits n messages to the running nodes, spread over the given time.
func (x *tokenTrial) send(n int, over time.Duration) {
	x.t.Helper()
	for range n {
		text := fmt.Sprintf("Subject: %d\r\n\r\nx\r\n", x.sent)
		turn := x.sent
		waitFor(x.t, "a node to take a message", func(context.Context) bool {
			turn++
			node := x.Nodes[turn%len(x.Nodes)]
			return node.IsRunning() && testSubmit(node.SMTP, "me@corp.example", "you@else.example", text) == nil
		})
		x.sent++
		time.Sleep(over / time.Duration(n))
	}
}

// breakOnce makes fault handle the token server's next request.
func (x *tokenTrial) breakOnce(fault http.HandlerFunc) {
	x.broken.Store(true)
	x.server.SetFault(func(w http.ResponseWriter, r *http.Request) {
		if x.broken.Swap(false) {
			fault(w, r)
		} else {
			x.server.Grant(w, r)
		}
	})
}

// survivor returns a running node.
func (x *tokenTrial) survivor() *harness.Node {
	return x.Nodes[slices.IndexFunc(x.Nodes, (*harness.Node).IsRunning)]
}

// Mail flows across token renewals while the token server sends invalid responses, is slow and revokes tokens,
// and while a node dies during its request. Every message arrives.
func TestTokensUnderFaults(t *testing.T) {
	t.Parallel()
	rounds, each, lifetime := 5, 10, 4*time.Second
	if *fullOAuth {
		rounds, each, lifetime = 10, 100, 20*time.Second
	}
	x := startTokenTrial(t, lifetime)
	faults := []func(){
		func() {
			x.breakOnce(func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, "<html>maintenance</html>") })
		},
		x.server.Revoke,
		func() {
			x.breakOnce(func(_ http.ResponseWriter, r *http.Request) {
				x.Nodes[slices.IndexFunc(x.Nodes, func(n *harness.Node) bool { return "/"+n.Name == r.URL.Path })].Kill()
			})
		},
		func() {
			x.breakOnce(func(w http.ResponseWriter, r *http.Request) {
				time.Sleep(lifetime / 4)
				x.server.Grant(w, r)
			})
		},
		func() {
			x.breakOnce(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusServiceUnavailable) })
		},
	}
	granted := func() int {
		_, n := x.server.Requests()
		return n
	}
	waitFor(t, "the first token", func(context.Context) bool { return granted() > 0 })
	for round := range rounds {
		if round != len(faults)+2 { // kill only one node
			faults[round%len(faults)]()
		}
		before := granted()
		x.send(each, lifetime/2)
		waitFor(t, "a renewal", func(context.Context) bool { return !x.broken.Load() && granted() > before })
	}
	x.checkAllArrived()
	x.checkFailureIsShown()
}

// checkAllArrived waits for all messages, and fails the test if one bounced or arrived twice without being
// recorded as in doubt.
func (x *tokenTrial) checkAllArrived() {
	x.t.Helper()
	copies := 0
	for i := range x.sent {
		waitFor(x.t, fmt.Sprint("message ", i), func(context.Context) bool { return len(x.hop.WithSubject(fmt.Sprint(i))) > 0 })
		copies += len(x.hop.WithSubject(fmt.Sprint(i)))
	}
	var events []byte
	count := func(kind string) int { return strings.Count(string(events), `"event":"`+kind+`"`) }
	waitFor(x.t, "the events", func(ctx context.Context) bool {
		var err error
		events, err = x.survivor().Command(ctx, "events")
		return err == nil && count("delivered") >= max(x.sent, count("accepted"))
	})
	forms, granted := x.server.Requests()
	x.t.Logf("%d messages, %d accepted, %d copies; %d in doubt, %d deferred, %d failed; %d requests, %d tokens, %d logins rejected",
		x.sent, count("accepted"), copies, count("in_doubt"), count("deferred"), count("failed")+count("expired"), len(forms), granted, x.rejected.Load())
	if count("failed")+count("expired") > 0 || copies > count("accepted")+count("in_doubt") ||
		!slices.ContainsFunc(x.Nodes, func(n *harness.Node) bool { return !n.IsRunning() }) {
		x.t.Error("want no failed mail, no unexplained duplicates and one dead node")
	}
}

// checkFailureIsShown makes the token server reject the client, and verifies that the status, check and
// metrics report it.
func (x *tokenTrial) checkFailureIsShown() {
	x.t.Helper()
	x.server.SetFault(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		w.WriteHeader(http.StatusUnauthorized)
		_, _ = io.WriteString(w, `{"error":"invalid_client"}`)
	})
	node := x.survivor()
	shows := func(text string, args ...string) {
		waitFor(x.t, text, func(context.Context) bool {
			out, errs, status := command(x.t, append(args, "--config", node.Config)...)
			return status == 0 && strings.Contains(out+errs, text)
		})
	}
	const reason = "and renewal is failing: the token server replied 401 invalid_client"
	shows(reason, "cluster", "status")
	shows(reason, "check")
	shows("has no errors, but the node is failing to get 1 OAuth token", "check")
	waitFor(x.t, "the metric", func(context.Context) bool {
		page, err := http.Get("http://" + node.Metrics + "/metrics")
		if err != nil {
			return false
		}
		defer func() { _ = page.Body.Close() }()
		text, _ := io.ReadAll(page.Body)
		return regexp.MustCompile(`(?m)^quorumta_delivery_oauth_failing\{.*token="provider".*\} 1$`).Match(text)
	})
	if *fullOAuth {
		shows("ALARM: The OAuth token of provider is not renewed", "cluster", "status")
	}
	for _, n := range x.Nodes {
		for _, secret := range []string{"access-", "refresh-"} {
			if lines, err := n.CountInLog(secret); lines > 0 || err != nil {
				x.t.Errorf("a token is in the log of %s, or reading it failed: %v", n.Name, err)
			}
		}
	}
}
