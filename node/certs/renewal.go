package certs

import (
	"context"
	"crypto/x509"
	"encoding/asn1"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"strings"
	"time"

	"github.com/go-jose/go-jose/v4"
	"golang.org/x/crypto/acme"

	"quorumta/config/value"
)

// This file implements ACME Renewal Information (RFC 9773), which package acme of x/crypto lacks.

const (
	// renewalInfoInterval is how often the CA is queried unless it sends Retry-After, which is limited to the range
	// from acmeCheckInterval to maxRenewalInfoInterval (section 4.3).
	renewalInfoInterval    = 6 * time.Hour
	maxRenewalInfoInterval = 24 * time.Hour
	// renewalInfoRetryDelay is the pause after a failed query.
	renewalInfoRetryDelay = 30 * time.Minute
	// minEarlyRenewalInterval is the minimum time between two renewals that the CA has brought forward, so that a faulty CA
	// or clock cannot cause one order after another.
	minEarlyRenewalInterval = 24 * time.Hour
	// maxDocumentBytes limits the CA's responses.
	maxDocumentBytes = 1 << 20
)

// renewalWindow is the period in which the CA suggests renewing a certificate.
type renewalWindow struct {
	Start time.Time `json:"start"`
	End   time.Time `json:"end"`
}

// renewalInfo is the CA's renewal information about one certificate. The zero value means that there is none.
type renewalInfo struct {
	window      renewalWindow
	explanation string
	// renewAt is a random time in window.
	renewAt time.Time
	// nextQueryAt is when to query the CA again.
	nextQueryAt time.Time
}

// certificateID returns the identifier of a certificate (section 4.1), or "" if it has none.
func certificateID(leaf *x509.Certificate) string {
	var serial asn1.RawValue
	der, err := asn1.Marshal(leaf.SerialNumber)
	if err == nil {
		_, err = asn1.Unmarshal(der, &serial)
	}
	if err != nil || len(leaf.AuthorityKeyId) == 0 {
		return ""
	}
	return base64.RawURLEncoding.EncodeToString(leaf.AuthorityKeyId) + "." + base64.RawURLEncoding.EncodeToString(serial.Bytes)
}

// refresh returns the CA's current advice about when to renew leaf (ACME Renewal Information), with a random renewal
// time within the suggested window. After an error, it returns the previous advice with a new time for the next query.
func (advice renewalInfo) refresh(ctx context.Context, ca *value.ACME, leaf *x509.Certificate, now time.Time) (renewalInfo, error) {
	advice.nextQueryAt = now.Add(renewalInfoRetryDelay)
	transport, err := newTransport(ca)
	if err != nil {
		return advice, err
	}
	defer transport.CloseIdleConnections()
	client := &http.Client{Transport: transport, Timeout: requestTimeout}
	var directory struct {
		RenewalInfo string `json:"renewalInfo"`
	}
	if _, err := getJSON(ctx, client, ca.Directory, &directory); err != nil {
		return advice, err
	}
	id := certificateID(leaf)
	if directory.RenewalInfo == "" || id == "" {
		return renewalInfo{nextQueryAt: now.Add(maxRenewalInfoInterval)}, nil
	}
	var info struct {
		Window      renewalWindow `json:"suggestedWindow"`
		Explanation string        `json:"explanationURL"`
	}
	delay, err := getJSON(ctx, client, strings.TrimSuffix(directory.RenewalInfo, "/")+"/"+id, &info)
	if delay > 0 {
		advice.nextQueryAt = now.Add(min(max(delay, acmeCheckInterval), maxRenewalInfoInterval))
	}
	w := info.Window
	switch {
	case err != nil:
		return advice, err
	case w.Start.IsZero() || !w.End.After(w.Start):
		return advice, errors.New("the ACME server suggested an empty renewal window")
	case delay == 0:
		advice.nextQueryAt = now.Add(renewalInfoInterval)
	}
	if !w.Start.Equal(advice.window.Start) || !w.End.Equal(advice.window.End) {
		advice.window = w
		advice.explanation = info.Explanation
		advice.renewAt = w.Start.Add(rand.N(w.End.Sub(w.Start)))
	}
	return advice, nil
}

// getJSON decodes the document at url into v. It returns the delay in the Retry-After header, or 0.
func getJSON[T any](ctx context.Context, client *http.Client, url string, v *T) (time.Duration, error) {
	resp, err := sendRequest(ctx, client, http.MethodGet, url, "")
	if err != nil {
		return 0, err
	}
	defer resp.Body.Close()
	delay := retryAfter(resp.Header, time.Now())
	if resp.StatusCode != http.StatusOK {
		return delay, fmt.Errorf("the ACME server responded with %s", resp.Status)
	}
	return delay, json.NewDecoder(io.LimitReader(resp.Body, maxDocumentBytes)).Decode(v)
}

// sendRequest makes a request to the CA. body is a JWS or "".
func sendRequest(ctx context.Context, client *http.Client, method, url, body string) (*http.Response, error) {
	r, err := http.NewRequestWithContext(ctx, method, url, strings.NewReader(body))
	if err != nil {
		return nil, err
	}
	r.Header.Set("User-Agent", userAgent)
	if body != "" {
		r.Header.Set("Content-Type", "application/jose+json")
	}
	return client.Do(r)
}

// placeReplacement creates an order that names the certificate that it replaces (section 5), for which CAs
// waive their rate limits.
func (o *order) placeReplacement(ctx context.Context, names []string) (*acme.Order, error) {
	directory, err := o.client.Discover(ctx)
	if err != nil {
		return nil, err
	}
	request := struct {
		Identifiers []map[string]string `json:"identifiers"`
		Replaces    string              `json:"replaces"`
	}{Replaces: o.replaces}
	for _, name := range names {
		request.Identifiers = append(request.Identifiers, map[string]string{"type": "dns", "value": name})
	}
	payload, err := json.Marshal(request)
	if err != nil {
		return nil, err
	}
	resp, err := sendRequest(ctx, o.client.HTTPClient, http.MethodHead, directory.NonceURL, "")
	if err != nil {
		return nil, err
	}
	_ = resp.Body.Close()
	for range maxNonceRetries {
		body, err := o.sign(directory.OrderURL, resp.Header.Get("Replay-Nonce"), payload)
		if err != nil {
			return nil, err
		}
		resp, err = sendRequest(ctx, o.client.HTTPClient, http.MethodPost, directory.OrderURL, body)
		if err != nil {
			return nil, err
		}
		var problem struct {
			Type string `json:"Type"`
		}
		_ = json.NewDecoder(io.LimitReader(resp.Body, maxDocumentBytes)).Decode(&problem) // the status decides
		_ = resp.Body.Close()
		if resp.StatusCode < http.StatusMultipleChoices {
			return o.client.GetOrder(ctx, resp.Header.Get("Location"))
		}
		if problem.Type != "urn:ietf:params:acme:error:badNonce" {
			break
		}
	}
	return nil, fmt.Errorf("the ACME server responded with %s", resp.Status)
}

// sign returns the request body for payload, signed with the account key (RFC 8555, section 6.2).
func (o *order) sign(url, nonce string, payload []byte) (string, error) {
	key := jose.SigningKey{Algorithm: jose.ES256, Key: jose.JSONWebKey{Key: o.client.Key, KeyID: string(o.client.KID)}}
	signer, err := jose.NewSigner(key, new(jose.SignerOptions).WithHeader("url", url).WithHeader("nonce", nonce))
	if err != nil {
		return "", err
	}
	signed, err := signer.Sign(payload)
	if err != nil {
		return "", err
	}
	return signed.FullSerialize(), nil
}
