package compile

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"quorumta/config/strict"
)

func TestInvalidApplicationNamesInTableAreNamed(t *testing.T) {
	path := filepath.Join(t.TempDir(), "apps")
	if err := os.WriteFile(path, []byte("10.20.1.2/32 Billing\n10.20.1.3/32 crm_prod\n10.20.1.4/32 shop # the web shop\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	f, _ := relayPolicy(t, `{name: names, application: "${lookups.apps.find(client.ip)}"}`,
		"routers:", "lookups: [{name: apps, form: nets, file: "+path+"}]\nrouters:")
	got := strict.Lines(newTableReview(f, nil).tableFindings(false))
	if want := []string{"apps:2: rule names", "apps:3: rule names"}; !slices.EqualFunc(got, want, strings.Contains) {
		t.Errorf("tableFindings() = %q, want %q", got, want)
	}
}
