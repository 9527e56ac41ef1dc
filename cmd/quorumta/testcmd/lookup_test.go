package testcmd

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"quorumta/cmd/quorumta/cli"
)

// The result includes the entry that matched.
func TestLookup(t *testing.T) {
	path := writeConfig(t, file+"lookups:\n  - {name: access, file: access, tag: \"From:\"}\n  - {name: pairs, pairs: \"a=b\"}\n")
	table := filepath.Join(filepath.Dir(path), "access")
	if err := os.WriteFile(table, []byte("To:pills.test OK\nFrom:pills.test  REJECT no pills\n"), 0o644); err != nil {
		t.Fatal(err)
	}
	for _, x := range []struct {
		c    lookupCmd
		want string
		err  error
	}{
		{lookupCmd{Name: "access", Key: "Ann@Pills.Test"}, "REJECT no pills\n  matched key pills.test, " + table + ":2\n", nil},
		{lookupCmd{Name: "access", Key: "ann@pills.test", Get: true}, "not found\n", exitNotFound},
		{lookupCmd{Name: "access", Key: "pills.test", JSON: true}, `"line": 2`, nil},
		{lookupCmd{Name: "pairs", Key: "a"}, "b\n  matched key a\n", nil},
		{lookupCmd{Name: "acess", Key: "a"}, "", cli.UsageError{Text: "no lookup named acess is defined in " + path}},
	} {
		var out bytes.Buffer
		x.c.Config = path
		err := x.c.Run(t.Context(), cli.Streams{Out: &out, Err: &out})
		if !errors.Is(err, x.err) || !strings.Contains(out.String(), x.want) {
			t.Errorf("Run(%+v) = %v, want %v and %q in\n%s", x.c, err, x.err, x.want, out.String())
		}
	}
}
