package queuecmd

import (
	"io"
	"net/http"
	"strings"
	"testing"

	"quorumta/admin/api"
	"quorumta/cmd/quorumta/cli"
)

func TestOlderNodeCausesNoErrorAboutPartialMatches(t *testing.T) {
	for code, status := range map[string]int{"invalid_argument": http.StatusBadRequest, "internal": http.StatusInternalServerError} {
		node := http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Content-Type", "application/json")
			w.WriteHeader(status)
			_, _ = io.WriteString(w, `{"code": "`+code+`", "message": "no"}`)
		})
		var out strings.Builder
		c := searchCmd{Limit: 25, Text: []string{"harbour"}}
		err := c.showPartial(t.Context(), api.NewInProcessClient(node), cli.Streams{Out: &out, Err: &out}, &api.Search{}, nil)
		if err != nil || (out.Len() == 0) != (status == http.StatusBadRequest) {
			t.Errorf("after the error %s, showPartial() = %v and printed %q", code, err, &out)
		}
	}
}
