package strict

import (
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"strconv"
	"strings"
)

// Finding is one thing that a check has found in a configuration, in a table or on the node's host. Its position may
// lack the column, the line or the file.
type Finding struct {
	ConfigError
	// Path is the key path of the setting, such as "routers[2].tls", or "".
	Path string
	// Note, unless it is "", qualifies the finding, as in "this defect is not new".
	Note string
	// IsDefect is set for a defect: the entry provably loses, misroutes or exposes mail, or fails to give the protection
	// that it states. A change must not add a defect. Other findings are warnings.
	IsDefect bool
	// InTable is set for a finding about a table, list, network or alias file. Others are about the settings.
	InTable bool
	// Key identifies the finding across edits of other entries, so it depends on no line number, index or directory.
	Key string
}

// Warningf returns a warning about a whole file, or without a position if file is "".
func Warningf(file, format string, args ...any) Finding {
	return Finding{File: file, Message: fmt.Sprintf(format, args...)}
}

// Warnings returns a warning without a position for each message.
func Warnings(messages ...string) (found []Finding) {
	for _, message := range messages {
		found = append(found, Finding{Message: message})
	}
	return found
}

// FindingsOf returns a finding for each of the ConfigErrors in err, or else for each line of its text. err may be nil.
func FindingsOf(err error) (found []Finding) {
	errs, ok := errors.AsType[ConfigErrors](err)
	if !ok && err != nil {
		return Warnings(strings.Split(err.Error(), "\n")...)
	}
	for _, x := range errs {
		found = append(found, Finding{ConfigError: x})
	}
	return found
}

// String formats the finding like a ConfigError, but omits a line or column that is 0, and adds the note.
func (f Finding) String() string {
	text := f.Message
	switch {
	case f.Column > 0:
		text = f.ConfigError.String()
	case f.Line > 0:
		text = f.File + ":" + strconv.Itoa(f.Line) + ": " + f.Message
	case f.File != "":
		text = f.File + ": " + f.Message
	}
	if f.Note != "" {
		text += " (" + f.Note + ")"
	}
	return text
}

// Lines formats each finding.
func Lines(findings []Finding) (lines []string) {
	for _, f := range findings {
		lines = append(lines, f.String())
	}
	return lines
}

// WithNote sets the note of each finding, and returns findings.
func WithNote(findings []Finding, note string) []Finding {
	for i := range findings {
		findings[i].Note = note
	}
	return findings
}

// NewFindingKey returns the Finding.Key for the texts that identify a finding. It is a hash, because they may be secret.
func NewFindingKey(identity ...string) string {
	sum := sha256.Sum256([]byte(strings.Join(identity, "\x00")))
	return hex.EncodeToString(sum[:12])
}

// DistinctFindings removes the findings that repeat an earlier one, and numbers the others that share a
// key, so that one more of them counts as new. It reuses the storage of findings.
func DistinctFindings(findings []Finding) []Finding {
	seen := map[Finding]bool{}
	counts := map[string]int{}
	distinct := findings[:0]
	for _, f := range findings {
		if seen[f] {
			continue
		}
		seen[f] = true
		key := f.Key
		if n := counts[key]; n > 0 {
			f.Key += "-" + strconv.Itoa(n)
		}
		counts[key]++
		distinct = append(distinct, f)
	}
	return distinct
}
