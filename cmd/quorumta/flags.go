package main

import (
	"fmt"
	"reflect"
	"slices"
	"strings"

	"github.com/alecthomas/kong"

	"quorumta/internal/timeutil"
)

// parseArgs parses a command line. The last value of a repeated flag counts, so that the caller of a wrapper can override
// its defaults, unless that would drop a filter or an item of a list.
func parseArgs(parser *kong.Kong, args []string) (*kong.Context, error) {
	k, err := parser.Parse(args)
	if err != nil {
		return nil, err
	}
	given := map[*kong.Flag]string{}
	for _, p := range k.Path {
		if p.Flag == nil || p.Resolved || p.Flag.IsCumulative() || p.Flag.IsBool() {
			continue
		}
		value := flagValue(p.Flag, args[len(args)-len(p.Remainder())-1])
		previous, repeated := given[p.Flag]
		given[p.Flag] = value
		if !repeated || previous == value {
			continue
		}
		if suggestsList(k.Command(), p.Flag.Name) {
			return nil, fmt.Errorf("--%s can be given only once, because it takes a single value (see %s --help)", p.Flag.Name, k.Selected().FullPath())
		}
		if p.Flag.Tag.Type == "existingfile" { // kong ignores such a value if the flag is already set
			p.Flag.Set = false
			if err := p.Flag.Parse(kong.ScanFromTokens(kong.Token{Type: kong.FlagValueToken, Value: value}), p.Flag.Target); err != nil {
				return nil, err
			}
		}
	}
	return k, nil
}

// flagValue returns the value in the last argument that a flag has consumed.
func flagValue(flag *kong.Flag, arg string) string {
	for _, name := range append([]string{flag.Name}, flag.Aliases...) {
		if value, ok := strings.CutPrefix(arg, "--"+name+"="); ok {
			return value
		}
	}
	return arg
}

// filterFlags are the single-value flags that select mail, events or sessions.
var filterFlags = []string{
	"age", "app", "client", "domain", "encryption-key", "id", "if", "login", "month", "next-hop", "recipient", "search", "sender", "show", "since",
	"state", "stop", "until",
}

// suggestsList reports whether a user who repeats a flag of a command probably wants all of its values to count.
func suggestsList(command, flag string) bool {
	group, _, _ := strings.Cut(command, " ")
	switch group {
	case "init":
		return slices.Contains([]string{"smarthost", "postmaster", "alert-webhook", "alert-webhook-file"}, flag)
	case "rate":
		return flag == "rate"
	case "test": // the flags describe one message
		return false
	}
	return slices.Contains(filterFlags, flag)
}

// ignoredFlagWarning returns a warning if a flag was given that has no effect, or "" otherwise. Scripts may pass
// --credentials on every host, so only a terminal gets that warning.
func ignoredFlagWarning(k *kong.Context, onTerminal bool) string {
	given := map[string]string{}
	for _, p := range k.Path {
		if p.Flag != nil {
			given[p.Flag.Name] = p.Flag.Target.String()
		}
	}
	switch {
	case onTerminal && given["credentials"] != "" && given["admin"] == "":
		return "--credentials has no effect without --admin; the command uses your access to the local admin socket"
	case given["for"] != "" && (given["type"] == "heap" || given["type"] == "goroutine"):
		return "--for has no effect on a " + given["type"] + " profile, which is a snapshot"
	}
	return ""
}

// decodeDuration parses the value of a flag of type time.Duration.
func decodeDuration(ctx *kong.DecodeContext, target reflect.Value) error {
	var text string
	if err := ctx.Scan.PopValueInto("duration", &text); err != nil {
		return err
	}
	d, err := timeutil.ParseDuration(text)
	target.SetInt(int64(d))
	return err
}
