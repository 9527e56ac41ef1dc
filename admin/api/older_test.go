package api

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

// An older node lacks some procedures.
func TestResponsesOfAnOlderNode(t *testing.T) {
	node := httptest.NewTestServer(t, http.NotFoundHandler())
	c := &Client{baseURL: "http://node", http: node.Client()}
	if _, err := c.FindAccess(t.Context(), nil, false); err == nil || !strings.Contains(err.Error(), "upgrade it") {
		t.Errorf("FindAccess() = %v, want the advice to upgrade the node", err)
	}
}
