package strict

import (
	"crypto/sha256"
	"encoding/hex"
	"strconv"
	"strings"
)

// Finding describes an entry of a valid configuration, or a line of a table, that does not work as it is written.
type Finding struct {
	ConfigError
	// IsDefect is set for a defect: the entry provably loses, misroutes or exposes mail, or fails to give the protection
	// that it states. A change must not add a defect. Other findings are warnings.
	IsDefect bool
	// InTable is set for a finding about a table, list, network or alias file. Others are about the settings.
	InTable bool
	// Key identifies the finding across edits of other entries, so it depends on no line number, index or directory.
	Key string
}

// String formats the finding like a ConfigError, but omits a line or column that is 0.
func (f Finding) String() string {
	switch {
	case f.Column > 0:
		return f.ConfigError.String()
	case f.Line > 0:
		return f.File + ":" + strconv.Itoa(f.Line) + ": " + f.Message
	case f.File != "":
		return f.File + ": " + f.Message
	}
	return f.Message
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
