package manual

import (
	"fmt"
	"regexp"
	"strings"

	"github.com/alecthomas/kong"

	"quorumta/cmd/quorumta/console"
	"quorumta/internal/config/keydocs"
	"quorumta/mail"
)

// pages are the manual pages by name, in roff: one for the program, and one for each of its
// commands with all that are below it.
func pages(program string, all []command) map[string]string {
	found := map[string]string{program: overview(program, all[0])}
	for _, c := range all[0].Below {
		p := &page{program: program}
		name := program + "-" + c.Path
		p.title(name, c.Help)
		p.section("SYNOPSIS")
		for _, x := range all {
			if x.Path == c.Path || strings.HasPrefix(x.Path, c.Path+" ") {
				p.synopsis(x)
			}
		}
		p.section("DESCRIPTION")
		for _, x := range all {
			if x.Path == c.Path || strings.HasPrefix(x.Path, c.Path+" ") {
				p.command(x)
			}
		}
		p.ending()
		found[name] = p.String()
	}
	return found
}

// overview is the page of the program.
func overview(program string, c command) string {
	p := &page{program: program}
	p.title(program, c.Help)
	p.section("SYNOPSIS")
	fmt.Fprintf(p, ".B %s\n\\fIcommand\\fR [\\fIflags\\fR]\n", escape(program))
	p.section("COMMANDS")
	for _, x := range c.Below {
		fmt.Fprintf(p, ".TP\n.BR %s (8)\n%s\n", escape(program+"-"+x.Path), escape(x.Help))
	}
	p.section("OPTIONS")
	p.flags(c.Flags)
	p.ending()
	return p.String()
}

// configuration is the page of the configuration file: its keys. Links lead nowhere in it.
func configuration(program string) string {
	p := &page{program: program}
	fmt.Fprintf(p, ".TH %s 5 \"\" %s\n", escape(strings.ToUpper(program+".yaml")), escape(program))
	p.section("NAME")
	fmt.Fprintf(p, "%s \\- %s\n", escape(program+".yaml"), escape("configuration file of the quorumta mail relay"))
	p.section("KEYS")
	link := regexp.MustCompile(`\[([^\]]+)\]\([^)]*\)`)
	for _, k := range keydocs.Keys() {
		fmt.Fprintf(p, ".TP\n.B %s\n%s\n", escape(k.Path), escape(link.ReplaceAllString(fmt.Sprintf("%s. Type: %s. Default: %s.", strings.TrimSuffix(k.What, "."), k.Type, k.Default), "$1")))
	}
	p.section("SEE ALSO")
	fmt.Fprintf(p, ".BR %s (8),\n.I /usr/share/doc/quorumta/configuration.md\n", escape(program))
	return p.String()
}

// page is a manual page that is being written.
type page struct {
	strings.Builder
	program string
}

func (p *page) title(name, help string) {
	fmt.Fprintf(p, ".TH %s 8 \"\" %s\n", escape(strings.ToUpper(name)), escape(p.program))
	p.section("NAME")
	fmt.Fprintf(p, "%s \\- %s\n", escape(name), escape(strings.TrimSuffix(help, ".")))
}

func (p *page) section(name string) { fmt.Fprintf(p, ".SH %s\n", name) }

func (p *page) synopsis(c command) {
	if len(c.Below) > 0 {
		return
	}
	fmt.Fprintf(p, ".B %s\n", escape(p.program+" "+c.Path))
	for _, a := range c.Arguments {
		fmt.Fprintf(p, "%s\n", escape(a.Summary()))
	}
	if len(c.Flags) > 0 {
		p.WriteString("[\\fIflags\\fR]\n")
	}
	p.WriteString(".br\n")
}

func (p *page) command(c command) {
	if len(c.Below) == 0 {
		fmt.Fprintf(p, ".SS %s\n", escape(p.program+" "+c.Path))
	}
	fmt.Fprintf(p, "%s\n", escape(c.Help))
	p.detail(c.Detail)
	for _, a := range c.Arguments {
		fmt.Fprintf(p, ".TP\n.I %s\n%s\n", escape(a.Name), escape(about(a)))
	}
	p.flags(c.Flags[c.Inherited:])
}

// detail writes a command's long description. Indented paragraphs keep their line breaks.
func (p *page) detail(text string) {
	for paragraph := range strings.SplitSeq(text, "\n\n") {
		if strings.HasPrefix(paragraph, " ") {
			p.WriteString(".PP\n.nf\n")
			for line := range strings.SplitSeq(paragraph, "\n") {
				fmt.Fprintln(p, escape(line))
			}
			p.WriteString(".fi\n")
		} else if paragraph != "" {
			fmt.Fprintf(p, ".PP\n%s\n", escape(paragraph))
		}
	}
}

func (p *page) flags(all []*kong.Flag) {
	for _, f := range all {
		p.WriteString(".TP\n.B ")
		if f.Short != 0 {
			fmt.Fprintf(p, "\\-%c, ", f.Short)
		}
		name := "--" + f.Name
		if f.Tag.Negatable != "" {
			name = "--[no-]" + f.Name
		}
		p.WriteString(escape(name))
		if !f.IsBool() {
			fmt.Fprintf(p, " \\fI%s\\fR", escape(placeholder(f)))
		}
		fmt.Fprintf(p, "\n%s\n", escape(about(f.Value)))
	}
}

func (p *page) ending() {
	p.section("EXIT STATUS")
	for _, s := range console.Statuses {
		fmt.Fprintf(p, ".TP\n%d\n%s\n", s.Code, escape(strings.ReplaceAll(s.Means, "`", "")))
	}
	p.section("FILES")
	p.WriteString(".TP\n.I /etc/quorumta/quorumta.yaml\nConfiguration file of the local node.\n")
	p.section("SEE ALSO")
	fmt.Fprintf(p, ".BR %s (8),\n.I /usr/share/doc/quorumta\n", escape(p.program))
}

// escape has roff print a text as it is.
func escape(text string) string {
	text = strings.NewReplacer(`\`, `\e`, "-", `\-`, "`", `\(ga`, "\n", " ").Replace(mail.Printable(text))
	if strings.HasPrefix(text, ".") || strings.HasPrefix(text, "'") {
		text = `\&` + text
	}
	return text
}
