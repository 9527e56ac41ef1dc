package floatingcmd

import (
	"fmt"
	"io"
	"maps"
	"path/filepath"
	"slices"

	"quorumta/cmd/quorumta/cli"
	"quorumta/internal/keepalived"
	"quorumta/mail"
)

// PrintRestoreAdvice names the floating addresses in a backup, and the command that sets up each. A restore does not take
// them itself, because it may be a drill next to the running cluster. config is the path of the restored node's
// configuration, or "" if there is none yet.
func PrintRestoreAdvice(w io.Writer, routerIDs map[string]int, config string) {
	flag := ""
	if path, err := filepath.Abs(config); config != "" && err == nil && path != cli.DefaultConfig {
		flag = " --config " + path
	}
	for _, address := range slices.Sorted(maps.Keys(routerIDs)) {
		line := fmt.Sprintf("the cluster had the floating address %s, which a restore does not set up; "+
			"once the old nodes are gone, run quorumta cluster floating-address %s%s on each new node, or devices cannot connect",
			address, keepalived.FormatArguments(address, routerIDs[address]), flag)
		fmt.Fprintln(w, mail.Printable(line))
	}
}
