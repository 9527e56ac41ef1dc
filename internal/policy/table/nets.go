package table

import (
	"bytes"
	"fmt"
	"hash/maphash"
	"net"
	"net/netip"
	"strconv"
	"strings"
)

// nets are networks with their texts. The first in the file in which an address is has
// the word, as in cidr_table(5).
type nets struct {
	entries
	// lengths are those that prefixes have, of IPv4 and of IPv6.
	lengths4, lengths6 []uint8
}

// parseNets reads a file of networks. One with conditions is asked line by line.
func parseNets(text []byte, o Options, wrong, dead *faults) content {
	if conditional(text) {
		return parseRules(text, o.Single, wrong, func(pattern, _ string) (matcher, error) {
			p, err := network(pattern)
			return within{p}, err
		})
	}
	n := &nets{}
	e := parseEntries(text, o, wrong, dead).(*entries)
	n.entries = *e
	var seen4, seen6 [129]bool
	n.each(func(at int, p netip.Prefix) {
		if p.Addr().Is4() {
			seen4[p.Bits()] = true
		} else {
			seen6[p.Bits()] = true
		}
	})
	for bits := range 129 {
		if seen4[bits] {
			n.lengths4 = append(n.lengths4, uint8(bits))
		}
		if seen6[bits] {
			n.lengths6 = append(n.lengths6, uint8(bits))
		}
	}
	if n.count <= mostCompared {
		n.hidden(dead)
	}
	return n
}

// mostCompared is how many networks a table may have for that each is compared with those
// before it.
const mostCompared = 100_000

// each gives the networks with where their entries begin.
func (n *nets) each(f func(at int, p netip.Prefix)) {
	for _, s := range n.slots {
		if s.at != 0 {
			if p, err := network(n.word(int(s.at) - 1)); err == nil {
				f(int(s.at)-1, p)
			}
		}
	}
}

func (n *nets) word(at int) string {
	_, entry, _, _ := next(n.text, at, true)
	raw, _, _ := cut(bytes.TrimLeft(entry, " \t"), "")
	return string(raw)
}

// hidden tells of networks within one that stands above them.
func (n *nets) hidden(dead *faults) {
	if n.o.Single {
		return // a set has no order
	}
	n.each(func(at int, p netip.Prefix) {
		if first, ok := n.find(p.Addr(), p.Bits()); ok && first < at {
			dead.add(lineAt(n.text, at), "%s never matches because it is contained in %s on line %d: move it above that line", n.word(at), n.word(first), lineAt(n.text, first))
		}
	})
}

// find is where the first entry begins that has an address in a network of as many bits
// at most.
func (n *nets) find(a netip.Addr, most int) (first int, found bool) {
	a = a.Unmap().WithZone("")
	lengths := n.lengths6
	if a.Is4() {
		lengths = n.lengths4
	}
	var room, other [32]byte
	for _, bits := range lengths {
		if int(bits) > most {
			break
		}
		p, _ := a.Prefix(int(bits))
		key := binary(room[:0], p)
		if _, at, ok := n.probe(key, maphash.Bytes(n.seed, key), other[:0]); ok && (!found || at < first) {
			first, found = at, true
		}
	}
	return first, found
}

// lookUp implements content.
func (n *nets) lookUp(q Question) (Answer, bool) {
	a, err := netip.ParseAddr(q.Key)
	if err != nil {
		return Answer{}, false
	}
	at, ok := n.find(a, 128)
	if !ok {
		return Answer{}, false
	}
	_, entry, _, _ := next(n.text, at, n.o.Single)
	_, text, _ := cut(bytes.TrimLeft(entry, " \t"), "")
	out := Answer{Text: uncommented(string(text))}
	if q.Explain {
		out.Key, out.Line = n.word(at), lineAt(n.text, at)
	}
	return out, true
}

// uncommented is the text of a network, which is none where it is a comment.
func uncommented(text string) string {
	if remark([]byte(text)) {
		return ""
	}
	return text
}

// remark reports whether a line or a text is a comment, as those are written who publish
// lists of networks: none of their signs begins a network or a verdict.
func remark(text []byte) bool {
	return bytes.HasPrefix(text, []byte("#")) || bytes.HasPrefix(text, []byte(";")) || bytes.HasPrefix(text, []byte("//"))
}

// binary is a network as a key.
func binary(to []byte, p netip.Prefix) []byte {
	b := p.Addr().As16()
	return append(append(to, b[:]...), uint8(p.Bits()), uint8(p.Addr().BitLen()))
}

// network reads 192.0.2.0/24, also as 192.0.2.0/255.255.255.0, an address, and 192.0.2 or
// 192.0.2.* as 192.0.2.0/24. In lists of providers (RFC 8805) more fields follow behind a comma.
func network(text string) (netip.Prefix, error) {
	bare, _, _ := strings.Cut(strings.NewReplacer("[", "", "]", "").Replace(text), ",")
	if a, err := netip.ParseAddr(bare); err == nil {
		a = a.Unmap().WithZone("")
		return netip.PrefixFrom(a, a.BitLen()), nil
	}
	if p, err := netip.ParsePrefix(bare); err == nil {
		if p.Addr().Is4In6() && p.Bits() >= 96 {
			p = netip.PrefixFrom(p.Addr().Unmap(), p.Bits()-96)
		}
		switch {
		case p.Addr().Is4In6() && p.Bits() <= 32: // a tool has made the address longer, and not the length
			return p, fmt.Errorf("%s is an IPv4-mapped IPv6 address with an IPv4 prefix length: write %s/%d", text, p.Addr().Unmap(), p.Bits())
		case p != p.Masked():
			return p, fmt.Errorf("%s has host bits set: use %s for the network or %s/%d for the single address", text, p.Masked(), p.Addr(), p.Addr().BitLen())
		}
		return p, nil
	}
	if a, mask, ok := strings.Cut(bare, "/"); ok {
		if m, err := netip.ParseAddr(mask); err == nil && m.Is4() {
			if ones, all := net.IPMask(m.AsSlice()).Size(); all > 0 {
				return network(a + "/" + strconv.Itoa(ones))
			}
		}
	}
	short := strings.TrimRight(bare, ".*")
	if parts := strings.Count(short, ".") + 1; parts < 4 && short != "" {
		if a, err := netip.ParseAddr(short + strings.Repeat(".0", 4-parts)); err == nil {
			return netip.PrefixFrom(a, 8*parts), nil
		}
	}
	return netip.Prefix{}, fmt.Errorf("%s is not a valid network: expected an IP address or a network such as 192.0.2.0/24 or 2001:db8::/32", strconv.Quote(text))
}

// within fits addresses of a network.
type within struct{ net netip.Prefix }

func (w within) match(key string) (groups []string, ok bool) {
	a, err := netip.ParseAddr(key)
	return nil, err == nil && w.net.Contains(a.Unmap().WithZone(""))
}

func (w within) groups() int { return 0 }
