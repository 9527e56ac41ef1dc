package clustering

import (
	"encoding/json"
	"io"
	"net/http"
	"strings"
	"testing"

	"quorumta/internal/admin/api"
)

func TestCPUProfileOfOlderNodeIsNotTakenForHeapProfile(t *testing.T) {
	recordWith := func(response string) ([]byte, error) {
		node := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			var q api.ProfileRequest
			if err := json.NewDecoder(r.Body).Decode(&q); err != nil || q.Seconds == 0 {
				t.Errorf("request = %+v, %v; want a duration, which older nodes require", q, err)
			}
			w.Header().Set("Content-Type", "application/json")
			_, _ = io.WriteString(w, response)
		})
		c := profileCmd{Type: "heap"}
		return c.record(t.Context(), api.NewInProcessClient(node))
	}
	if got, err := recordWith(`{"cpu": "Y3B1"}`); err == nil || !strings.Contains(err.Error(), "until it is upgraded") {
		t.Errorf("older node: got %q, %v; want the advice to upgrade", got, err)
	}
	if got, err := recordWith(`{"snapshot": "aGVhcA=="}`); err != nil || string(got) != "heap" {
		t.Errorf("current node: got %q, %v; want its snapshot", got, err)
	}
}
