package lockdown

import (
	"cmp"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"

	"quorumta/admin/api"
	"quorumta/internal/lazyregexp"
	"quorumta/internal/textfile"
	"quorumta/policy/table"
)

// maxExamined limits the networks of one list that are tried, because a blocklist can have millions.
const maxExamined = 10_000

var (
	// listReference matches the use of a set of networks or a table in an expression.
	listReference = lazyregexp.New("(nets|lookups)\\s*\\.\\s*`?([\\w-]+)")
	// networkText matches what may be an address or a network.
	networkText = lazyregexp.New(`[0-9a-fA-F]*[.:][0-9a-fA-F.:]+(/\d+)?`)
	// netsSection matches the section nets of a configuration file.
	netsSection = lazyregexp.New(`(?m)^nets:.*(\n([ \t#].*)?)*`)
	// addressPrefix matches the first octets of an address, with which an access table names a network.
	addressPrefix = lazyregexp.New(`^\d+(\.\d+){0,2}$`)
)

// trustedNetworks returns the networks that the rules mention and trust, unless an entry covers them. unexamined
// describes the lists that may have more.
func (x *Examiner) trustedNetworks() (trusted []api.TrustedNetwork, unexamined []string) {
	seen := map[netip.Prefix]bool{}
	add := func(source string, candidates []api.TrustedNetwork) {
		if len(candidates) > maxExamined {
			unexamined = append(unexamined, fmt.Sprintf("%s after its first %d networks", source, maxExamined))
		}
		for _, n := range candidates[:min(len(candidates), maxExamined)] {
			if !seen[n.Network] && x.isTrustedWithoutEntry(n.Network) {
				n.Source = source
				trusted = append(trusted, n)
			}
			seen[n.Network] = true
		}
	}
	comments := x.inlineComments()
	lists := map[string]bool{}
	for _, r := range slices.Concat(x.file.Policy.Connect, x.file.Policy.RCPT) {
		text := fmt.Sprint(r.If, " ", r.Verdict, " ", r.Set)
		for _, m := range listReference.FindAllStringSubmatch(text, -1) {
			lists[m[1]+"."+m[2]] = true
			if set := x.file.Nets[m[2]]; m[1] == "nets" && set != nil {
				for _, part := range set.Include {
					lists["nets."+part] = true // an exception starts with "!", and names no set
				}
			}
		}
		add("rule "+r.Name, findNetworks(text, networksInLine))
	}
	for _, source := range slices.Sorted(maps.Keys(lists)) {
		candidates, err := x.readList(source, comments)
		if err != nil {
			unexamined = append(unexamined, source+" ("+err.Error()+")")
		}
		add(source, candidates)
	}
	return trusted, unexamined
}

// inlineComments returns the comments of the networks that the configuration lists under nets.
func (x *Examiner) inlineComments() map[netip.Prefix]string {
	comments := map[netip.Prefix]string{}
	for _, path := range x.file.Files() {
		text, _ := textfile.Read(path) // the networks are listed even without their comments
		for _, section := range netsSection.FindAllString(string(text), -1) {
			for _, n := range findNetworks(section, networksInLine) {
				comments[n.Network] = cmp.Or(comments[n.Network], n.Comment)
			}
		}
	}
	return comments
}

// readList returns the networks in "nets.NAME" or "lookups.NAME". comments is the result of inlineComments.
func (x *Examiner) readList(source string, comments map[netip.Prefix]string) (all []api.TrustedNetwork, err error) {
	section, name, _ := strings.Cut(source, ".")
	path := ""
	if set := x.file.Nets[name]; section == "nets" && set != nil {
		path = set.File
		for _, p := range set.List {
			all = append(all, api.TrustedNetwork{Network: netip.Prefix(p), Comment: comments[netip.Prefix(p)]})
		}
	}
	for _, l := range x.file.Lookups {
		if section != "lookups" || l.Name != name || l.IsPerDomain() {
			continue
		}
		path = l.File
		if l.Pairs != nil {
			all = findNetworks(*l.Pairs, networksInLine)
		}
	}
	if path == "" {
		return all, nil
	}
	text, err := textfile.Read(path)
	return findNetworks(string(text), networkInKey), err
}

// findNetworks returns the networks that parse finds in the lines of text. A network has the comment at the end of its
// line, or else the one directly above its group of lines.
func findNetworks(text string, parse func(line string) []netip.Prefix) (all []api.TrustedNetwork) {
	heading := ""
	afterComment := false
	for line := range strings.Lines(text) {
		content, comment, hasComment := strings.Cut(line, "#")
		comment = strings.Trim(comment, "# \t\r\n")
		networks := parse(content)
		for _, network := range networks {
			all = append(all, api.TrustedNetwork{Network: network, Comment: cmp.Or(comment, heading)})
		}
		isComment := hasComment && strings.TrimSpace(content) == ""
		switch {
		case isComment && afterComment:
			heading = strings.TrimSpace(heading + " " + comment)
		case len(networks) == 0:
			heading = comment
		}
		afterComment = isComment
	}
	return all
}

// networksInLine returns the addresses and networks anywhere in a line.
func networksInLine(line string) (all []netip.Prefix) {
	for _, text := range networkText.FindAllString(line, -1) {
		if network, err := table.ParseNetwork(text); err == nil {
			all = append(all, network)
		}
	}
	return all
}

// networkInKey returns the network that is the key of a table's line, if it is one.
func networkInKey(line string) []netip.Prefix {
	fields := strings.Fields(line)
	if len(fields) == 0 {
		return nil
	}
	key := strings.TrimPrefix(fields[0], "Connect:")
	if addressPrefix.MatchString(key) {
		octets := strings.Count(key, ".") + 1
		key = fmt.Sprintf("%s%s/%d", key, strings.Repeat(".0", 4-octets), 8*octets)
	}
	if network, err := table.ParseNetwork(key); err == nil {
		return []netip.Prefix{network}
	}
	return nil
}

// isTrustedWithoutEntry reports whether the rules trust an address at either end of a network that no entry covers.
func (x *Examiner) isTrustedWithoutEntry(network netip.Prefix) bool {
	last := network.Masked().Addr().AsSlice()
	for bit := network.Bits(); bit < 8*len(last); bit++ {
		last[bit/8] |= 0x80 >> (bit % 8)
	}
	lastAddr, _ := netip.AddrFromSlice(last) // it has the length of an address
	return slices.ContainsFunc([]netip.Addr{network.Addr(), lastAddr}, func(addr netip.Addr) bool {
		return x.clients.Applications.ByAddress(addr) == nil && x.clients.IsOwnAddress(addr)
	})
}
