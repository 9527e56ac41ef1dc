package main

import (
	"fmt"

	"quorumta/cmd/quorumta/cli"
	"quorumta/config"
)

// schemaCmd implements "quorumta schema".
type schemaCmd struct{}

// Run prints the JSON Schema of the configuration file.
func (schemaCmd) Run(s cli.Streams) error {
	text, err := config.Schema().JSON("quorumta configuration")
	if err != nil {
		return err
	}
	_, err = fmt.Fprintf(s.Out, "%s\n", text)
	return err
}
