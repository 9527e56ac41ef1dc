package dkim

import (
	"strconv"
	"strings"
	"time"

	"quorumta/internal/textutil"
	"quorumta/mail/header"
)

// Sealable reports whether a set may be added. It may not if the chain is already sealed as failed or has the
// maximum length (RFC 8617, sections 4.2.1 and 5.1).
func (c *Chain) Sealable() bool {
	return c.structureErr != errChainFailed && c.maxInstance < maxARCSets
}

// Seal returns the three fields of the next ARC set, to be prepended to the header. found is the status of the
// existing chain, and bodyHash uses the canonicalization s.Canon.Body. results are trusted authentication
// results, each "method=result …", and authservID identifies the server that produced them.
func (c *Chain) Seal(
	h header.Header, found ChainStatus, bodyHash []byte, authservID string, results []string, s Signature, now time.Time,
) (header.Header, error) {
	instance := c.maxInstance + 1
	var next arcSet
	next.results = arcResultsField(instance, authservID, found, results)
	var err error
	next.message, err = s.ARCMessageSignature(h, instance, bodyHash, now)
	if err != nil {
		return nil, err
	}
	t := newTagWriter(arcSealName)
	t.Add("i", strconv.Itoa(instance))
	t.Add("a", s.Key.Algorithm())
	t.Add("t", strconv.FormatInt(now.Unix(), 10))
	t.Add("cv", string(found))
	t.Add("d", s.Domain)
	t.Add("s", s.Selector)
	sets := len(c.sets)
	if found == ChainFail {
		sets = 0 // a failed chain is not covered by the seal (section 5.1.2)
	}
	next.seal, err = t.SignFields(s.Key, c.sealedFields(sets, &next))
	if err != nil {
		return nil, err
	}
	return header.Header{next.seal, next.message, next.results}, nil
}

// arcResultsField builds the ARC-Authentication-Results field (RFC 8617, section 4.1.1).
func arcResultsField(instance int, authservID string, found ChainStatus, results []string) header.Field {
	var value strings.Builder
	value.WriteString("i=" + strconv.Itoa(instance) + "; " + authservID + ";\n arc=" + string(found))
	for _, r := range results {
		value.WriteString(";\n " + r)
	}
	return header.NewField(arcResultsName, value.String())
}

// TrustedAuthResults returns the results in the Authentication-TrustedAuthResults fields from the given servers (RFC 8601, section
// 2.2), topmost first. It omits arc results, which are evaluated again. Each trusted server must remove forged
// fields that carry its name.
func TrustedAuthResults(h header.Header, servers []string) []string {
	var list []string
	for _, f := range h.All("Authentication-Results") {
		parts := splitResults(f.Text())
		id, _, _ := strings.Cut(strings.TrimSpace(parts[0]), " ")
		if !textutil.ContainsFold(servers, id) {
			continue
		}
		for _, part := range parts[1:] {
			part = strings.Join(strings.Fields(part), " ")
			if part != "" && part != "none" && !strings.HasPrefix(part, "arc=") {
				list = append(list, part)
			}
		}
	}
	return list
}

// splitResults splits s at semicolons that are outside quoted strings and comments.
func splitResults(s string) []string {
	var parts []string
	start := 0
	depth := 0
	quoted := false
	for i := 0; i < len(s); i++ {
		switch c := s[i]; {
		case c == '\\':
			i++
		case c == '"' && depth == 0:
			quoted = !quoted
		case quoted: // skip quoted text
		case c == '(':
			depth++
		case c == ')' && depth > 0:
			depth--
		case c == ';' && depth == 0:
			parts = append(parts, s[start:i])
			start = i + 1
		}
	}
	return append(parts, s[start:])
}
