package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/alecthomas/kong"

	"quorumta/admin/api"
	"quorumta/mail"
)

// PrintResult prints the result of a command that changes something: as JSON, or as text unless that is "". Skipped
// items and warnings go to standard error. It returns err, the command's error, so that the exit status is the same
// for both formats.
func PrintResult(s Streams, asJSON bool, result api.Result, text string, err error) error {
	var writeErr error
	if asJSON {
		if err != nil {
			result.Error = cmp.Or(result.Error, err.Error())
		}
		writeErr = PrintJSON(s.Out, result)
	} else if text != "" {
		_, writeErr = fmt.Fprintln(s.Out, text)
	}
	for _, line := range result.Notes() {
		fmt.Fprintln(s.Err, mail.Printable(line))
	}
	return cmp.Or(err, writeErr)
}

// RunChange sends a request that changes something to the target node and prints its result. The text output is
// confirmation, and only if the request has succeeded and has not just warned that nothing matches.
func RunChange(ctx context.Context, t *Target, s Streams, confirmation string, request func(*api.Client, context.Context) (api.Result, error)) error {
	client, err := t.Dial()
	if err != nil {
		return err
	}
	defer client.Close()
	result, err := request(client, ctx)
	if err != nil || (result.Matched == 0 && len(result.Warnings) > 0) {
		confirmation = ""
	} else if result.Matched == 1 && result.Changed == 0 && len(result.Skipped) == 1 && len(result.Skipped[0].IDs) == 0 && !t.JSON {
		confirmation = UnchangedPrefix + " " + result.Skipped[0].Reason
		result.Skipped = nil
	}
	return PrintResult(s, t.JSON, result, confirmation, err)
}

// RejectEmpty returns an error if one of the named flags was given an empty value, as an unset shell variable
// produces. Treating it like an absent flag would affect more than intended. Call it from a Validate method.
func RejectEmpty(k *kong.Context, names ...string) error {
	for _, p := range k.Path {
		if p.Flag == nil || !slices.Contains(names, p.Flag.Name) {
			continue
		}
		values, repeatable := p.Flag.Target.Interface().([]string)
		if !repeatable {
			values = []string{p.Flag.Target.String()}
		}
		if len(values) > 0 && !slices.ContainsFunc(values, func(v string) bool { return strings.TrimSpace(v) == "" }) {
			continue
		}
		if p.Flag.Name == "sender" {
			return errors.New("--sender must not be empty; use '<>' for the null sender, or omit the flag to select all senders")
		}
		return fmt.Errorf("--%s must not be empty; give a value or omit the flag", p.Flag.Name)
	}
	return nil
}
