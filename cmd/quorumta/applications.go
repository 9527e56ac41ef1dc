package main

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"slices"
	"time"

	"quorumta/cmd/quorumta/cli"
	"quorumta/config"
	"quorumta/internal/textfile"
	"quorumta/sendapi/keys"
)

// apiCommands holds the subcommands of "quorumta api".
type apiCommands struct {
	Key apiKeyCmd `cmd:"" help:"Generate an API key for the file that api.keys names. For an application with an entry, prefer \"app credential add\"." example:"quorumta api key billing --add /etc/quorumta/api.keys"`
}

type apiKeyCmd struct {
	Name   string `arg:"" help:"Name of the application: lowercase letters, digits, hyphens and dots."`
	Add    string `help:"Append the new key's hash to this file. Use the path from the \"api.keys\" setting. By default, the command prints the key and a line for you to add to the file." placeholder:"FILE"`
	Ensure bool   `help:"With --add: generate no key if the file already has one for this application."`
	JSON   bool   `help:"Print the output as JSON." name:"json"`
}

// apiKeyResult is the output of "api key --json". Key and Line are absent if the application already had a key.
type apiKeyResult struct {
	Name string `json:"name"`
	Key  string `json:"key,omitempty"`
	Line string `json:"line,omitempty"`
	cli.ChangeResult
}

// Run generates an API key and prints it. Only the key's hash is ever stored. With --add, it appends the hash to that
// file, unless the file already has a key for the name.
func (c *apiKeyCmd) Run(s cli.Streams) error {
	key, line, err := keys.Generate(c.Name, cli.CurrentUser()+", "+time.Now().UTC().Format(time.DateOnly))
	if err != nil {
		return cli.UsageError{Text: c.Name + ": " + err.Error()}
	}
	result := apiKeyResult{Name: c.Name, Key: key, Line: line}
	text := key
	exists, err := c.hasKey()
	if err != nil {
		return err
	}
	switch {
	case c.Add == "":
		text += "\n" + line
	case exists:
		result = apiKeyResult{Name: c.Name, ChangeResult: cli.ResultIfChanged(false)}
		text = ""
		fmt.Fprintln(s.Err, cli.UnchangedPrefix, c.Add, "already has a key for", c.Name)
	default:
		result.ChangeResult = cli.ResultIfChanged(true)
		err = c.appendLine(line)
		if err == nil && config.ReadDirectoryState(c.Add) != nil {
			fmt.Fprintln(s.Err, "to make the key valid on all nodes, run quorumta apply", c.Add)
		}
	}
	switch {
	case err == nil && c.JSON:
		err = cli.PrintJSON(s.Out, result)
	case err == nil && text != "":
		_, err = fmt.Fprintln(s.Out, text)
	}
	return err
}

// hasKey reports whether --ensure is set and the key file has a key for the application.
func (c *apiKeyCmd) hasKey() (bool, error) {
	if !c.Ensure {
		return false, nil
	}
	if c.Add == "" {
		return false, cli.UsageError{Text: "--ensure requires --add FILE"}
	}
	text, err := textfile.Read(c.Add)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return false, fmt.Errorf("cannot read the key file: %w", err)
	}
	applications, _ := keys.Parse(text) // like the node, ignore invalid lines
	return slices.Contains(slices.Collect(maps.Values(applications)), c.Name), nil
}

// appendLine adds a line to the key file.
func (c *apiKeyCmd) appendLine(line string) error {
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
	err = errors.Join(err, f.Sync(), f.Close())
	if err != nil {
		return fmt.Errorf("cannot add the key to the key file: %w", err)
	}
	return nil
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
