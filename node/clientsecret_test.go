package node

import (
	"path/filepath"
	"testing"

	"quorumta/config"
	"quorumta/toolchain/compile"
)

// A secret that was edited for another provider must not reach the token server of the running settings.
func TestClientSecretIsReadWithTheSettings(t *testing.T) {
	t.Parallel()
	f := newPreviewFixture(t)
	for path, followsEdits := range map[string]bool{"secret": false, filepath.Join(f.dir, "secret"): true} {
		f.write(t, "secret", []byte("old\n"))
		text := configText(t, `transports: [{name: smtp, smtp: {auth: {hosts: [smart.example], user: relay, `+
			`oauth: {provider: microsoft, tenant: corp, client_id: id, client_secret_file: `+path+`}}}}]`)
		file, err := config.LoadText(text, filepath.Join(f.dir, "quorumta.yaml"), config.Options{})
		if err != nil {
			t.Fatal(err)
		}
		client := compile.OAuthClients(file)["smtp"]
		digest := func() string {
			credentials, err := client.Load()
			if err != nil {
				t.Fatal(err)
			}
			return credentials.Digest()
		}
		before := digest()
		f.write(t, "secret", []byte("new\n"))
		if changed := digest() != before; changed != followsEdits {
			t.Errorf("%s: the client uses the edited secret: %t, want %t", path, changed, followsEdits)
		}
	}
}
