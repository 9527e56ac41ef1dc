package notify

import (
	"bytes"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"strings"
	"syscall"
	"time"

	"quorumta/config"
	"quorumta/delivery/egress"
)

// requestTimeout limits an HTTP request.
const requestTimeout = 15 * time.Second

// webhookChannel sends requests to a secret URL.
type webhookChannel struct {
	env      Environment
	settings config.AlertWebhook
}

// send posts m in the configured format.
func (w webhookChannel) send(ctx context.Context, m *notification) (err error) {
	var body bytes.Buffer
	encoder := json.NewEncoder(&body)
	encoder.SetEscapeHTML(false)
	switch w.settings.Format {
	case "slack":
		err = encoder.Encode(newSlackMessage(m))
	case "teams":
		err = encoder.Encode(newTeamsMessage(m))
	default:
		err = encoder.Encode(m)
	}
	if err != nil {
		return err
	}
	return w.request(ctx, http.MethodPost, body.Bytes())
}

// request makes one request, which succeeds with a 2xx status. It follows no redirect, which would drop the body
// and disclose the URL. Only the status code of the response is used, because the rest may repeat the URL.
func (w webhookChannel) request(ctx context.Context, method string, body []byte) error {
	request, err := w.newRequest(ctx, method, body)
	if err != nil {
		return err
	}
	tlsConfig, err := clientTLS(w.settings.CA)
	if err != nil {
		return err
	}
	client := http.Client{
		Timeout:       requestTimeout,
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
		Transport:     w.newTransport(tlsConfig),
	}
	defer client.CloseIdleConnections()
	response, err := client.Do(request)
	if err != nil {
		return withoutURL(err)
	}
	_ = response.Body.Close()
	if response.StatusCode/100 != 2 {
		return fmt.Errorf("the server responded with HTTP status %d %s", response.StatusCode, http.StatusText(response.StatusCode))
	}
	return nil
}

// newTransport returns the transport for one request.
func (w webhookChannel) newTransport(tlsConfig *tls.Config) *http.Transport {
	return &http.Transport{
		Proxy: http.ProxyFromEnvironment, OnProxyConnectResponse: checkProxyResponse, DialContext: w.env.dial, DisableKeepAlives: true,
		TLSClientConfig: tlsConfig, TLSHandshakeTimeout: connectTimeout,
	}
}

// newRequest reads the secrets and returns the request.
func (w webhookChannel) newRequest(ctx context.Context, method string, body []byte) (_ *http.Request, err error) {
	url := w.settings.URL
	if url == "" {
		url, err = readURL(w.settings.URLFile)
		if err != nil {
			return nil, err
		}
	}
	request, err := http.NewRequestWithContext(ctx, method, url, bytes.NewReader(body))
	if err != nil {
		return nil, errors.New("the URL is not valid")
	}
	request.Header.Set("User-Agent", "quorumta")
	if body != nil {
		request.Header.Set("Content-Type", "application/json")
	}
	if w.settings.TokenFile != "" {
		token, err := egress.ReadSecret(w.settings.TokenFile)
		if err != nil {
			return nil, err
		}
		request.Header.Set("Authorization", "Bearer "+strings.TrimSpace(token))
	}
	return request, nil
}

// proxyError is the HTTP status with which a proxy has refused a tunnel.
type proxyError int

// Error implements error.
func (e proxyError) Error() string {
	advice := "check that it allows the server"
	if e == http.StatusProxyAuthRequired {
		advice = "check the user name and password in HTTPS_PROXY"
	}
	return fmt.Sprintf("the proxy responded with HTTP status %d %s; %s", int(e), http.StatusText(int(e)), advice)
}

// checkProxyResponse returns a proxyError unless the proxy has opened the tunnel.
func checkProxyResponse(_ context.Context, _ *url.URL, _ *http.Request, response *http.Response) error {
	if response.StatusCode != http.StatusOK {
		return proxyError(response.StatusCode)
	}
	return nil
}

// withoutURL replaces the error of a request with a fixed text for its cause. The original can quote any part of
// the URL, and some services put the secret in the host name.
func withoutURL(err error) error {
	if refusal, ok := errors.AsType[proxyError](err); ok {
		return refusal
	}
	if lookup, ok := errors.AsType[*net.DNSError](err); ok {
		if lookup.IsNotFound {
			return errors.New("the server's host name does not exist")
		}
		return errors.New("the DNS lookup of the server failed")
	}
	if _, ok := errors.AsType[*tls.CertificateVerificationError](err); ok {
		return errors.New(`the server's certificate has expired, is for another name or is not trusted; for a private CA, set "ca"`)
	}
	if errno, ok := errors.AsType[syscall.Errno](err); ok {
		return fmt.Errorf("the connection to the server failed: %w", errno)
	}
	if network, ok := errors.AsType[net.Error](err); ok && network.Timeout() {
		return errors.New("the server did not respond in time; check the firewall and HTTPS_PROXY")
	}
	return errors.New("the server sent no valid response; check the scheme and port of the URL, and HTTPS_PROXY")
}
