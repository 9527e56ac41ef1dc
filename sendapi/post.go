package sendapi

import (
	"bytes"
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"

	"quorumta/admin/api"
	"quorumta/internal/netutil"
	"quorumta/internal/tlsutil"
	"quorumta/mail"
)

// WebhookOptions configures which endpoints webhooks may reach.
type WebhookOptions struct {
	// Allowed reports whether a non-public address may be used. If it is nil, none may.
	Allowed func(netip.Addr) bool
	// Roots are the trusted CAs for endpoints. If it is nil, the system's are used.
	Roots *x509.CertPool
}

// specialNetworks lists the non-public networks that netip does not classify (RFC 6890). A webhook must not
// give an application access to hosts that only this machine can reach.
var specialNetworks = []netip.Prefix{
	netip.MustParsePrefix("0.0.0.0/8"), netip.MustParsePrefix("100.64.0.0/10"), netip.MustParsePrefix("192.0.0.0/24"),
	netip.MustParsePrefix("192.0.2.0/24"), netip.MustParsePrefix("198.18.0.0/15"), netip.MustParsePrefix("198.51.100.0/24"),
	netip.MustParsePrefix("203.0.113.0/24"), netip.MustParsePrefix("240.0.0.0/4"),
	netip.MustParsePrefix("64:ff9b::/96"), netip.MustParsePrefix("64:ff9b:1::/48"), netip.MustParsePrefix("100::/64"),
	netip.MustParsePrefix("2001::/23"), netip.MustParsePrefix("2001:db8::/32"), netip.MustParsePrefix("2002::/16"), netip.MustParsePrefix("fec0::/10"),
}

// isPublic reports whether a is a public internet address.
func isPublic(a netip.Addr) bool {
	a = a.Unmap().WithZone("")
	return a.IsGlobalUnicast() && !a.IsPrivate() && !slices.ContainsFunc(specialNetworks, func(p netip.Prefix) bool { return p.Contains(a) })
}

// checkAddress is a net.Dialer control function that rejects addresses that are neither public nor allowed. It
// runs after name resolution, so DNS cannot bypass it.
func (o *WebhookOptions) checkAddress(_, address string, _ syscall.RawConn) error {
	at, err := netip.ParseAddrPort(address)
	if err != nil {
		return err
	}
	if a := at.Addr().Unmap(); isPublic(a) || (o.Allowed != nil && o.Allowed(a)) {
		return nil
	}
	return errors.New("the webhook's IP address is not public; add its network to api.webhooks.allow to permit it")
}

const (
	// postTimeout limits an entire webhook request.
	postTimeout = 15 * time.Second
	// maxResponseText limits the stored error, in bytes.
	maxResponseText = 200
)

// client returns the HTTP client for webhooks. It follows no redirects and uses no proxy.
func (o *WebhookOptions) client() *http.Client {
	dialer := &net.Dialer{Timeout: 5 * time.Second, Control: o.checkAddress}
	return &http.Client{
		Timeout:       postTimeout,
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
		Transport: tlsutil.WithSystemRoots(&http.Transport{
			DialContext: dialer.DialContext, TLSHandshakeTimeout: 5 * time.Second, ForceAttemptHTTP2: true,
			TLSClientConfig: &tls.Config{RootCAs: o.Roots, MinVersion: tls.VersionTLS12}, MaxIdleConnsPerHost: maxParallelQueues, IdleConnTimeout: time.Minute,
			MaxResponseHeaderBytes: 64 << 10,
		}),
	}
}

// webhookSender posts events to one webhook.
type webhookSender struct {
	server *Server
	id     webhookID
	webhookConfig
}

// postRecord posts the events of a record that the webhook subscribes to, skipping repeated deferrals. It
// implements follower.handle.
func (w *webhookSender) postRecord(ctx context.Context, t appEvent) (response string, err error) {
	for k, e := range t.apiEvents() {
		if !slices.Contains(w.Events, e.Event.Event) || t.isRepeatedDeferral(k) {
			continue
		}
		response, err = w.send(ctx, &e)
		if err != nil {
			return response, err
		}
	}
	return response, nil
}

// send posts one signed event and returns the response status. Any 2xx status is success.
func (w *webhookSender) send(ctx context.Context, e *Event) (response string, err error) {
	result := "failed"
	now := w.server.now()
	start := time.Now()
	defer func() {
		w.server.posts.Add(ctx, 1, metric.WithAttributes(attribute.String("result", result)))
		if err != nil && ctx.Err() != nil { // this node has interrupted it, which says nothing about the endpoint
			return
		}
		w.server.attempts.add(w.id.application, api.WebhookAttempt{
			Webhook: w.id.name, At: api.Time{Time: now}, Event: e.Event.Event, Message: e.ID,
			Response: response, Accepted: err == nil, DurationMS: time.Since(start).Milliseconds(),
		})
	}()
	body, err := json.Marshal(e)
	if err != nil {
		return "", err
	}
	r, err := http.NewRequestWithContext(ctx, http.MethodPost, w.URL, bytes.NewReader(body))
	if err != nil {
		return "", err
	}
	timestamp := strconv.FormatInt(now.Unix(), 10)
	r.Header = http.Header{
		"Content-Type": {"application/json"}, "User-Agent": {"quorumta"},
		"Webhook-Id": {e.EventID}, "Webhook-Timestamp": {timestamp}, "Webhook-Signature": {w.sign(now, e.EventID+"."+timestamp+".", body)},
	}
	reply, err := w.server.client.Do(r)
	if err != nil {
		reason := netutil.RedactTarget(netutil.WithoutURL(err).Error(), r.URL)
		response = "no answer: " + reason
		return mail.Printable(response[:min(len(response), maxResponseText)]), errors.New(reason)
	}
	_, _ = io.CopyN(io.Discard, reply.Body, 64<<10) // so that the connection can be reused
	_ = reply.Body.Close()
	// The endpoint's own reason phrase could quote a secret from the URL.
	response = strings.TrimSpace(strconv.Itoa(reply.StatusCode) + " " + http.StatusText(reply.StatusCode))
	if reply.StatusCode/100 != 2 {
		result = "refused"
		return response, fmt.Errorf("%w with HTTP status %s", errEventRejected, response)
	}
	result = "taken"
	return response, nil
}

// sign returns the Standard Webhooks signature header. During a rotation it signs with both secrets.
func (w *webhookSender) sign(now time.Time, head string, body []byte) string {
	var signatures []string
	for _, secret := range []string{w.Secret, w.PreviousSecret} {
		key, err := base64.StdEncoding.DecodeString(strings.TrimPrefix(secret, secretPrefix))
		if err != nil || len(key) == 0 || (secret == w.PreviousSecret && !now.Before(w.Until)) {
			continue
		}
		mac := hmac.New(sha256.New, key)
		_, _ = mac.Write([]byte(head))
		_, _ = mac.Write(body)
		signatures = append(signatures, "v1,"+base64.StdEncoding.EncodeToString(mac.Sum(nil)))
	}
	return strings.Join(signatures, " ")
}
