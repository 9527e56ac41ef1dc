// Package manual writes manual pages, and completion for bash, zsh and fish, from the
// definitions of the program's own commands: what they say cannot differ from what it does.
package manual

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/alecthomas/kong"

	"quorumta/cmd/quorumta/console"
)

// Command is "manual".
type Command struct {
	Dir string `arg:"" help:"Directory to install into, such as /usr/local/share."`
}

// Run writes the files.
func (c Command) Run(k *kong.Context, s console.Streams) error {
	if err := Write(k.Model.Node, c.Dir); err != nil {
		return err
	}
	_, err := fmt.Fprintf(s.Out, "wrote man pages and bash, zsh and fish completion scripts under %s\n", c.Dir)
	return err
}

// Write writes the pages and completions of a program below a folder, where shells and
// man(1) look for them.
func Write(program *kong.Node, dir string) error {
	all := commands(program)
	files := map[string]string{}
	for name, text := range pages(program.Name, all) {
		files["man/man8/"+name+".8"] = text
	}
	files["man/man5/"+program.Name+".yaml.5"] = configuration(program.Name)
	for path, form := range map[string]string{
		"bash-completion/completions/": "bash.tmpl", "zsh/site-functions/_": "zsh.tmpl", "fish/vendor_completions.d/": "fish.tmpl",
	} {
		text, err := completion(form, program.Name, all)
		if err != nil {
			return err
		}
		files[path+program.Name+map[string]string{"fish.tmpl": ".fish"}[form]] = text
	}
	for name, text := range files {
		path := filepath.Join(dir, filepath.FromSlash(name))
		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
			return err
		}
		if err := os.WriteFile(path, []byte(text), 0o644); err != nil {
			return err
		}
	}
	return nil
}

// command is one of the program's, or a group of them, as pages and shells need it.
type command struct {
	// Path is how it is called, behind the program's name: "queue list"; "" is the program.
	Path, Help string
	// Detail is the long description, if any.
	Detail    string
	Arguments []*kong.Value
	Flags     []*kong.Flag
	// Below are the commands of a group.
	Below []command
	// Inherited are how many flags, at the beginning, are those of every command.
	Inherited int
}

// Name is the last word of how it is called.
func (c command) Name() string { return c.Path[strings.LastIndexByte(c.Path, ' ')+1:] }

// At is how it is called, with a blank before each word.
func (c command) At() string { return strings.TrimRight(" "+c.Path, " ") }

// commands are the program and all that it offers, each before what is below it.
func commands(n *kong.Node) []command {
	c := command{Path: n.Path(), Help: n.Help, Detail: n.Detail, Arguments: n.Positional}
	for _, group := range n.AllFlags(true) {
		c.Flags = append(c.Flags, group...)
	}
	if n.Parent != nil {
		for _, group := range n.Parent.AllFlags(true) {
			c.Inherited += len(group)
		}
	}
	var below []command
	for _, child := range n.Children {
		if !child.Hidden {
			found := commands(child)
			c.Below = append(c.Below, found[0])
			below = append(below, found...)
		}
	}
	return append([]command{c}, below...)
}

// values are what a flag or an argument may be, where that is a list.
func values(v *kong.Value) []string {
	if v.Enum == "" {
		return nil
	}
	return slices.DeleteFunc(v.EnumSlice(), func(s string) bool { return s == "" })
}
