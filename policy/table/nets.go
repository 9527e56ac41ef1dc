package table

import (
	"bytes"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"strings"
)

// nets is a table of networks. The first entry in the file that contains an address wins, as in cidr_table(5).
type nets struct {
	entries
	// lengths4 and lengths6 list the prefix lengths in use, in ascending order.
	lengths4, lengths6 []uint8
}

// parseNets parses a file of networks. A file with conditions or negations is evaluated line by line.
func parseNets(text []byte, o Options, errs, warnings *errorCollector) content {
	if hasConditions(text) {
		rs := parseRules(text, o.SingleLine, errs, func(pattern, _ string) (matcher, error) {
			if err := checkSeparator([]byte(pattern), []byte(pattern), nil, o); err != nil {
				return nil, err
			}
			p, err := ParseNetwork(pattern)
			return networkMatcher{p}, err
		})
		for _, r := range rs {
			if part := ignoredPart([]byte(r.source), []byte(r.literal), o); part.reason != "" {
				warnings.addIneffective(r.line, []byte(r.source+" "+r.literal), part)
			}
		}
		rs.reportShadowed(o.SingleLine, warnings)
		return rs
	}
	var seen4, seen6 [129]bool
	var first []networkEntry
	n := &nets{entries: *parseEntries(text, o, errs, warnings, func(key []byte, at int) {
		p := networkOfKey(key)
		if p.Addr().Is4() {
			seen4[p.Bits()] = true
		} else {
			seen6[p.Bits()] = true
		}
		if len(first) < maxShadowCheck && !o.SingleLine { // order does not matter in a set
			first = append(first, networkEntry{p, at})
		}
	})}
	for bits := range 129 {
		if seen4[bits] {
			n.lengths4 = append(n.lengths4, uint8(bits))
		}
		if seen6[bits] {
			n.lengths6 = append(n.lengths6, uint8(bits))
		}
	}
	if n.count <= maxShadowCheck {
		n.reportShadowed(first, warnings)
	}
	return n
}

// maxShadowCheck is the largest table without conditions or exclusions that is checked for shadowed networks.
const maxShadowCheck = 100_000

// shadowedFormat is the warning about a network, given the earlier one that contains it and its line.
const shadowedFormat = "%s never matches because it is contained in %s on line %d: move it above that line"

// reportShadowed adds a warning for each network that is contained in an earlier entry outside any if. In a set, that
// matters only if exactly one of them is an exclusion.
func (rs rules) reportShadowed(isSet bool, warnings *errorCollector) {
	topLevelRules := map[netip.Prefix]*rule{}
	blockEnd := 0
	for i := range rs {
		r := &rs[i]
		blockEnd = max(blockEnd, r.end)
		m, ok := r.matcher.(networkMatcher)
		if !ok || r.end > 0 || (r.negated && !isSet) {
			continue
		}
		earliest := r
		for bits := range m.net.Bits() + 1 {
			if x := topLevelRules[netip.PrefixFrom(m.net.Addr(), bits).Masked()]; x != nil && x.line < earliest.line {
				earliest = x
			}
		}
		if earliest != r && (!isSet || earliest.negated != r.negated) {
			differs := isSet || stripComment(earliest.literal) != stripComment(r.literal)
			warnings.addIneffective(r.line, []byte(r.source+" "+r.literal), ineffective{
				fmt.Sprintf(shadowedFormat, r.source, earliest.source, earliest.line), differs,
			})
		}
		// A rule inside an if block does not always apply, so it shadows no later one.
		if earliest == r && i >= blockEnd {
			topLevelRules[m.net] = r
		}
	}
}

// networkEntry is the network of an entry, and the entry's offset.
type networkEntry struct {
	network netip.Prefix
	offset  int
}

// keyAt returns the key, as written, of the entry at the given offset.
func (n *nets) keyAt(offset int) string {
	_, entry, _, _ := nextEntry(n.text, offset, true)
	raw, _, _ := splitEntry(bytes.TrimLeft(entry, " \t"), "")
	return string(raw)
}

// reportShadowed adds a warning for each of the networks that is contained in an earlier entry.
func (n *nets) reportShadowed(networks []networkEntry, warnings *errorCollector) {
	lineOf := lineFinder(n.text)
	for _, x := range networks {
		at := x.offset
		if first, ok := n.find(x.network.Addr(), x.network.Bits()-1, nil); ok && first < at {
			reason := fmt.Sprintf(shadowedFormat, n.keyAt(at), n.keyAt(first), lineOf(first))
			warnings.addIneffective(lineOf(at), []byte(n.keyAt(at)+" "+n.valueAt(at)), ineffective{reason, n.differsFrom(first, n.valueAt(at))})
		}
	}
}

// find returns the offset of the first entry that contains a and has a prefix length of at most limit. skip is
// Query.Skip.
func (n *nets) find(a netip.Addr, limit int, skip func(string) bool) (first int, found bool) {
	a = a.Unmap().WithZone("")
	lengths := n.lengths6
	if a.Is4() {
		lengths = n.lengths4
	}
	var buf, scratch [32]byte
	for _, bits := range lengths {
		if int(bits) > limit {
			break
		}
		p, _ := a.Prefix(int(bits))
		key := appendNetworkKey(buf[:0], p)
		if at, ok := n.locate(key, scratch[:0], skip); ok && (!found || at < first) {
			first = at
			found = true
		}
	}
	return first, found
}

