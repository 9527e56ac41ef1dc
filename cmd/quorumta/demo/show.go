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

	"quorumta/bench/proc"
	"quorumta/bench/trial"
	"quorumta/cmd/quorumta/demo/scene"
	"quorumta/internal/api/keys"
)

// viewPorts and apiPorts are how far a node's view, and its port for applications, are from its port
// for mail.
const (
	viewPorts = 500
	apiPorts  = 600
)

// Show runs a cluster among people who write to each other, and shows its view in a browser
// until ctx ends.
func Show(ctx context.Context, o Options, out io.Writer) error {
	dir, cleanup, err := prepare(o, out)
	if err != nil {
		return err
	}
	defer cleanup()
	t, err := Begin(ctx, o.Binary, dir, o.Nodes)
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
	if o.For > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, o.For)
		defer cancel()
	}
	h := &http.Server{Handler: t.Handler(), ReadHeaderTimeout: 10 * time.Second}
	defer context.AfterFunc(ctx, func() { _ = h.Close() })()
	if err := h.Serve(l); !errors.Is(err, http.ErrServerClosed) {
		return err
	}
	return nil
}

// Stage is a cluster with the scene around it.
type Stage struct {
	*trial.Trial
	cancel context.CancelFunc
	ended  sync.WaitGroup
	own    *http.CrossOriginProtection
}

// Begin starts one whose nodes serve the view.
func Begin(ctx context.Context, binary, dir string, nodes int) (*Stage, error) {
	hops, err := scene.Open()
	if err != nil {
		return nil, err
	}
	shop := &scene.Shop{Away: hops.Away()}
	known := filepath.Join(dir, "applications")
	var line string
	if shop.Key, line, err = keys.New("shop", "demo"); err != nil {
		return nil, err
	}
	if err := errors.Join(os.MkdirAll(dir, 0o700), os.WriteFile(known, []byte(line+"\n"), 0o600)); err != nil {
		return nil, fmt.Errorf("cannot write the API key file: %w", err)
	}
	running, cancel := context.WithCancel(context.WithoutCancel(ctx))
	s := &Stage{cancel: cancel, own: http.NewCrossOriginProtection()}
	s.ended.Go(func() { hops.Run(running) })
	starting, late := context.WithTimeout(ctx, 2*time.Minute)
	defer late()
	s.Trial, err = trial.Start(starting, trial.Options{
		Binary: binary, Dir: dir, Nodes: nodes,
		Edit: func(_ string, config []byte) []byte {
			smtp := portOf(config)
			shop.At = append(shop.At, beside(smtp, apiPorts))
			return fmt.Appendf(hops.Edit(config), "view: {listen: %q, tls: off}\napi: {listen: %q, tls: off, keys: %q, suppress: 24h, webhooks: {allow: loopback}}\n",
				viewOf(smtp), beside(smtp, apiPorts), known)
		},
	})
	if err != nil {
		cancel()
		s.ended.Wait()
		return nil, fmt.Errorf("cannot start the demo cluster: %w", err)
	}
	s.ended.Go(func() { scene.Write(running, s.Cluster.SMTP(), 400*time.Millisecond) })
	s.ended.Go(func() { shop.Sell(running, 3*time.Second) })
	return s, nil
}

// Close ends all of it.
func (s *Stage) Close() {
	s.cancel()
	s.Trial.Close()
	s.ended.Wait()
}

// portOf is where a node takes mail, by its configuration.
func portOf(config []byte) string {
	_, rest, _ := bytes.Cut(config, []byte("name: mx, address: \""))
	address, _, _ := bytes.Cut(rest, []byte{'"'})
	return string(address)
}

// viewOf is where the node has its view that takes mail at the address.
func viewOf(smtp string) string { return beside(smtp, viewPorts) }

// beside is an address with another port, so far from its own.
func beside(address string, ports int) string {
	host, port, _ := net.SplitHostPort(address)
	n, _ := strconv.Atoi(port)
	return net.JoinHostPort(host, strconv.Itoa(n+ports))
}

// URL is where a node's view is.
func (s *Stage) URL(n *proc.Node) string { return "http://" + viewOf(n.SMTP) }

