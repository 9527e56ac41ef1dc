package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/cookiejar"
	"net/url"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"text/tabwriter"
	"time"

	"quorumta/bench/load"
	"quorumta/bench/proc"
	"quorumta/bench/trial"
)

// webUICmd implements "bench view".
type webUICmd struct {
	Binary   string        `help:"The quorumta binary (build it with go build -o quorumta ./cmd/quorumta)." required:"" type:"existingfile"`
	Nodes    int           `help:"Number of nodes in the cluster." default:"3"`
	Size     int           `help:"Message size in bytes." default:"10000"`
	Sessions int           `help:"Number of sessions that send at full speed; 0 means no load." default:"50"`
	Warm     time.Duration `help:"Duration of the load before the first page is requested." default:"10s"`
	Rounds   int           `help:"Number of times each page is requested." default:"100"`
	Pages    []string      `help:"Paths of the pages to request." default:"/,/messages?q=sink.example,/sites,/cluster"`
	Dir      string        `help:"Directory for data." type:"path"`
}

// webPortOffset is added to a node's SMTP port to get its web UI port.
const webPortOffset = 500

// Run measures web UI response times under load.
func (c *webUICmd) Run(ctx context.Context) error {
	dir, remove, err := makeWorkDir(c.Dir)
	if err != nil {
		return err
	}
	defer remove()
	named := regexp.MustCompile(`name: mx, address: "([^"]+)"`)
	t, err := trial.Start(ctx, trial.Options{Binary: c.Binary, Dir: dir, Nodes: c.Nodes, Trust: proc.Loopback, Edit: func(_ string, config []byte) []byte {
		found := named.FindSubmatch(config)
		if found == nil {
			return config // "quorumta view" will fail later
		}
		host, port, _ := net.SplitHostPort(string(found[1]))
		n, _ := strconv.Atoi(port)
		return fmt.Appendf(config, "view: {listen: %q, tls: off}\n", net.JoinHostPort(host, strconv.Itoa(n+webPortOffset)))
	}})
	if err != nil {
		return err
	}
	defer t.Close()
	loadCtx, cancel := context.WithCancel(ctx)
	var sending sync.WaitGroup
	defer sending.Wait()
	defer cancel()
	var rate float64
	if c.Sessions > 0 {
		sending.Go(func() {
			r, err := t.Load(loadCtx, load.Options{Sessions: c.Sessions, Size: c.Size})
			if err == nil {
				rate = r.Rate
			}
		})
		select {
		case <-time.After(c.Warm):
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	if err := c.measurePages(ctx, t.Cluster.Nodes); err != nil {
		return err
	}
	cancel()
	sending.Wait()
	fmt.Printf("under a load of %.0f messages/s\n", rate)
	return nil
}

// measurePages logs in at each node, requests each page repeatedly from the nodes in turn, and prints the
// response times.
func (c *webUICmd) measurePages(ctx context.Context, nodes []*proc.Node) error {
	var browsers []*http.Client
	var at []string
	for _, n := range nodes {
		link, err := n.Command(ctx, "view")
		if err != nil {
			return err
		}
		u, err := url.Parse(strings.TrimSpace(string(link)))
		if err != nil {
			return err
		}
		jar, err := cookiejar.New(nil)
		if err != nil {
			return err
		}
		b := &http.Client{Jar: jar, Timeout: time.Minute}
		if _, err := get(ctx, b, u.String()); err != nil {
			return err
		}
		browsers, at = append(browsers, b), append(at, "http://"+u.Host)
	}
	w := tabwriter.NewWriter(os.Stdout, 0, 8, 2, ' ', tabwriter.AlignRight)
	fmt.Fprintln(w, "page\tbytes\tincomplete\tmedian ms\tp95 ms\tworst ms\t")
	for _, page := range c.Pages {
		var latencies []time.Duration
		size, missing := 0, 0
		for n := range c.Rounds {
			start := time.Now()
			text, err := get(ctx, browsers[n%len(nodes)], at[n%len(nodes)]+page)
			if err != nil {
				return err
			}
			latencies, size = append(latencies, time.Since(start)), max(size, len(text))
			if strings.Contains(text, "Counting queued mail") {
				missing++
			}
			time.Sleep(50 * time.Millisecond) // pause like a human user
		}
		slices.Sort(latencies)
		ms := func(d time.Duration) float64 { return float64(d.Microseconds()) / 1000 }
		fmt.Fprintf(w, "%s\t%d\t%d\t%.0f\t%.0f\t%.0f\t\n", page, size, missing, ms(latencies[len(latencies)/2]), ms(latencies[len(latencies)*95/100]), ms(latencies[len(latencies)-1]))
	}
	return w.Flush()
}

// get fetches a page and returns its body. Any status but 200 is an error.
func get(ctx context.Context, b *http.Client, at string) (string, error) {
	r, err := http.NewRequestWithContext(ctx, http.MethodGet, at, nil)
	if err != nil {
		return "", err
	}
	a, err := b.Do(r)
	if err != nil {
		return "", err
	}
	text, err := io.ReadAll(a.Body)
	if err = errors.Join(err, a.Body.Close()); err == nil && a.StatusCode != http.StatusOK {
		err = fmt.Errorf("%s: %s", at, a.Status)
	}
	return string(text), err
}