// longestMatch returns the prefix length of the most specific entry that contains a, which must not be IPv4-mapped.
func (n *nets) longestMatch(a netip.Addr) (bits int, found bool) {
	lengths := n.lengths6
	if a.Is4() {
		lengths = n.lengths4
	}
	var buf, scratch [32]byte
	for _, length := range slices.Backward(lengths) {
		p, _ := a.Prefix(int(length))
		if _, ok := n.locate(appendNetworkKey(buf[:0], p), scratch[:0], nil); ok {
			return int(length), true
		}
	}
	return 0, false
}

// lookUp implements content. It returns the value of the entry that matches the IP address q.Key. Other keys match nothing.
func (n *nets) lookUp(q Query) (Result, bool) {
	a, err := netip.ParseAddr(q.Key)
	if err != nil {
		return Result{}, false
	}
	at, ok := n.find(a, 128, q.Skip)
	if !ok {
		return Result{}, false
	}
	_, entry, _, _ := nextEntry(n.text, at, n.o.SingleLine)
	_, text, _ := splitEntry(bytes.TrimLeft(entry, " \t"), "")
	out := Result{Text: stripComment(string(text))}
	if q.Explain {
		out.Key = n.keyAt(at)
		out.Line = lineAt(n.text, at)
	}
	return out, true
}

// stripComment returns "" if the value of a network is a comment, and otherwise the value.
func stripComment(text string) string {
	if isComment([]byte(text)) {
		return ""
	}
	return text
}

// isComment reports whether text starts with #, ; or //, which published network lists use for comments. No
// network or action starts that way.
func isComment(text []byte) bool {
	return bytes.HasPrefix(text, []byte("#")) || bytes.HasPrefix(text, []byte(";")) || bytes.HasPrefix(text, []byte("//"))
}

// appendNetworkKey appends the binary hash key of a network to to.
func appendNetworkKey(dst []byte, p netip.Prefix) []byte {
	b := p.Addr().As16()
	return append(append(dst, b[:]...), uint8(p.Bits()), uint8(p.Addr().BitLen()))
}

// networkOfKey is the inverse of appendNetworkKey.
func networkOfKey(key []byte) netip.Prefix {
	a := netip.AddrFrom16([16]byte(key))
	if key[17] == 32 {
		a = a.Unmap()
	}
	return netip.PrefixFrom(a, int(key[16]))
}

// ParseNetwork parses 192.0.2.0/24, 192.0.2.0/255.255.255.0, a single address, or 192.0.2 or 192.0.2.* for
// 192.0.2.0/24. It ignores further fields after a comma, as in providers' feeds (RFC 8805).
func ParseNetwork(text string) (netip.Prefix, error) {
	bare, _, _ := strings.Cut(strings.ReplaceAll(strings.ReplaceAll(text, "[", ""), "]", ""), ",")
	if !strings.Contains(bare, "/") || strings.Contains(bare, "%") { // a failed attempt is slow
		if a, err := netip.ParseAddr(bare); err == nil {
			a = a.Unmap().WithZone("")
			return netip.PrefixFrom(a, a.BitLen()), nil
		}
	}
	if p, err := netip.ParsePrefix(bare); err == nil {
		// The first 96 bits of an IPv4-mapped address are its fixed prefix.
		if p.Addr().Is4In6() && p.Bits() >= 96 {
			p = netip.PrefixFrom(p.Addr().Unmap(), p.Bits()-96)
		}
		switch {
		case p.Addr().Is4In6() && p.Bits() <= 32: // a tool mapped the address to IPv6 without adjusting the length
			return p, fmt.Errorf("%s is an IPv4-mapped IPv6 address with an IPv4 prefix length: write %s/%d", text, p.Addr().Unmap(), p.Bits())
		case p != p.Masked():
			return p, fmt.Errorf("%s has host bits set: use %s for the network or %s/%d for the single address", text, p.Masked(), p.Addr(), p.Addr().BitLen())
		}
		return p, nil
	}
	if a, mask, ok := strings.Cut(bare, "/"); ok {
		if m, err := netip.ParseAddr(mask); err == nil && m.Is4() {
			// Size returns 0, 0 if the mask's bits are not contiguous.
			if ones, totalBits := net.IPMask(m.AsSlice()).Size(); totalBits > 0 {
				return ParseNetwork(a + "/" + strconv.Itoa(ones))
			}
		}
	}
	leadingOctets := strings.TrimRight(bare, ".*")
	if parts := strings.Count(leadingOctets, ".") + 1; parts < 4 && leadingOctets != "" {
		if a, err := netip.ParseAddr(leadingOctets + strings.Repeat(".0", 4-parts)); err == nil {
			return netip.PrefixFrom(a, 8*parts), nil
		}
	}
	return netip.Prefix{}, fmt.Errorf("%s is not a valid network: expected an IP address or a network such as 192.0.2.0/24 or 2001:db8::/32", strconv.Quote(text))
}

// networkMatcher matches the addresses in a network.
type networkMatcher struct{ net netip.Prefix }

// match implements matcher.
func (m networkMatcher) match(key string) (groups []string, ok bool) {
	a, err := netip.ParseAddr(key)
	return nil, err == nil && m.net.Contains(a.Unmap().WithZone(""))
}

func (m networkMatcher) groups() int { return 0 }
