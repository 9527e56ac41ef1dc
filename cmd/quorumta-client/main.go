// Command quorumta-client is a sendmail replacement that submits mail from local programs to quorumta nodes.
// It runs once per message, so it is kept small to start quickly.
package main

import (
	"os"

	"quorumta/cmd/quorumta-client/called"
)

func main() { os.Exit(called.Run(os.Args)) }
