package relaycheck

import (
	"io"
	"os"
	"slices"
	"strings"
	"syscall"

	"quorumta/config"
	"quorumta/mail"
)

// Version identifies the senders and HELO names that a release tries. A node stores it with its findings, so that after
// an upgrade it does not mistake a better check for a worse configuration. Trying more of them needs a new Version.
type Version int

// VersionCurrent is the version of this check.
const VersionCurrent Version = 4

// allSamples returns the addresses that the check tries.
func allSamples(f *config.File) []mail.Address {
	all := sampleAddresses(f)
	for _, a := range slices.Concat(sampleFirstEntries(f), samplePatterns(f), sampleLocalParts(f)) {
		if !slices.Contains(all, a) {
			all = append(all, a)
		}
	}
	return all
}

// sampleFirstEntries returns the addresses and domains in the rules and at the top of each table.
func sampleFirstEntries(f *config.File) (samples []mail.Address) {
	for _, expr := range recipientRuleExpressions(f) {
		for _, key := range firstEntries(f, expr) {
			if a, hasDomain := matchingAddress(key); hasDomain {
				samples = addSample(samples, a)
			}
		}
		if len(samples) == maxSamples {
			break
		}
	}
	return samples
}

// firstEntries returns the string literals in an expression, and the first keys of its lists and tables.
func firstEntries(f *config.File, expr string) (all []string) {
	for _, m := range references(f, expr) {
		// A match is either a string literal (m[1] or m[2]), or the section (m[3]) and name (m[4]) of a table.
		keys := []string{m[1] + m[2]}
		if m[3] != "" {
			keys = firstKeys(f, m[3], strings.Trim(m[4], "`"))
		}
		all = append(all, keys[:min(len(keys), samplesPerClass)]...)
	}
	return all
}

// firstKeys returns the first keys of a list or a local table. kind is "lists" or "lookups".
func firstKeys(f *config.File, kind, name string) (keys []string) {
	if list := f.Lists[name]; kind == "lists" && list != nil {
		return slices.Concat(list.List, firstWords(list.File))
	}
	for _, l := range f.Lookups {
		if l.Name == name && l.Pairs == nil {
			return firstWords(l.File)
		}
	}
	entriesOf(f, kind, name).scanInline(func(key, _ string) { keys = append(keys, key) })
	return keys
}

// firstWords returns the first word of each line at the start of a file. Errors are reported when the table is loaded.
func firstWords(path string) (keys []string) {
	const headBytes = 16 << 10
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
