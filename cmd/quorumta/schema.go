package main

import (
	"fmt"

	"quorumta/cmd/quorumta/console"
	"quorumta/internal/config"
)

// schemaCmd implements "quorumta schema".
type schemaCmd struct{}

// Run prints the JSON Schema of the configuration file.
func (schemaCmd) Run(s console.Streams) error {
	text, err := config.Schema().JSON("quorumta configuration")
	if err != nil {
		return err
	}
	_, err = fmt.Fprintf(s.Out, "%s\n", text)
	return err
}
