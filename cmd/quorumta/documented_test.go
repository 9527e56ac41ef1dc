package main

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/alecthomas/kong"

	"quorumta/cmd/quorumta/queuecmd"
	"quorumta/internal/testenv"
)

// TestDocumentedCommands checks every quorumta command on every page against the real command
// line. Commands in code blocks must parse. Commands in running text are often incomplete, so
// only their subcommands and flags must exist.
func TestDocumentedCommands(t *testing.T) {
	testenv.SkipIfShort(t, "takes several seconds")
	t.Parallel()
	total := 0
	for _, pattern := range []string{"../../*.md", "../../docs/*.md", "../../docs/internals/*.md"} {
		paths, err := filepath.Glob(pattern)
		if err != nil || len(paths) == 0 {
			t.Fatalf("no pages match %s: %v", pattern, err)
		}
		for _, path := range paths {
			text, err := os.ReadFile(path)
			if err != nil {
				t.Fatal(err)
			}
			checked, problems := checkCommands(t, string(text))
			for _, problem := range problems {
				t.Errorf("%s: %s", strings.TrimPrefix(path, "../../"), problem)
			}
			total += checked
		}
	}
	if total < 300 {
		t.Errorf("found only %d commands in the documentation", total)
	}
}

func TestDocumentedCommandsFindsErrors(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]int{
		"```sh\n./quorumta queue list --config /gone 2>log | grep --x # --y\n```":     0,
		"```\n$ quorumta search 'a b' -is:held\nquorumta prints anything\n```":        0,
		"`quorumta cluster shards N`, `queue list --backup`, `queue` and `top --by`":  0,
		"```sh\nquorumta queue list \\\n  --gone\n```":                                1,
		"```sh\nquorumta cluster transfer\n```":                                       1,
		"```\n$ ssh h \"quorumta init --token $(quorumta cluster gone) --gone\"\n```": 2,
		"`quorumta gone`, `quorumta queue gone`, `queue list --gone`":                 3,
	} {
		if _, problems := checkCommands(t, text); len(problems) != want {
			t.Errorf("%s\nhas %d problems, want %d: %q", text, len(problems), want, problems)
		}
	}
}

// documentationParser returns the real parser, except that files need not exist.
func documentationParser(t *testing.T, more ...kong.Option) *kong.Kong {
	t.Helper()
	mappers := kong.NewRegistry().RegisterDefaults()
	anyPath := mappers.ForNamedType("path", nil)
	mappers.RegisterName("existingfile", anyPath) // for the elements of a list
	parser, err := kong.New(new(rootCommand), append(more, kong.Vars{"version": ""}, kong.NoDefaultHelp(), kong.NamedMapper("existingfile", anyPath))...)
	if err != nil {
		t.Fatal(err)
	}
	return parser
}

var (
	fencedBlock = regexp.MustCompile("(?ms)^ *```(\\w*)\n(.*?)^ *```")
	promptLine  = regexp.MustCompile(`(?m)^\$ .*(?:\n  .*)*`)
	inlineCode  = regexp.MustCompile("`([^`\n]+)`")
	invocation  = regexp.MustCompile(`(?:^|[\s("']|\./)quorumta ([a-z])`)
	asOwner     = regexp.MustCompile(`(?:-[og]|chown) quorumta $`)
	shellWord   = regexp.MustCompile(`^ +((?:"[^"]*"|'[^']*'|\$\([^)]*\)|[^\s"'|;&()<>#])+)(>?)`)
)

// checkCommands returns the number of commands in a Markdown page and the problems with them.
func checkCommands(t *testing.T, page string) (checked int, problems []string) {
	t.Helper()
	root := documentationParser(t).Model.Node
	note := func(args []string, err error) {
		checked++
		if err != nil {
			problems = append(problems, fmt.Sprintf("quorumta %s: %v", strings.Join(args, " "), err))
		}
	}
	for _, block := range fencedBlock.FindAllStringSubmatch(page, -1) {
		script := block[2]
		if block[1] != "sh" {
			script = strings.Join(promptLine.FindAllString(script, -1), "\n")
		}
		script = regexp.MustCompile(`(?m)(^| )# .*`).ReplaceAllString(strings.ReplaceAll(script, "\\\n", ""), "")
		for _, at := range invocation.FindAllStringSubmatchIndex(script, -1) {
			if asOwner.MatchString(script[:at[2]]) {
				continue
			}
			args := shellWords(script[at[2]:])
			_, err := documentationParser(t).Parse(queuecmd.EscapeNegatedTerms(args)) // a parser remembers flags
			note(args, err)
		}
	}
	for _, code := range inlineCode.FindAllStringSubmatch(fencedBlock.ReplaceAllString(page, ""), -1) {
		text, prefixed := strings.CutPrefix(code[1], "quorumta ")
		if args := shellWords(text); len(args) > 0 && (prefixed || subcommand(root, args[0]) != nil) {
			note(args, checkNames(root, args))
		}
	}
	return checked, problems
}

// shellWords splits the simple command at the start of script into its unquoted arguments.
func shellWords(script string) (words []string) {
	script, _, _ = strings.Cut(" "+script, "\n")
	for m := shellWord.FindStringSubmatch(script); m != nil && m[2] == ""; m = shellWord.FindStringSubmatch(script) {
		words = append(words, strings.NewReplacer(`"`, "", "'", "").Replace(m[1]))
		script = script[len(m[0]):]
	}
	return words
}

// checkNames returns an error if args name a subcommand or long flag that does not exist.
func checkNames(node *kong.Node, args []string) error {
	for ; len(args) > 0 && len(node.Children) > 0 && regexp.MustCompile(`^[a-z]+$`).MatchString(args[0]); args = args[1:] {
		if node = subcommand(node, args[0]); node == nil {
			return fmt.Errorf("unknown command %s", args[0])
		}
	}
	flags := slices.Concat(node.AllFlags(false)...)
	for _, leaf := range node.Leaves(false) {
		flags = append(flags, leaf.Flags...)
	}
	for _, arg := range args {
		name, isFlag := strings.CutPrefix(arg, "--")
		name, _, _ = strings.Cut(name, "=")
		if isFlag && name != "help" && !slices.ContainsFunc(flags, func(f *kong.Flag) bool { return f.Name == name || slices.Contains(f.Aliases, name) }) {
			return fmt.Errorf("unknown flag --%s", name)
		}
	}
	return nil
}

func subcommand(node *kong.Node, name string) *kong.Node {
	for _, child := range node.Children {
		if child.Name == name || slices.Contains(child.Aliases, name) {
			return child
		}
	}
	return nil
}
