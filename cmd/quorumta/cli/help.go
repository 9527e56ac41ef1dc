package cli

import (
	"errors"
	"fmt"
	"io"
	"reflect"
	"strings"
	"time"

	"github.com/alecthomas/kong"
)

// HelpCommand implements "quorumta help".
type HelpCommand struct {
	Command []string `arg:"" optional:"" help:"Command to describe, such as \"queue list\". Default: list all commands."`
}

// Run prints the same text as --help does for the named command.
func (c HelpCommand) Run(k *kong.Context) error {
	named, err := kong.Trace(k.Kong, c.Command)
	if err != nil {
		return err
	}
	if named.Error != nil {
		return UsageError{Text: fmt.Sprintf("%v (see %s)", named.Error, helpCommandLine(named))}
	}
	return named.PrintUsage(false)
}

// HelpFormat returns the parser option that lays out --help.
func HelpFormat() kong.Option { return kong.Help(printHelp) }

// printHelp lists only the top-level commands for the program itself, and all subcommands for a command.
func printHelp(o kong.HelpOptions, k *kong.Context) error {
	o.Compact = true
	o.FlagsLast = true
	o.WrapUpperBound = 120
	o.ValueFormatter = helpWithDefault
	o.NoExpandSubcommands = k.Selected() == nil
	for _, f := range k.Flags() {
		f.PlaceHolder = flagPlaceholder(f)
	}
	err := kong.DefaultHelpPrinter(o, k)
	if text := formatExamples(CommandExamples(k.Selected()), "\n"); err == nil && text != "" {
		_, err = fmt.Fprintf(k.Stdout, "\n%s\n", text) // not wrapped, so that it can be copied
	}
	return err
}

// ExplainUsage reports a command line that could not be parsed. If only the subcommand is missing, it
// lists the subcommands.
func ExplainUsage(w io.Writer, err error) {
	parse, ok := errors.AsType[*kong.ParseError](err)
	if !ok || parse.Context == nil {
		fmt.Fprintln(w, "quorumta:", err)
		return
	}
	k := parse.Context
	if n := k.Selected(); k.Error == nil && (n == nil || !n.Leaf()) {
		k.Stdout = w
		if k.PrintUsage(false) == nil {
			return
		}
	}
	if invalid := checkEnums(k); invalid != nil {
		err = invalid
	}
	fmt.Fprintf(w, "quorumta: %v (see %s)\n", err, helpCommandLine(k))
}

// checkEnums returns an error if an enumerated flag or argument has an unknown value. Unlike kong's error, it lists
// only the documented values.
func checkEnums(k *kong.Context) error {
	for _, p := range k.Path {
		v := p.Positional
		if p.Flag != nil {
			v = p.Flag.Value
		}
		if v == nil || v.Enum == "" || k.Error != nil {
			continue
		}
		given, isList := v.Target.Interface().([]string)
		if !isList {
			given = []string{fmt.Sprint(v.Target)}
		}
		for _, text := range given {
			if !v.EnumMap()[text] {
				return fmt.Errorf("%s must be one of %s, but is %q", v.ShortSummary(), strings.Join(enumValues(v), ", "), text)
			}
		}
	}
	return nil
}

// helpCommandLine returns the command line that prints the help for the selected command.
func helpCommandLine(k *kong.Context) string {
	if n := k.Selected(); n != nil {
		return k.Model.Name + " help " + n.Path()
	}
	return k.Model.Name + " help"
}

// flagPlaceholder returns the word that stands for a flag's value, such as FILE.
func flagPlaceholder(f *kong.Flag) string {
	switch {
	case f.PlaceHolder != "":
		return f.PlaceHolder
	case f.Tag.Type == "existingfile":
		return "FILE"
	case f.Target.Type() == reflect.TypeFor[time.Duration]():
		return "DURATION"
	case f.Target.CanInt() || f.Target.CanUint() || f.Target.CanFloat():
		return "N"
	}
	return strings.ToUpper(f.Name)
}

// helpWithDefault returns the help for a flag or argument, followed by its default value unless the text gives
// one.
func helpWithDefault(v *kong.Value) string {
	if v.Default == "" || strings.Contains(v.Help, "Default") {
		return v.Help
	}
	return v.Help + " Default: " + v.Default + "."
}
