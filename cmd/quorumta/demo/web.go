package demo

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"html/template"
	"io"
	"net"
	"net/http"
	"net/http/httputil"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"quorumta/bench/harness"
	"quorumta/sendapi/keys"
)

// The offsets of a node's web UI port and HTTP API port from its SMTP port.
const (
	webPortOffset = 500
	apiPortOffset = 600
)

// runWebDemo runs a cluster with simulated mail traffic and serves its web UI until ctx is canceled or o.For has
// passed. It opens a browser if there is a display.
func runWebDemo(ctx context.Context, o options, out io.Writer) error {
	dir, cleanup, err := prepareDirectory(o, out)
	if err != nil {
		return err
	}
	defer cleanup()
	t, err := startWebDemo(ctx, o.Binary, dir, o.Nodes)
	if err != nil {
		return err
	}
	defer t.Close()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return fmt.Errorf("cannot open a port for the web UI: %w", err)
	}
	at := "http://" + l.Addr().String() + "/"
	fmt.Fprintf(out, "\nThe cluster is running. Open the web UI at %s\nUse the buttons at the top to kill and restart nodes. Press Ctrl-C to stop.\n", at)
	if os.Getenv("DISPLAY")+os.Getenv("WAYLAND_DISPLAY") != "" {
		if opener, err := exec.LookPath("xdg-open"); err == nil {
			_ = exec.CommandContext(ctx, opener, at).Start() // the address is printed anyway
		}
	}
	if o.Duration > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, o.Duration)
		defer cancel()
	}
	h := &http.Server{Handler: t.Handler(), ReadHeaderTimeout: 10 * time.Second}
	defer context.AfterFunc(ctx, func() { _ = h.Close() })()
	if err := h.Serve(l); !errors.Is(err, http.ErrServerClosed) {
		return err
	}
	return nil
}

// webDemo is a running demo cluster with its simulated senders and next hops.
type webDemo struct {
	*harness.Trial
	cancel      context.CancelFunc
	wg          sync.WaitGroup
	originCheck *http.CrossOriginProtection
}

// startWebDemo starts a webDemo in dir, with the web UI and HTTP API enabled on every node. The caller must close it.
func startWebDemo(ctx context.Context, binary, dir string, nodes int) (*webDemo, error) {
	hops, err := newNextHops()
	if err != nil {
		return nil, err
	}
	shop := &shopApp{WebhookAddress: hops.UnreachableAddress()}
	known := filepath.Join(dir, "applications")
	var line string
	shop.Key, line, err = keys.Generate("shop", "demo")
	if err != nil {
		return nil, err
	}
	if err := errors.Join(os.MkdirAll(dir, 0o700), os.WriteFile(known, []byte(line+"\n"), 0o600)); err != nil {
		return nil, fmt.Errorf("cannot write the API key file: %w", err)
	}
	runCtx, cancel := context.WithCancel(context.WithoutCancel(ctx))
	s := &webDemo{cancel: cancel, originCheck: http.NewCrossOriginProtection()}
	s.wg.Go(func() { hops.Run(runCtx) })
	startCtx, cancelStart := context.WithTimeout(ctx, 2*time.Minute)
	defer cancelStart()
	s.Trial, err = harness.StartTrial(startCtx, harness.TrialOptions{
		Binary: binary, Dir: dir, Nodes: nodes,
		Edit: func(_ string, config []byte) []byte {
			smtp := smtpAddress(config)
			shop.APIAddresses = append(shop.APIAddresses, offsetPort(smtp, apiPortOffset))
			return fmt.Appendf(hops.EditConfig(config), "view: {listen: %q, tls: off}\napi: {listen: %q, tls: off, keys: %q, suppress: 24h, webhooks: {allow: loopback}}\n",
				webAddress(smtp), offsetPort(smtp, apiPortOffset), known)
		},
	})
	if err != nil {
		cancel()
		s.wg.Wait()
		return nil, fmt.Errorf("cannot start the demo cluster: %w", err)
	}
	s.wg.Go(func() { sendSampleMessages(runCtx, s.Cluster.SMTPAddresses(), 400*time.Millisecond) })
	s.wg.Go(func() { shop.SendOrderConfirmations(runCtx, 3*time.Second) })
	return s, nil
}

// Close stops the nodes and the simulated traffic, and waits for both.
func (s *webDemo) Close() {
	s.cancel()
	s.Trial.Close()
	s.wg.Wait()
}

// smtpAddress extracts the address of the "mx" listener from a generated configuration.
func smtpAddress(config []byte) string {
	_, rest, _ := bytes.Cut(config, []byte("name: mx, address: \""))
	address, _, _ := bytes.Cut(rest, []byte{'"'})
	return string(address)
}

// webAddress returns the web UI address of the node with the given SMTP address.
func webAddress(smtp string) string { return offsetPort(smtp, webPortOffset) }

// offsetPort returns address with its port number increased by offset.
func offsetPort(address string, offset int) string {
	host, port, _ := net.SplitHostPort(address)
	n, _ := strconv.Atoi(port)
	return net.JoinHostPort(host, strconv.Itoa(n+offset))
}

