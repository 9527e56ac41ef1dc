package queuecmd

import (
	"strings"
	"testing"

	"quorumta/admin/api"
)

func TestPrintSandbox(t *testing.T) {
	for want, s := range map[string]*api.Sandbox{
		"":                                 nil,
		"sandbox of qa: mail is dropped\n": {Application: "qa"},
		"sandbox of qa: mail for recipients outside a.example goes to qa@a.example, once\n": {
			Application: "qa", To: "qa@a.example", Except: []string{"a.example"},
		},
	} {
		var out strings.Builder
		printSandbox(&out, s)
		if out.String() != want {
			t.Errorf("printSandbox(%+v) prints %q, want %q", s, out.String(), want)
		}
	}
}
