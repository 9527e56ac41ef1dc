package compile

import (
	"strings"

	"quorumta/admin/webui/auth"
	"quorumta/config"
	"quorumta/internal/textfile"
	"quorumta/sendapi/keys"
)

// CredentialFileWarnings returns warnings about invalid lines in the API key file and the web UI password file.
func CredentialFileWarnings(f *config.File) (out []string) {
	for _, x := range []struct {
		path string
		read func([]byte) (map[string]string, error)
	}{{f.API.Keys, keys.Parse}, {f.Web.Passwords, auth.ReadHashes}} {
		if x.path == "" {
			continue
		}
		text, err := textfile.Read(x.path)
		if err == nil {
			_, err = x.read(text)
		}
		if err == nil {
			continue
		}
		for line := range strings.SplitSeq(err.Error(), "\n") {
			out = append(out, x.path+": "+line)
		}
	}
	return out
}