// URL returns the base URL of a node's web UI.
func (s *webDemo) URL(n *harness.Node) string { return "http://" + webAddress(n.SMTP) }

// LoginLink returns a login link for the web UI from the first running node that provides one.
func (s *webDemo) LoginLink(ctx context.Context) (string, error) {
	for _, n := range s.Cluster.Nodes {
		if n.IsRunning() {
			if text, err := n.Command(ctx, "web"); err == nil {
				return strings.TrimSpace(string(text)), nil
			}
		}
	}
	return "", errors.New("no node is running; start one first")
}

// buttonsTemplate renders the buttons that kill and start nodes, which appear above every page.
const buttonsTemplate = `<aside class="acts" aria-label="Demo"><form method="post" action="/demo" class="acts">{{range .}}
<button name="{{if .IsRunning}}kill{{else}}start{{end}}" value="{{.Name}}"{{if .IsRunning}} class="grave"{{end}}>{{if .IsRunning}}Kill{{else}}Start{{end}} {{.Name}}</button>{{end}}</form></aside>`

// Handler returns a reverse proxy to the web UI of a running node, with the demo's buttons added. Visitors are
// logged in automatically.
func (s *webDemo) Handler() http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("POST /demo", s.handleButton)
	proxy := &httputil.ReverseProxy{
		FlushInterval: -1,
		Rewrite: func(r *httputil.ProxyRequest) {
			if to, err := url.Parse(s.URL(s.firstRunningNode())); err == nil {
				r.SetURL(to)
			}
			r.Out.Host = r.In.Host // the web UI compares Host with the origin of forms
			r.Out.Header.Del("Accept-Encoding")
		},
		ModifyResponse: s.injectButtons,
		ErrorHandler: func(w http.ResponseWriter, _ *http.Request, _ error) {
			w.Header().Set("Content-Type", "text/html; charset=utf-8")
			w.WriteHeader(http.StatusBadGateway)
			fmt.Fprint(w, "<!doctype html><title>No node is responding</title><h1>No node is responding</h1>")
			_, _ = w.Write(s.renderButtons())
		},
	}
	mux.HandleFunc("/", func(w http.ResponseWriter, r *http.Request) {
		if host, _, _ := net.SplitHostPort(r.Host); host != "127.0.0.1" && host != "localhost" {
			http.Error(w, "open the demo at 127.0.0.1 or localhost", http.StatusMisdirectedRequest) // prevents DNS rebinding
			return
		}
		if _, err := r.Cookie("quorumta"); err != nil && r.Method == http.MethodGet && (r.URL.Path == "/" || strings.HasPrefix(r.URL.Path, "/m")) {
			if link, err := s.LoginLink(r.Context()); err == nil {
				if u, err := url.Parse(link); err == nil {
					http.Redirect(w, r, u.RequestURI(), http.StatusSeeOther)
					return
				}
			}
		}
		proxy.ServeHTTP(w, r)
	})
	return s.originCheck.Handler(mux)
}

// firstRunningNode returns the first node that is running, or the first node if none is.
func (s *webDemo) firstRunningNode() *harness.Node {
	nodes := s.Cluster.Nodes
	return nodes[max(0, slices.IndexFunc(nodes, (*harness.Node).IsRunning))]
}

// renderButtons returns the HTML for the buttons that kill and start nodes.
func (s *webDemo) renderButtons() []byte {
	var b bytes.Buffer
	if err := template.Must(template.New("strip").Parse(buttonsTemplate)).Execute(&b, s.Cluster.Nodes); err != nil {
		return []byte(template.HTMLEscapeString(err.Error()))
	}
	return b.Bytes()
}

// injectButtons inserts the demo's buttons above the content of an HTML response.
func (s *webDemo) injectButtons(r *http.Response) error {
	if !strings.HasPrefix(r.Header.Get("Content-Type"), "text/html") {
		return nil
	}
	text, err := io.ReadAll(r.Body)
	if err != nil {
		return err
	}
	_ = r.Body.Close()
	if i := bytes.Index(text, []byte("<main ")); i >= 0 {
		text = slices.Concat(text[:i], s.renderButtons(), text[i:])
	}
	r.Body = io.NopCloser(bytes.NewReader(text))
	r.ContentLength = int64(len(text))
	r.Header.Set("Content-Length", strconv.Itoa(len(text)))
	return nil
}

// handleButton kills or starts the node named in the form, then redirects to the home page.
func (s *webDemo) handleButton(w http.ResponseWriter, r *http.Request) {
	for _, n := range s.Cluster.Nodes {
		switch n.Name {
		case r.PostFormValue("kill"):
			n.Kill()
		case r.PostFormValue("start"):
			if err := n.Start(); err != nil {
				http.Error(w, err.Error(), http.StatusInternalServerError)
				return
			}
			readyCtx, cancel := context.WithTimeout(r.Context(), 20*time.Second)
			_ = n.WaitReady(readyCtx) // the web UI shows when the node is back
			cancel()
		}
	}
	http.Redirect(w, r, "/", http.StatusSeeOther)
}
