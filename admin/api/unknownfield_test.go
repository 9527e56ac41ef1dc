package api

import (
	"errors"
	"io"
	"net/http"
	"strings"
	"testing"
)

func TestFieldThatAnOlderNodeLacksAdvisesAnUpgrade(t *testing.T) {
	for message, advises := range map[string]bool{
		`unmarshal message: invalid JSON: json: unknown field \"application\"`: true,
		`the name is invalid`: false,
	} {
		node := http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Content-Type", "application/json")
			w.WriteHeader(http.StatusBadRequest)
			_, _ = io.WriteString(w, `{"code": "invalid_argument", "message": "`+message+`"}`)
		})
		_, err := NewInProcessClient(node).Call(t.Context(), ProcApplicationList, ApplicationsRequest{Name: "shop"})
		if !errors.Is(err, ErrInvalidRequest) || strings.Contains(err.Error(), `option "application" of this request; upgrade it`) != advises {
			t.Errorf("after %s: error = %v, want an invalid request with the advice to upgrade: %t", message, err, advises)
		}
	}
}
