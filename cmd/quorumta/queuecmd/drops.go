package queuecmd

import (
	"fmt"
	"slices"

	"quorumta/admin/api"
	"quorumta/cmd/quorumta/cli"
	"quorumta/mail"
)

// printDrops tells of the mail in drop directories that a listing or count omits. That is no failure, because the output
// is still true of the queue, and monitoring must keep working while a quota is exceeded.
func printDrops(s cli.Streams, drops *api.DropReport) {
	for _, line := range slices.Concat(drops.Warnings(), drops.FileLines()) {
		fmt.Fprintln(s.Err, mail.Printable(line))
	}
}
