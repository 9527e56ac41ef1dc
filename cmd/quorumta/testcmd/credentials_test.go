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

// Mail that is routed, but that the node would defer because a file is missing or invalid, makes "test address" fail.
func TestAddressFailsForMissingFiles(t *testing.T) {
	const computed = `dkim: [{name: ours, if: 'from.domain == "corp.example"', selector: '"s1"', key: 'from.domain + ".pem"'}]`
	for name, x := range map[string]struct {
		smtp, more string
		flags      messageFlags
		status     int
		want       string
	}{
		"computed key":            {"{}", computed, messageFlags{Sender: "ann@corp.example"}, 1, "corp.example.pem"},
		"key for the From header": {"{}", computed, messageFlags{Header: []string{"From: Ann <ann@corp.example>"}}, 1, "corp.example.pem"},
		"key of another domain":   {"{}", computed, messageFlags{Sender: "ann@else.example"}, 0, "→ delivered"},
		"optional key": {
			"{}", strings.Replace(computed, "name:", "optional: true, name:", 1), messageFlags{Sender: "ann@corp.example"}, 0, "→ delivered",
		},
		"constant key":            {"{}", `dkim: [{name: ours, selector: '"s1"', key: '"gone.pem"'}]`, messageFlags{}, 1, "gone.pem"},
		"password":                {"{auth: [{hosts: ['*.far.example'], user: u, password_file: empty}]}", "", messageFlags{}, 1, "is empty"},
		"password of other hosts": {"{auth: [{hosts: [relay.example], user: u, password_file: empty}]}", "", messageFlags{}, 0, "→ delivered"},
		"client certificate":      {"{tls: {cert: n1.pem, key: n1.key}}", "", messageFlags{}, 1, "client certificate"},
	} {
		path := routedFile(t)
		text := strings.Replace(routed, "transports: [", "transports: [{name: smtp, smtp: "+x.smtp+"}, ", 1) + x.more
		if err := errors.Join(os.WriteFile(path, []byte(text), 0o600), os.WriteFile(filepath.Join(filepath.Dir(path), "empty"), nil, 0o600)); err != nil {
			t.Fatal(err)
		}
		var out bytes.Buffer
		c := addressCmd{Address: "bob@far.example", messageFlags: x.flags, Config: path}
		err := c.Run(t.Context(), cli.Streams{Out: &out, Err: t.Output()})
		if got := out.String(); cli.ExitStatus(err) != x.status || !strings.Contains(got, x.want) || strings.Contains(got, "→ defers") != (x.status == 1) {
			t.Errorf("%s: Run() = %v, want status %d and %q in\n%s", name, err, x.status, x.want, got)
		}
	}
}
