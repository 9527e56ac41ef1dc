package cli

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/alecthomas/kong"
)

// ManualCommand implements "quorumta manual".
type ManualCommand struct {
	Dir string `arg:"" help:"Directory to install into, such as /usr/local/share."`
}

// Run writes the man pages and completion scripts under the directory.
func (c ManualCommand) Run(k *kong.Context, s Streams) error {
	if err := WriteManual(k.Model.Node, c.Dir); err != nil {
		return err
	}
	_, err := fmt.Fprintf(s.Out, "wrote man pages and bash, zsh and fish completion scripts under %s\n", c.Dir)
	return err
}

// WriteManual writes the program's man pages and completion scripts to the subdirectories of dir in which man(1) and
// the shells look for them.
func WriteManual(program *kong.Node, dir string) error {
	all := flattenCommands(program)
	files := map[string]string{}
	for name, text := range commandPages(program.Name, all) {
		files["man/man8/"+name+".8"] = text
	}
	files["man/man5/"+program.Name+".yaml.5"] = configurationPage(program.Name)
	for path, form := range map[string]string{
		"bash-completion/completions/": "bash.tmpl", "zsh/site-functions/_": "zsh.tmpl", "fish/vendor_completions.d/": "fish.tmpl",
	} {
		text, err := completionScript(form, program.Name, all)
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

// commandDoc describes a command or command group for the man pages and completion templates.
type commandDoc struct {
	// Path is the command without the program name, such as "queue list". It is "" for the program itself.
	Path, Help string
	// Detail is the long description, if any.
	Detail    string
	Examples  []string
	Arguments []*kong.Value
	Flags     []*kong.Flag
	// Below holds the subcommands of a group.
	Below []commandDoc
	// Inherited is the number of leading elements of Flags that come from parent commands.
	Inherited int
}

// Name returns the last word of the command's path.
func (c commandDoc) Name() string { return c.Path[strings.LastIndexByte(c.Path, ' ')+1:] }

// At returns the command's path with a space before each word, as the completion scripts match it.
func (c commandDoc) At() string { return strings.TrimRight(" "+c.Path, " ") }

// flattenCommands returns n and all its visible subcommands, each parent before its children.
func flattenCommands(n *kong.Node) []commandDoc {
	c := commandDoc{Path: n.Path(), Help: n.Help, Detail: n.Detail, Examples: CommandExamples(n), Arguments: n.Positional}
	for _, group := range n.AllFlags(true) {
		c.Flags = append(c.Flags, group...)
	}
	if n.Parent != nil {
		for _, group := range n.Parent.AllFlags(true) {
			c.Inherited += len(group)
		}
	}
	var subcommands []commandDoc
	for _, child := range n.Children {
		if !child.Hidden {
			found := flattenCommands(child)
			c.Below = append(c.Below, found[0])
			subcommands = append(subcommands, found...)
		}
	}
	return append([]commandDoc{c}, subcommands...)
}

// enumValues returns the values of an enumerated flag or argument, or nil if it is not enumerated. It omits the
// empty value.
func enumValues(v *kong.Value) []string {
	if v.Enum == "" {
		return nil
	}
	return slices.DeleteFunc(v.EnumSlice(), func(s string) bool { return s == "" })
}

// CommandExamples returns the command lines in a command's "example" tag, which has one on each line.
func CommandExamples(n *kong.Node) []string {
	if n == nil || n.Tag == nil || n.Tag.Get("example") == "" {
		return nil
	}
	return strings.Split(n.Tag.Get("example"), "\n")
}

// formatExamples returns a heading, the separator and the indented examples, or "" if there are no examples.
func formatExamples(examples []string, separator string) string {
	if len(examples) == 0 {
		return ""
	}
	heading := "Example:"
	if len(examples) > 1 {
		heading = "Examples:"
	}
	return heading + separator + "  " + strings.Join(examples, "\n  ")
}
