package dns

import (
	"fmt"
	"net/netip"
	"strconv"
	"strings"
)

// listingCodes is a filter for DNSBL responses: a list of patterns, each with the allowed ranges of the four
// octets.
type listingCodes [][4][][2]int

// parseListingCodes parses comma-separated patterns such as "127.0.0.[2..7;10]".
func parseListingCodes(text string) (all listingCodes, err error) {
	for one := range strings.SplitSeq(text, ",") {
		octets, err := parseOctets(strings.TrimSpace(one))
		if err != nil {
			return nil, fmt.Errorf("invalid DNSBL response filter %q: use a form such as 127.0.0.2 or 127.0.0.[2..7;10]", text)
		}
		all = append(all, octets)
	}
	return all, nil
}

// parseOctets parses one pattern into the allowed ranges of each octet.
func parseOctets(text string) (octets [4][][2]int, err error) {
	for i := range octets {
		part := text
		if inside, rest, ok := strings.Cut(text, "]"); ok && strings.HasPrefix(text, "[") {
			part = inside[1:]
			text = strings.TrimPrefix(rest, ".")
		} else {
			part, text, _ = strings.Cut(text, ".")
		}
		for piece := range strings.SplitSeq(part, ";") {
			from, to, isRange := strings.Cut(piece, "..")
			if !isRange {
				to = from
			}
			var r [2]int
			for j, number := range []string{from, to} {
				r[j], err = strconv.Atoi(strings.TrimSpace(number))
				if err != nil || r[j] < 0 || r[j] > 255 {
					return octets, strconv.ErrRange
				}
			}
			octets[i] = append(octets[i], r)
		}
	}
	if text != "" {
		return octets, strconv.ErrRange
	}
	return octets, nil
}

// matches reports whether ip matches any of the patterns.
func (c listingCodes) matches(ip netip.Addr) bool {
	if !ip.Is4() {
		return false
	}
	bytes := ip.As4()
	for _, octets := range c {
		matched := true
		for i, ranges := range octets {
			in := false
			for _, r := range ranges {
				in = in || (int(bytes[i]) >= r[0] && int(bytes[i]) <= r[1])
			}
			matched = matched && in
		}
		if matched {
			return true
		}
	}
	return false
}
