package clustercmd

import (
	"io"
	"net/http"
	"testing"

	"quorumta/admin/api"
)

func TestHeapProfile(t *testing.T) {
	recordWith := func(status int, response string) ([]byte, error) {
		node := http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Content-Type", "application/json")
			w.WriteHeader(status)
			_, _ = io.WriteString(w, response)
		})
		c := profileCmd{Type: "heap"}
		return c.record(t.Context(), api.NewInProcessClient(node))
	}
	_, err := recordWith(http.StatusForbidden, `{"code": "permission_denied", "message": "needs the admin role"}`)
	if err == nil || err.Error() != "needs the admin role" {
		t.Errorf("missing role: got %v, want the node's error", err)
	}
	if got, err := recordWith(http.StatusOK, `{"snapshot": "aGVhcA=="}`); err != nil || string(got) != "heap" {
		t.Errorf("current node: got %q, %v; want its snapshot", got, err)
	}
}
