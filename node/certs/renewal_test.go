package certs

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"math/big"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"quorumta/config/value"
)

const day = 24 * time.Hour

// exampleLeaf and exampleID are the example of RFC 9773, section 4.1.
var exampleLeaf = &x509.Certificate{
	AuthorityKeyId: []byte("\x69\x88\x5B\x6B\x87\x46\x40\x41\xE1\xB3\x7B\x84\x7B\xA0\xAE\x2C\xDE\x01\xC8\xD4"), SerialNumber: big.NewInt(0x87654321),
}

const exampleID = "aYhba4dGQEHhs3uEe6CuLN4ByNQ.AIdlQyE"

func TestRenewalInformation(t *testing.T) {
	now := time.Now().Truncate(time.Second)
	suggest := func(start, end time.Duration) string {
		return fmt.Sprintf(`{"suggestedWindow": {"start": %q, "end": %q}}`, now.Add(start).Format(time.RFC3339), now.Add(end).Format(time.RFC3339))
	}
	var a renewalInfo
	for _, step := range []struct {
		name, body, retryAfter string
		status                 int
		fails, moves           bool
		next                   time.Duration
	}{
		{"first", suggest(50*day, 52*day), "", 200, false, true, renewalInfoInterval},
		{"same window", suggest(50*day, 52*day), "7200", 200, false, false, 2 * time.Hour},
		{"outage", "", "", 503, true, false, renewalInfoRetryDelay},
		{"empty window", suggest(day, day), "1", 200, true, false, acmeCheckInterval},
		{"not JSON", "<html>", "", 200, true, false, renewalInfoRetryDelay},
		{"revoked", suggest(-2*time.Hour, -time.Hour), "9999999", 200, false, true, maxRenewalInfoInterval},
	} {
		mux := http.NewServeMux()
		mux.HandleFunc("/directory", func(w http.ResponseWriter, r *http.Request) {
			fmt.Fprintf(w, `{"renewalInfo": "http://%s/info/"}`, r.Host)
		})
		mux.HandleFunc("/info/"+exampleID, func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Retry-After", step.retryAfter)
			w.WriteHeader(step.status)
			fmt.Fprint(w, step.body)
		})
		s := httptest.NewServer(mux)
		got, err := a.refresh(t.Context(), &value.ACME{Directory: s.URL + "/directory"}, exampleLeaf, now)
		s.Close()
		inWindow := !got.renewAt.Before(got.window.Start) && got.renewAt.Before(got.window.End)
		if (err != nil) != step.fails || got.renewAt.Equal(a.renewAt) == step.moves || !inWindow || got.nextQueryAt.Sub(now) != step.next {
			t.Errorf("%s: refresh() = %+v, %v; before, it was %+v", step.name, got, err, a)
		}
		a = got
	}
}

func TestOrderIsDue(t *testing.T) {
	x, now := value.ACMECertificate{Name: "public", Names: []string{"mx.corp.example"}}, time.Now()
	for name, c := range map[string]struct {
		left time.Duration // of 90 days
		h    certState
		want bool
	}{
		"new":                            {89 * day, certState{directory: "ca"}, false},
		"a third is left":                {29 * day, certState{directory: "ca"}, true},
		"another CA":                     {89 * day, certState{directory: "staging", renewedAt: now}, true},
		"stored by an older version":     {89 * day, certState{}, false},
		"the CA asks for it":             {89 * day, certState{renewalInfo: renewalInfo{renewAt: now}, renewedAt: now}, true},
		"the CA asks again at once":      {89 * day, certState{renewalInfo: renewalInfo{renewAt: now}, renewedAt: now, advisedRenewalAt: now}, false},
		"the CA suggests a later time":   {29 * day, certState{renewalInfo: renewalInfo{renewAt: now.Add(day)}}, false},
		"the CA's time is after expiry":  {17 * day, certState{renewalInfo: renewalInfo{renewAt: now.Add(20 * day)}}, true},
		"the CA asks during our backoff": {89 * day, certState{renewalInfo: renewalInfo{renewAt: now}, retryAt: now.Add(time.Hour)}, false},
	} {
		c.h.itemNumber, c.h.names = 1, namesLabel(x)
		c.h.pair = &tls.Certificate{Leaf: &x509.Certificate{NotBefore: now.Add(c.left - 90*day), NotAfter: now.Add(c.left)}}
		if k := (&ACMEManager{states: map[string]*certState{x.Name: &c.h}}); k.isOrderDue(x, "ca", now) != c.want {
			t.Errorf("%s: orderDue() = %t", name, !c.want)
		}
	}
}

func TestExpiryWarningScalesWithLifetime(t *testing.T) {
	now := time.Now()
	for lifetime, want := range map[time.Duration]time.Duration{365 * day: 14 * day, 90 * day: 14 * day, 6 * day: day, day: 4 * time.Hour} {
		if got := ExpiryWarningPeriod(now, now.Add(lifetime)); got != want {
			t.Errorf("ExpiryWarning() for %s = %s, want %s", lifetime, got, want)
		}
	}
}

func TestOnlyAValidCertificateIsPresentedToServers(t *testing.T) {
	until := func(d time.Duration) *tls.Certificate {
		return &tls.Certificate{Leaf: &x509.Certificate{NotAfter: time.Now().Add(d)}}
	}
	k := &ACMEManager{
		states: map[string]*certState{"valid": {pair: until(day)}, "expired": {pair: until(-day)}, "pending": {pair: until(day), isSelfSigned: true}},
	}
	for _, name := range []string{"valid", "expired", "pending", "unknown"} {
		if _, err := k.ClientCertificate(name); (err == nil) != (name == "valid") {
			t.Errorf("ClientCertificate(%s) = %v", name, err)
		}
	}
}
