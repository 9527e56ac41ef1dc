package compile

import (
	"fmt"
	"io/fs"
	"os"

	"quorumta/config"
	"quorumta/config/strict"
)

// ReadableSecretWarnings returns warnings about secrets in world-readable configuration files.
func ReadableSecretWarnings(f *config.File) (out []strict.Finding) {
	worldReadable := map[string]fs.FileMode{}
	for _, name := range f.Files() {
		if info, err := os.Stat(name); err == nil && info.Mode().Perm()&0o004 != 0 {
			worldReadable[name] = info.Mode().Perm()
		}
	}
	if len(worldReadable) == 0 { // locating a secret parses the configuration again
		return nil
	}
	for _, s := range f.InlineSecrets() {
		mode, open := worldReadable[f.FileContaining(s.Key)]
		if s.Indirect || !open {
			continue
		}
		text := fmt.Sprintf("the configuration contains %s here but is readable by all local users (mode %o); restrict it with chmod 640", s.Description, mode)
		if s.FileKey != "" {
			text += " or move the password to a file named by " + s.FileKey
		}
		out = append(out, f.FindingAt(s.Key, text))
	}
	return out
}