// Link lets a browser into the view, by a node that runs.
func (s *Stage) Link(ctx context.Context) (string, error) {
	for _, n := range s.Cluster.Nodes {
		if n.Running() {
			if text, err := n.Command(ctx, "web"); err == nil {
				return strings.TrimSpace(string(text)), nil
			}
		}
	}
	return "", errors.New("no node is running; start one first")
}

// strip stands above the pages: what is run, with buttons.
const strip = `<aside class="acts" aria-label="Demo"><form method="post" action="/demo" class="acts">{{range .}}
<button name="{{if .Running}}kill{{else}}start{{end}}" value="{{.Name}}"{{if .Running}} class="grave"{{end}}>{{if .Running}}Kill{{else}}Start{{end}} {{.Name}}</button>{{end}}</form></aside>`

// Handler shows the view of a node that runs, with the buttons above it. Who comes first is let
// in.
func (s *Stage) Handler() http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("POST /demo", s.press)
	proxy := &httputil.ReverseProxy{
		FlushInterval: -1,
		Rewrite: func(r *httputil.ProxyRequest) {
			if to, err := url.Parse(s.URL(s.alive())); err == nil {
				r.SetURL(to)
			}
			r.Out.Host = r.In.Host // the view compares it with where a form comes from
			r.Out.Header.Del("Accept-Encoding")
		},
		ModifyResponse: s.above,
		ErrorHandler: func(w http.ResponseWriter, _ *http.Request, _ error) {
			w.Header().Set("Content-Type", "text/html; charset=utf-8")
			w.WriteHeader(http.StatusBadGateway)
			fmt.Fprint(w, "<!doctype html><title>No node is responding</title><h1>No node is responding</h1>")
			_, _ = w.Write(s.buttons())
		},
	}
	mux.HandleFunc("/", func(w http.ResponseWriter, r *http.Request) {
		if host, _, _ := net.SplitHostPort(r.Host); host != "127.0.0.1" && host != "localhost" {
			http.Error(w, "open the demo at 127.0.0.1 or localhost", http.StatusMisdirectedRequest) // no other site's name leads here
			return
		}
		if _, err := r.Cookie("quorumta"); err != nil && r.Method == http.MethodGet && (r.URL.Path == "/" || strings.HasPrefix(r.URL.Path, "/m")) {
			if link, err := s.Link(r.Context()); err == nil {
				if u, err := url.Parse(link); err == nil {
					http.Redirect(w, r, u.RequestURI(), http.StatusSeeOther)
					return
				}
			}
		}
		proxy.ServeHTTP(w, r)
	})
	return s.own.Handler(mux)
}

// alive is the first node that runs.
func (s *Stage) alive() *proc.Node {
	nodes := s.Cluster.Nodes
	return nodes[max(0, slices.IndexFunc(nodes, (*proc.Node).Running))]
}

func (s *Stage) buttons() []byte {
	var b bytes.Buffer
	if err := template.Must(template.New("strip").Parse(strip)).Execute(&b, s.Cluster.Nodes); err != nil {
		return []byte(template.HTMLEscapeString(err.Error()))
	}
	return b.Bytes()
}

// above puts the buttons into a page.
func (s *Stage) above(r *http.Response) error {
	if !strings.HasPrefix(r.Header.Get("Content-Type"), "text/html") {
		return nil
	}
	text, err := io.ReadAll(r.Body)
	if err != nil {
		return err
	}
	_ = r.Body.Close()
	if i := bytes.Index(text, []byte("<header>")); i >= 0 {
		text = slices.Concat(text[:i], s.buttons(), text[i:])
	}
	r.Body, r.ContentLength = io.NopCloser(bytes.NewReader(text)), int64(len(text))
	r.Header.Set("Content-Length", strconv.Itoa(len(text)))
	return nil
}

// press kills or starts a node.
func (s *Stage) press(w http.ResponseWriter, r *http.Request) {
	for _, n := range s.Cluster.Nodes {
		switch n.Name {
		case r.PostFormValue("kill"):
			n.Kill()
		case r.PostFormValue("start"):
			if err := n.Start(); err != nil {
				http.Error(w, err.Error(), http.StatusInternalServerError)
				return
			}
			ready, cancel := context.WithTimeout(r.Context(), 20*time.Second)
			_ = n.WaitReady(ready) // it is seen in the view when it is back
			cancel()
		}
	}
	http.Redirect(w, r, "/", http.StatusSeeOther)
}
