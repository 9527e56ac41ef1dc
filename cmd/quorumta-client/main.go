// Command quorumta-client is a sendmail replacement that submits mail from local programs to quorumta nodes.
// It runs once per message, so it is kept small to start quickly.
package main

import (
	"os"

	"quorumta/sendmail"
)

func main() { os.Exit(sendmail.Run(os.Args)) }
