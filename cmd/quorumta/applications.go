package main

import (
	"errors"
	"fmt"
	"os"
	"time"

	"quorumta/cmd/quorumta/console"
	"quorumta/internal/api/keys"
)

// apiCommands holds the subcommands of "quorumta api".
type apiCommands struct {
	Key apiKeyCmd `cmd:"" help:"Generate an API key that an application can use to send mail."`
}

type apiKeyCmd struct {
	Name string `arg:"" help:"Name of the application: lowercase letters, digits, hyphens and dots."`
	Add  string `help:"Append the new key's hash to this file. Use the path from the \"api.keys\" setting. By default, the command prints the key and a line for you to add to the file." placeholder:"FILE"`
}

// Run generates an API key and prints it. Only the key's hash is ever stored.
func (c *apiKeyCmd) Run(s console.Streams) error {
	key, line, err := keys.New(c.Name, console.Whoami()+", "+time.Now().UTC().Format(time.DateOnly))
	if err != nil {
		return console.UsageError{Text: c.Name + ": " + err.Error()}
	}
	if c.Add == "" {
		_, err = fmt.Fprintf(s.Out, "%s\n%s\n", key, line)
		return err
	}
	// The node must be able to read the file as its own user. It can be world-readable, because the hash of a
	// long random key reveals nothing.
	f, err := os.OpenFile(c.Add, os.O_APPEND|os.O_CREATE|os.O_RDWR, 0o644)
	if err != nil {
		return fmt.Errorf("cannot add the key to the key file: %w", err)
	}
	if end := make([]byte, 1); readLastByte(f, end) && end[0] != '\n' {
		line = "\n" + line
	}
	_, err = f.WriteString(line + "\n")
	if err = errors.Join(err, f.Sync(), f.Close()); err != nil {
		return fmt.Errorf("cannot add the key to the key file: %w", err)
	}
	_, err = fmt.Fprintln(s.Out, key)
	return err
}

// readLastByte reads the last byte of f into last. It returns false if the file is empty or cannot be read.
func readLastByte(f *os.File, last []byte) bool {
	info, err := f.Stat()
	if err != nil || info.Size() == 0 {
		return false
	}
	_, err = f.ReadAt(last, info.Size()-1)
	return err == nil
}
