package initcmd

import (
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"

	"quorumta/config"
)

// warnOfMissingKeys prints a warning if this machine lacks the key file or key command that the configuration at path
// names. It does not run the command, which may need the node's user and environment.
func warnOfMissingKeys(ctx context.Context, w io.Writer, path string) {
	text, err := os.ReadFile(path)
	if err != nil {
		return
	}
	f, _ := config.DecodeLeniently(nil, text, path, "") // the node reports errors when it starts
	if f == nil {
		return
	}
	if command := f.Encryption.KeyCommand; len(command) > 0 {
		_, err = exec.LookPath(command[0])
	} else {
		_, err = f.Encryption.Source().Load(ctx)
	}
	if err != nil {
		fmt.Fprintf(w, "warning: %v; encryption keys are never sent to a joining node, so install them as on the other full nodes. Until then, this node accepts no mail\n", err)
	}
}
