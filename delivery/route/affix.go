package route

import (
	"errors"
	"fmt"
	"strings"

	"quorumta/policy"
)

// Affix lists the prefixes and suffixes that a local-part may have, such as "+folder" in user+folder. The
// router sees the local-part without them, and its expressions get them as rcpt.prefix and rcpt.suffix. The
// recipient address itself is not changed.
type Affix struct {
	// Prefixes and Suffixes are tried in order. Each is a string such as "owner-" or "-request", optionally
	// with a * at its outer end that matches as much as possible: "*-" extends to the last "-", and "+*"
	// starts at the first "+" (Exim's local_part_prefix and local_part_suffix).
	Prefixes, Suffixes []string
	// PrefixOptional and SuffixOptional let the router also match local-parts without one.
	PrefixOptional, SuffixOptional bool
}

// validate checks the syntax of the prefixes and suffixes.
func (a *Affix) validate() error {
	for _, p := range a.Prefixes {
		if text := strings.TrimPrefix(p, "*"); text == "" || strings.Contains(text, "*") {
			return fmt.Errorf("invalid prefix %q: it needs some fixed text, and * is allowed only at the start", p)
		}
	}
	for _, s := range a.Suffixes {
		if text := strings.TrimSuffix(s, "*"); text == "" || strings.Contains(text, "*") {
			return fmt.Errorf("invalid suffix %q: it needs some fixed text, and * is allowed only at the end", s)
		}
	}
	if (a.PrefixOptional && len(a.Prefixes) == 0) || (a.SuffixOptional && len(a.Suffixes) == 0) {
		return errors.New("prefix_optional or suffix_optional is set, but the router has no corresponding prefix or suffix")
	}
	return nil
}

// strip returns a copy of input with the prefix and suffix removed from the recipient, or false if a required one is
// missing.
func (a *Affix) strip(input *policy.Input) (*policy.Input, bool) {
	if len(a.Prefixes) == 0 && len(a.Suffixes) == 0 {
		return input, true
	}
	stripped := *input
	local := input.Rcpt.Local
	if n := prefixLength(local, a.Prefixes); n > 0 {
		stripped.Prefix = local[:n]
		local = local[n:]
	} else if len(a.Prefixes) > 0 && !a.PrefixOptional {
		return nil, false
	}
	if n := suffixLength(local, a.Suffixes); n > 0 {
		stripped.Suffix = local[len(local)-n:]
		local = local[:len(local)-n]
	} else if len(a.Suffixes) > 0 && !a.SuffixOptional {
		return nil, false
	}
	stripped.Rcpt.Local = local
	return &stripped, true
}

// prefixLength returns the length of the first matching prefix, or 0. A prefix never covers the whole
// local-part.
func prefixLength(local string, prefixes []string) int {
	lower := strings.ToLower(local)
	if len(lower) != len(local) {
		lower = local
	}
	for _, p := range prefixes {
		text, wildcard := strings.CutPrefix(strings.ToLower(p), "*")
		at := 0
		if wildcard {
			// At least one byte must follow the prefix.
			at = strings.LastIndex(lower[:max(len(lower)-1, 0)], text)
		} else if !strings.HasPrefix(lower, text) {
			at = -1
		}
		if n := at + len(text); at >= 0 && n < len(local) {
			return n
		}
	}
	return 0
}

// suffixLength returns the length of the first matching suffix, or 0.
func suffixLength(local string, suffixes []string) int {
	lower := strings.ToLower(local)
	if len(lower) != len(local) {
		lower = local
	}
	for _, s := range suffixes {
		text, wildcard := strings.CutSuffix(strings.ToLower(s), "*")
		at := -1
		if wildcard {
			// At least one byte must precede the suffix.
			at = strings.Index(lower[min(1, len(lower)):], text)
			if at >= 0 {
				at++
			}
		} else if strings.HasSuffix(lower, text) {
			at = len(lower) - len(text)
		}
		if at > 0 {
			return len(local) - at
		}
	}
	return 0
}

// VariablesFor returns f as the named router's expressions see it, without prefix and suffix. It returns f unchanged
// if the router does not exist or does not match.
func (t *Table) VariablesFor(router string, f *policy.Input) *policy.Input {
	if i, ok := t.index[router]; ok {
		if stripped, ok := t.routers[i].Affix.strip(f); ok {
			return stripped
		}
	}
	return f
}
