package sandbox

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"quorumta/config"
	"quorumta/internal/testenv"
)

// layout creates a configuration whose key command records its user and group in the file "record".
const layout = `umask 022; chmod 755 . ..; mkdir etc bin other
install -m 666 /dev/null record; install -m 600 /dev/null etc/key
printf '#!/bin/sh\necho $(id -un):$(id -gn) >%s/record\n' "$PWD" >bin/keys; chmod 755 bin/keys
cat >etc/quorumta.yaml <<END
node: n1
hostname: mx.corp.example
postmaster: ops@corp.example
cluster: {members: {n1: "127.0.0.1:7900"}, tls: {ca: key, cert: key, key: key}}
routers: [{name: out, hosts: [out.example]}]
encryption: {key_command: [$PWD/bin/keys]}
END
add() { echo "$1" >>etc/quorumta.yaml; }
`

func TestRootRunsNoCommandThatOthersCanChange(t *testing.T) {
	testenv.RequireRoot(t, "it runs commands as other users")
	const service, refused = "daemon:daemon", ""
	for change, want := range map[string]string{
		"":                                          "root:root",
		"add 'user: daemon'":                        service,
		"chown daemon etc/quorumta.yaml":            service,
		"chown daemon etc":                          service,
		"chown daemon .":                            service,
		"chown daemon etc; add 'user: root'":        service,
		"chown daemon etc; add 'user: bin'":         service,
		"chown daemon etc; add 'user: daemon:root'": service,
		"chown daemon bin/keys":                     service,
		`chown daemon bin/keys; sed -i 's|command: \[|&/bin/sh, |' etc/quorumta.yaml`:      service,
		"chown daemon other; mv etc/quorumta.yaml other; ln -s ../other/quorumta.yaml etc": service,
		"chgrp daemon etc; chmod g+w etc; add 'user: daemon'":                              service,
		"chgrp daemon etc; chmod g+w etc; add 'user: bin'":                                 refused,
		"chgrp daemon etc; chmod g+w etc":                                                  refused,
		"chmod o+w etc/quorumta.yaml":                                                      refused,
		"chown daemon etc; chown bin etc/quorumta.yaml":                                    refused,
	} {
		dir := t.TempDir()
		setup := exec.CommandContext(t.Context(), "/bin/sh", "-ec", layout+change)
		setup.Dir = dir
		if out, err := setup.CombinedOutput(); err != nil {
			t.Fatalf("%s: %v: %s", change, err, out)
		}
		f, err := config.Load(filepath.Join(dir, "etc/quorumta.yaml"), "")
		if err != nil {
			t.Fatal(err)
		}
		_, err = KeySource(f).Load(t.Context()) // it fails in any case, because the command prints no key
		record, _ := os.ReadFile(filepath.Join(dir, "record"))
		if got := strings.TrimSpace(string(record)); got != want || (want == refused && !strings.Contains(err.Error(), "can modify "+dir)) {
			t.Errorf("after %q, the command ran as %q, want %q: %v", change, got, want, err)
		}
	}
}
