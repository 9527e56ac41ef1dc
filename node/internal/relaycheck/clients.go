// Package relaycheck finds out whom a configuration lets relay: our own clients, or everyone. It has no state and
// contacts no server.
package relaycheck

import (
	"io"
	"os"
	"regexp"
	"slices"
	"strings"
	"syscall"

	"quorumta/internal/config"
	"quorumta/mail"
	"quorumta/smtp/rules"
)

const (
	// maxSamples limits the sample addresses of a configuration, and samplesPerTable those of one list or table.
	maxSamples      = 200
	samplesPerTable = 3
	// headBytes is how much of a file is searched for samples.
	headBytes = 16 << 10
)

// reference matches a string literal, or the name of a list or table, in an expression.
var reference = regexp.MustCompile(`"([^"]*)"|'([^']*)'|\b(lists|lookups)\.(\w+|` + "`[^`]+`)")

// patternSyntax reduces a simple regular expression or wildcard to a text that it matches.
var patternSyntax = strings.NewReplacer(`\`, "", "(?i)", "", "^", "", "$", "", "[.]", ".", ".*", "any", ".+", "any", "*", "any")

// NewClients returns the classifier for f, given its compiled policy stages.
func NewClients(f *config.File, connect, rcpt, content []rules.Rule) *rules.Clients {
	c := &rules.Clients{Connect: connect, Rcpt: rcpt, Content: content, Listeners: map[string]bool{}, Samples: sampleAddresses(f)}
	for _, l := range f.Listeners {
		if !l.Local() {
			c.Listeners[l.Name] = l.OpenRelay
		}
	}
	return c
}

// sampleAddresses returns addresses that the recipient rules mention, directly or in a list or table. Those of
// accepting rules come first.
func sampleAddresses(f *config.File) (samples []mail.Address) {
	var accepting, others []string
	for _, r := range f.Policy.RCPT {
		if r.Do == "accept" {
			accepting = append(accepting, r.If)
		} else {
			others = append(others, r.If, r.Verdict)
		}
		for _, name := range r.Names() {
			others = append(others, r.Set[name])
		}
	}
	for _, expr := range slices.Concat(accepting, others) {
		for _, m := range reference.FindAllStringSubmatch(expr, -1) {
			texts := []string{m[1] + m[2]}
			if m[3] != "" {
				texts = tableKeys(f, m[3], strings.Trim(m[4], "`"))
			}
			for _, text := range texts[:min(len(texts), samplesPerTable)] {
				a, ok := matchingAddress(text)
				if ok && len(samples) < maxSamples && !slices.Contains(samples, a) {
					samples = append(samples, a)
				}
			}
		}
	}
	return samples
}

// matchingAddress returns an address that text matches, if text is an address, a domain or the end of one.
func matchingAddress(text string) (mail.Address, bool) {
	text = strings.TrimPrefix(patternSyntax.Replace(text), "@")
	if strings.HasPrefix(text, ".") {
		text = "any" + text
	}
	if !strings.Contains(text, "@") {
		text = "somebody@" + text
	}
	a, err := mail.ParseAddress(text)
	return a, err == nil && strings.Contains(strings.TrimRight(a.Domain, "0123456789."), ".")
}

// tableKeys returns the first keys of a list or a local table. kind is "lists" or "lookups".
func tableKeys(f *config.File, kind, name string) (keys []string) {
	if list := f.Lists[name]; kind == "lists" && list != nil {
		return slices.Concat(list.List, fileKeys(list.File))
	}
	for _, l := range f.Lookups {
		if l.Name != name {
			continue
		}
		if l.Pairs == nil {
			return fileKeys(l.File)
		}
		for pair := range strings.FieldsSeq(*l.Pairs) {
			key, _, _ := strings.Cut(pair, "=")
			keys = append(keys, key)
		}
	}
	return keys
}

// fileKeys returns the first word of each entry at the start of a file. Errors are reported when the table is loaded.
func fileKeys(path string) (keys []string) {
	file, err := os.OpenFile(path, os.O_RDONLY|syscall.O_NONBLOCK, 0) // a FIFO must not block
	if err != nil {
		return nil
	}
	defer file.Close()
	head, _ := io.ReadAll(io.NewSectionReader(file, 0, headBytes))
	for line := range strings.Lines(string(head)) {
		if words := strings.Fields(line); len(words) > 0 && words[0][0] != '#' {
			keys = append(keys, strings.TrimSuffix(words[0], ":"))
		}
	}
	return keys
}
