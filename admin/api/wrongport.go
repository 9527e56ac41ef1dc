package api

import (
	"crypto/tls"
	"errors"
	"net/http"
)

// adminPortAdvice says which port a client needs.
const adminPortAdvice = "use the node's admin port (admin.listen in its configuration, 7980 by default)"

// errNoAdminAPI means that an HTTPS server has none of the admin API's procedures.
var errNoAdminAPI = errors.New("this address does not serve the admin API, so it is probably the port for traffic between nodes")

// adminTransport tells a server without the admin API from an older node. Both reply to a request with 404.
type adminTransport struct{ *http.Transport }

// RoundTrip implements http.RoundTripper. After a 404 that no procedure has sent, it probes for a procedure that every
// version has, and returns errNoAdminAPI if that is missing too.
func (t adminTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	response, err := t.Transport.RoundTrip(r)
	if err != nil || response.StatusCode != http.StatusNotFound || response.Header.Get("Content-Type") == "application/json" { // an error of a procedure
		return response, err
	}
	probe := r.Clone(r.Context())
	probe.Method = http.MethodGet
	probe.URL.Path = "/v1/ClusterStatus" // all versions have it, and GET does not run it
	probe.Body = nil
	probe.GetBody = nil
	probe.ContentLength = 0
	other, err := t.Transport.RoundTrip(probe)
	if err != nil {
		return response, nil
	}
	_ = other.Body.Close()
	if other.StatusCode != http.StatusNotFound {
		return response, nil
	}
	_ = response.Body.Close() // it is not read
	return nil, errNoAdminAPI
}

// describeOtherService describes the service that answered in place of the admin API, or returns "" if err shows none.
func describeOtherService(err error) string {
	header, notTLS := errors.AsType[tls.RecordHeaderError](err)
	switch greeting := string(header.RecordHeader[:3]); {
	case notTLS && (greeting == "220" || greeting == "421" || greeting == "554"):
		return "this address is an SMTP port"
	case errors.Is(err, http.ErrSchemeMismatch):
		return "this address serves plain HTTP, as the metrics port does"
	case notTLS:
		return "the service at this address does not use TLS"
	case errors.Is(err, errNoAdminAPI):
		return errNoAdminAPI.Error()
	}
	return ""
}
