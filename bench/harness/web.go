package harness

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/cookiejar"
	"net/url"
	"strings"
	"time"
)

// EnableWebUI adds the web UI, without TLS, to the configuration of a node on loopback.
func EnableWebUI(config []byte) []byte {
	return fmt.Appendf(config, "web: {listen: %q, tls: off}\n", SpareAddress(config))
}

// Browser is a session in a node's web UI.
type Browser struct {
	client *http.Client
	origin string
}

// LogIn opens the node's login link, which leads to the overview.
func (n *Node) LogIn(ctx context.Context) (*Browser, error) {
	printed, err := n.Command(ctx, "web")
	if err != nil {
		return nil, err
	}
	link, err := url.Parse(strings.TrimSpace(string(printed)))
	if err != nil {
		return nil, err
	}
	jar, err := cookiejar.New(nil)
	if err != nil {
		return nil, err
	}
	b := &Browser{client: &http.Client{Jar: jar, Timeout: time.Minute}, origin: "http://" + link.Host}
	_, err = b.Get(ctx, link.RequestURI())
	return b, err
}

// Get returns the page at path. Any status but 200 is an error.
func (b *Browser) Get(ctx context.Context, path string) (string, error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, b.origin+path, nil)
	if err != nil {
		return "", err
	}
	response, err := b.client.Do(request)
	if err != nil {
		return "", err
	}
	text, err := io.ReadAll(response.Body)
	err = errors.Join(err, response.Body.Close())
	if err == nil && response.StatusCode != http.StatusOK {
		err = fmt.Errorf("%s: %s", path, response.Status)
	}
	return string(text), err
}
