package certs

import (
	"context"
	"crypto/x509"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/crypto/acme"

	"quorumta/internal/testenv"
	"quorumta/node/pki"
)

// slowCA is a CA in memory that takes delay to validate and again to issue, and says so in every response.
type slowCA struct {
	root                *testenv.Cert
	delay               time.Duration
	orders              int
	accepted, finalized time.Time
	chain               []byte
}

// status returns the status of work that has started at the given time, or idle if it has not.
func (ca *slowCA) status(started time.Time, idle string) string {
	switch {
	case started.IsZero():
		return idle
	case time.Since(started) < ca.delay:
		return acme.StatusProcessing
	}
	return acme.StatusValid
}

// issue signs the CSR of a request.
func (ca *slowCA) issue(r *http.Request) error {
	var fields struct{ Payload, CSR string }
	_ = json.NewDecoder(r.Body).Decode(&fields) // parsing the CSR fails after any error
	payload, _ := base64.RawURLEncoding.DecodeString(fields.Payload)
	_ = json.Unmarshal(payload, &fields)
	der, _ := base64.RawURLEncoding.DecodeString(fields.CSR)
	csr, err := x509.ParseCertificateRequest(der)
	if err != nil {
		return err
	}
	cert, err := testenv.CertSpec{Issuer: ca.root, Names: csr.DNSNames, PublicKey: csr.PublicKey}.Build()
	if err != nil {
		return err
	}
	ca.chain = cert.CertPEM
	ca.finalized = time.Now()
	return nil
}

// RoundTrip implements http.RoundTripper. One document has the fields of all kinds of object.
func (ca *slowCA) RoundTrip(r *http.Request) (*http.Response, error) {
	w := httptest.NewRecorder()
	w.Header().Set("Replay-Nonce", "x")
	w.Header().Set("Location", "/order")
	w.Header().Set("Retry-After", fmt.Sprint(ca.delay.Seconds()))
	status := acme.StatusProcessing
	switch r.URL.Path {
	case "/new":
		ca.orders++
		w.WriteHeader(http.StatusCreated)
	case "/challenge":
		ca.accepted = time.Now()
	case "/authorization":
		status = ca.status(ca.accepted, acme.StatusPending)
	case "/order":
		status = ca.status(ca.finalized, acme.StatusReady)
	case "/finalize":
		if err := ca.issue(r); err != nil {
			return nil, err
		}
	case "/chain":
		_, err := w.Write(ca.chain)
		return w.Result(), err
	}
	fmt.Fprintf(w, `{"status": %q, "newNonce": "/nonce", "newOrder": "/new", "authorizations": ["/authorization"], "finalize": "/finalize",
		"certificate": "/chain", "challenges": [{"type": "http-01", "url": "/challenge", "status": %[1]q}]}`, status)
	return w.Result(), nil
}

// A short delay is waited out, and a long one interrupts the order, which is then resumed with its key.
func TestSlowCAIssuesWithOneOrder(t *testing.T) {
	for delay, attempts := range map[time.Duration]int{time.Minute: 1, time.Hour: 3} {
		synctest.Test(t, func(t *testing.T) {
			key, err := pki.NewKey()
			if err != nil {
				t.Fatal(err)
			}
			ca := &slowCA{root: testenv.NewCA(t), delay: delay}
			client := &acme.Client{Key: key, KID: "/account", DirectoryURL: "/directory", HTTPClient: &http.Client{Transport: boundedWaitTransport{ca}}}
			o := order{client: client, challengeType: http01, publish: func(context.Context, []challenge) error { return nil }}
			for range attempts {
				ctx, cancel := context.WithTimeout(t.Context(), orderTimeout)
				_, err = o.obtainCertificate(ctx, []string{"mx.corp.example"})
				cancel()
				time.Sleep(requestedDelay(err, time.Now()))
			}
			if err != nil || ca.orders != 1 {
				t.Errorf("with a delay of %s: %v after %d orders, want a certificate from the first", delay, err, ca.orders)
			}
		})
	}
}
