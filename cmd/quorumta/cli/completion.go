package cli

import (
	"embed"
	"strings"
	"text/template"

	"quorumta/internal/textutil"
)

//go:embed *.tmpl
var completionTemplates embed.FS

// completionScript renders the named template into a shell completion script for the program's commands.
func completionScript(templateName, program string, all []commandDoc) (string, error) {
	t, err := template.New(templateName).Funcs(template.FuncMap{
		"words": completionWords, "values": enumValues, "quote": shellQuote, "switches": flagNames, "join": strings.Join,
	}).ParseFS(completionTemplates, templateName)
	if err != nil {
		return "", err
	}
	var b strings.Builder
	err = t.Execute(&b, map[string]any{"Program": program, "Commands": all})
	return b.String(), err
}

// completionWords returns the subcommands and enumerated argument values that can follow c, separated by
// spaces.
func completionWords(c commandDoc) string {
	var all []string
	for _, x := range c.Below {
		all = append(all, x.Name())
	}
	for _, a := range c.Arguments {
		all = append(all, enumValues(a)...)
	}
	return strings.Join(all, " ")
}

// flagNames returns the long flags of c, including negated forms, separated by spaces.
func flagNames(c commandDoc) string {
	var all []string
	for _, f := range c.Flags {
		all = append(all, "--"+f.Name)
		if f.Tag.Negatable != "" {
			all = append(all, "--no-"+f.Name)
		}
	}
	return strings.Join(all, " ")
}

// shellQuote quotes text as a single shell word, replacing newlines with spaces.
func shellQuote(text string) string {
	return textutil.ShellQuote(strings.ReplaceAll(text, "\n", " "))
}
