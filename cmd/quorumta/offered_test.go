package main

import (
	"errors"
	"fmt"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/alecthomas/kong"

	"quorumta/admin/api"
	"quorumta/cmd/quorumta/cli"
	"quorumta/test/compat"
)

// Every command of an earlier release still exists, with its arguments and flags.
func TestOfferedCommands(t *testing.T) {
	t.Parallel()
	parser, err := kong.New(new(rootCommand), kong.Name("quorumta"), kong.Vars{"version": ""})
	if err != nil {
		t.Fatal(err)
	}
	compat.Check(t, "../../test/compat/testdata/commands.txt", commandItems(parser.Model.Node, "quorumta"),
		// The manual does not show this flag.
		compat.Change{Old: `quorumta apply --preview-time: duration, default "2s"`, New: "quorumta apply --preview-time: duration"},
		compat.Change{Old: `quorumta cluster config push --preview-time: duration, default "2s"`, New: "quorumta cluster config push --preview-time: duration"},
	)
}

// Exit statuses do not change, because scripts depend on them.
func TestOfferedStatuses(t *testing.T) {
	t.Parallel()
	for want, err := range map[int]error{
		0: nil, 1: errors.New("failed"), 2: cli.UsageError{Text: "no such flag"}, 75: fmt.Errorf("ask: %w", api.ErrNoQuorum),
	} {
		if got := cli.ExitStatus(err); got != want {
			t.Errorf("Status(%v) = %d, want %d", err, got, want)
		}
	}
}

// commandItems lists a command and its subcommands with their arguments and flags.
func commandItems(n *kong.Node, name string) (items []string) {
	if n.Leaf() {
		items = append(items, name)
	}
	for i, a := range n.Positional {
		items = append(items, valueItems(fmt.Sprintf("%s argument %d", name, i+1), a)...)
	}
	for _, f := range n.Flags {
		long := name + " --" + f.Name
		items = append(items, valueItems(long, f.Value)...)
		if f.Short != 0 {
			items = append(items, fmt.Sprintf("%s -%c: --%s", name, f.Short, f.Name))
		}
		for _, alias := range f.Aliases {
			items = append(items, valueItems(name+" --"+alias, f.Value)...)
		}
		for _, variable := range f.Envs {
			items = append(items, fmt.Sprintf("%s $%s: --%s", name, variable, f.Name))
		}
		if f.Tag.Negatable != "" {
			items = append(items, name+" --no-"+f.Name)
		}
	}
	for _, child := range n.Children {
		items = append(items, commandItems(child, name+" "+child.Name)...)
	}
	return items
}

// valueItems lists the format of a flag or argument, and its enumerated values if any.
func valueItems(name string, v *kong.Value) []string {
	form := []string{formOf(v.Target.Type())}
	if v.Tag.Type != "" {
		form = append(form, v.Tag.Type)
	}
	if v.Required {
		form = append(form, "required")
	}
	if v.HasDefault {
		form = append(form, fmt.Sprintf("default %q", v.Default))
	}
	items := []string{name + ": " + strings.Join(form, ", ")}
	if v.Enum != "" {
		for word := range v.EnumMap() {
			items = append(items, name+"="+word)
		}
	}
	return items
}

// formOf describes how a value is written, independently of the name of its Go type.
func formOf(of reflect.Type) string {
	switch {
	case of == reflect.TypeFor[time.Duration]():
		return "duration"
	case of.Kind() == reflect.Slice:
		return "list of " + formOf(of.Elem())
	case of.Kind() == reflect.Pointer:
		return formOf(of.Elem())
	}
	return of.Kind().String()
}
