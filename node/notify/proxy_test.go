package notify

import (
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"
)

func TestRefusalByAProxyIsNamed(t *testing.T) {
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusProxyAuthRequired) }))
	defer proxy.Close()
	transport := webhookChannel{}.newTransport(nil)
	transport.Proxy = func(*http.Request) (*url.URL, error) { return url.Parse(proxy.URL) }
	_, err := (&http.Client{Transport: transport}).Get("https://s3cret.example/s3cret")
	if got := withoutURL(err).Error(); !strings.Contains(got, "407") || strings.Contains(got, "s3cret") {
		t.Errorf("got %q, want the status and no URL", got)
	}
}
