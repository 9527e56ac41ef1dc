package api

import (
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

// An older node reports no counts, and lacks some procedures.
func TestResponsesOfAnOlderNode(t *testing.T) {
	mux := http.NewServeMux()
	mux.HandleFunc("/v1/ClusterRemove", func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		_, _ = io.WriteString(w, "{}")
	})
	node := httptest.NewServer(mux)
	defer node.Close()
	c := &Client{baseURL: node.URL, http: node.Client()}
	if done, err := c.RemoveMember(t.Context(), RemoveRequest{Node: "n2"}); err != nil || done.Changed != 1 {
		t.Errorf("Remove() = %+v, %v, want one change", done, err)
	}
	if _, err := c.FindAccess(t.Context(), nil, false); err == nil || !strings.Contains(err.Error(), "upgrade it") {
		t.Errorf("FindAccess() = %v, want the advice to upgrade the node", err)
	}
}
