package cli

import (
	"fmt"
	"strings"

	"github.com/alecthomas/kong"

	"quorumta/config"
	"quorumta/mail"
)

// commandPages returns the roff source of the section 8 man pages by name: one for the program and one for
// each top-level command with its subcommands.
func commandPages(program string, all []commandDoc) map[string]string {
	found := map[string]string{program: overviewPage(program, all[0])}
	for _, c := range all[0].Below {
		p := &manPage{program: program}
		name := program + "-" + c.Path
		p.writeTitle(name, c.Help)
		p.writeSection("SYNOPSIS")
		for _, x := range all {
			if x.Path == c.Path || strings.HasPrefix(x.Path, c.Path+" ") {
				p.writeSynopsis(x)
			}
		}
		p.writeSection("DESCRIPTION")
		for _, x := range all {
			if x.Path == c.Path || strings.HasPrefix(x.Path, c.Path+" ") {
				p.writeCommand(x)
			}
		}
		p.writeFooter()
		found[name] = p.String()
	}
	return found
}

// overviewPage returns the program's main man page, which lists the top-level commands.
func overviewPage(program string, c commandDoc) string {
	p := &manPage{program: program}
	p.writeTitle(program, c.Help)
	p.writeSection("SYNOPSIS")
	fmt.Fprintf(p, ".B %s\n\\fIcommand\\fR [\\fIflags\\fR]\n", escapeRoff(program))
	p.writeSection("COMMANDS")
	for _, x := range c.Below {
		fmt.Fprintf(p, ".TP\n.BR %s (8)\n%s\n", escapeRoff(program+"-"+x.Path), escapeRoff(x.Help))
	}
	p.writeSection("OPTIONS")
	p.writeFlags(c.Flags)
	p.writeFooter()
	return p.String()
}

// configurationPage returns the man page that lists all configuration keys. Markdown links are reduced to
// their text.
func configurationPage(program string) string {
	p := &manPage{program: program}
	fmt.Fprintf(p, ".TH %s 5 \"\" %s\n", escapeRoff(strings.ToUpper(program+".yaml")), escapeRoff(program))
	p.writeSection("NAME")
	fmt.Fprintf(p, "%s \\- %s\n", escapeRoff(program+".yaml"), escapeRoff("configuration file of the quorumta mail relay"))
	p.writeSection("KEYS")
	for _, k := range config.Schema().Keys() {
		fmt.Fprintf(p, ".TP\n.B %s\n%s\n", escapeRoff(k.Path), escapeRoff(k.Summary()))
	}
	p.writeSection("SEE ALSO")
	fmt.Fprintf(p, ".BR %s (8),\n.I /usr/share/doc/quorumta/configuration.md\n", escapeRoff(program))
	return p.String()
}

// manPage accumulates the roff source of a man page.
type manPage struct {
	strings.Builder
	program string
}

// writeTitle writes the page header and the NAME section.
func (p *manPage) writeTitle(name, help string) {
	fmt.Fprintf(p, ".TH %s 8 \"\" %s\n", escapeRoff(strings.ToUpper(name)), escapeRoff(p.program))
	p.writeSection("NAME")
	fmt.Fprintf(p, "%s \\- %s\n", escapeRoff(name), escapeRoff(strings.TrimSuffix(help, ".")))
}

// writeSection starts a section with the given heading.
func (p *manPage) writeSection(name string) { fmt.Fprintf(p, ".SH %s\n", name) }

// writeSynopsis writes the usage line for c. It writes nothing for a command group.
func (p *manPage) writeSynopsis(c commandDoc) {
	if len(c.Below) > 0 {
		return
	}
	fmt.Fprintf(p, ".B %s\n", escapeRoff(p.program+" "+c.Path))
	for _, a := range c.Arguments {
		fmt.Fprintf(p, "%s\n", escapeRoff(a.Summary()))
	}
	if len(c.Flags) > 0 {
		p.WriteString("[\\fIflags\\fR]\n")
	}
	p.WriteString(".br\n")
}

// writeCommand writes the description, arguments and non-inherited flags of c.
func (p *manPage) writeCommand(c commandDoc) {
	if len(c.Below) == 0 {
		fmt.Fprintf(p, ".SS %s\n", escapeRoff(p.program+" "+c.Path))
	}
	fmt.Fprintf(p, "%s\n", escapeRoff(c.Help))
	p.writeDetail(c.Detail)
	for _, a := range c.Arguments {
		fmt.Fprintf(p, ".TP\n.I %s\n%s\n", escapeRoff(a.Name), escapeRoff(helpWithDefault(a)))
	}
	p.writeFlags(c.Flags[c.Inherited:])
	p.writeDetail(formatExamples(c.Examples, "\n\n"))
}

// writeDetail writes a command's long description. Indented paragraphs keep their line breaks.
func (p *manPage) writeDetail(text string) {
	for paragraph := range strings.SplitSeq(text, "\n\n") {
		if strings.HasPrefix(paragraph, " ") {
			p.WriteString(".PP\n.nf\n")
			for line := range strings.SplitSeq(paragraph, "\n") {
				fmt.Fprintln(p, escapeRoff(line))
			}
			p.WriteString(".fi\n")
		} else if paragraph != "" {
			fmt.Fprintf(p, ".PP\n%s\n", escapeRoff(paragraph))
		}
	}
}

// writeFlags writes a tagged paragraph with the help for each flag.
func (p *manPage) writeFlags(all []*kong.Flag) {
	for _, f := range all {
		p.WriteString(".TP\n.B ")
		if f.Short != 0 {
			fmt.Fprintf(p, "\\-%c, ", f.Short)
		}
		name := "--" + f.Name
		if f.Tag.Negatable != "" {
			name = "--[no-]" + f.Name
		}
		p.WriteString(escapeRoff(name))
		if !f.IsBool() {
			fmt.Fprintf(p, " \\fI%s\\fR", escapeRoff(flagPlaceholder(f)))
		}
		fmt.Fprintf(p, "\n%s\n", escapeRoff(helpWithDefault(f.Value)))
	}
}

// writeFooter writes the EXIT STATUS, FILES and SEE ALSO sections.
func (p *manPage) writeFooter() {
	p.writeSection("EXIT STATUS")
	for _, s := range ExitStatuses {
		fmt.Fprintf(p, ".TP\n%d\n%s\n", s.Code, escapeRoff(strings.ReplaceAll(s.Means, "`", "")))
	}
	p.writeSection("FILES")
	p.WriteString(".TP\n.I /etc/quorumta/quorumta.yaml\nConfiguration file of the local node.\n")
	p.writeSection("SEE ALSO")
	fmt.Fprintf(p, ".BR %s (8),\n.I /usr/share/doc/quorumta\n", escapeRoff(p.program))
}

// escapeRoff escapes text so that roff prints it literally, on one line.
func escapeRoff(text string) string {
	text = strings.NewReplacer(`\`, `\e`, "-", `\-`, "`", `\(ga`, "\n", " ").Replace(mail.Printable(text))
	if strings.HasPrefix(text, ".") || strings.HasPrefix(text, "'") {
		text = `\&` + text
	}
	return text
}
