package main

import (
	"fmt"
	"reflect"
	"strings"

	"github.com/alecthomas/kong"

	"quorumta/internal/system/duration"
)

// parseArgs parses a command line. It refuses a single-value flag that is repeated with another value, because kong
// would use only the last one.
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
		value := strings.TrimPrefix(args[len(args)-len(p.Remainder())-1], "--"+p.Flag.Name+"=")
		if first, repeated := given[p.Flag]; repeated && first != value {
			return nil, fmt.Errorf("--%s can be given only once, because it takes a single value (see %s --help)", p.Flag.Name, k.Selected().FullPath())
		}
		given[p.Flag] = value
	}
	return k, nil
}

// ignoredFlagWarning returns a warning if a flag was given that has no effect, or "" otherwise.
func ignoredFlagWarning(k *kong.Context) string {
	given := map[string]string{}
	for _, p := range k.Path {
		if p.Flag != nil {
			given[p.Flag.Name] = p.Flag.Target.String()
		}
	}
	switch {
	case given["credentials"] != "" && given["admin"] == "":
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
	d, err := duration.Parse(text)
	target.SetInt(int64(d))
	return err
}
