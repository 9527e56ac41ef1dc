package dns

import (
	"context"
	"fmt"
	"net/netip"
	"strings"

	"github.com/miekg/dns"
)

// Record is a DNS record in the form that a zone's administrator needs.
type Record struct {
	// Name is canonical, and Type is a mnemonic such as "TXT".
	Name, Type string
	// Value is the data in master file syntax, except that the strings of a TXT record are unquoted and joined.
	Value string
	// Line is the record as a line of a master file, without a TTL.
	Line string
}

// NewRecord returns the record with the given fields.
func NewRecord(name, kind, value string) Record {
	r := Record{Name: Canonical(name), Type: kind, Value: value}
	r.Line = r.Name + ". IN " + kind + " " + value
	if kind == "TXT" {
		r.Line = TXTLine(name, value)
	}
	return r
}

// LookupRecords returns the records of the type kind at name, or at the end of its CNAME chain. Their lines are
// exact, so that they can be used to delete the records.
func (r *Resolver) LookupRecords(ctx context.Context, name, kind string) ([]Record, Origin, error) {
	found, origin, err := lookupRecords[dns.RR](ctx, r, name, dns.StringToType[kind])
	var all []Record
	for _, rr := range found {
		x := Record{Name: origin.Name, Type: kind, Value: strings.TrimPrefix(rr.String(), rr.Header().String())}
		x.Line = x.Name + ". IN " + kind + " " + x.Value
		if txt, ok := rr.(*dns.TXT); ok {
			x.Value = unescape(strings.Join(txt.Txt, ""))
		}
		all = append(all, x)
	}
	return all, origin, err
}

// ReverseName returns the name of the PTR record of addr.
func ReverseName(addr netip.Addr) string {
	name, _ := dns.ReverseAddr(addr.Unmap().WithZone("").String()) // "" for the zero Addr
	return Canonical(name)
}

// maxTXTString is the length of the longest string in a TXT record (RFC 1035, section 3.3).
const maxTXTString = 255

// TXTLine returns the master file line that publishes text at name. Long text is split into several strings,
// which clients concatenate. The line is printable ASCII, whatever text contains.
func TXTLine(name, text string) string {
	var line strings.Builder
	line.WriteString(Canonical(name) + `. IN TXT "`)
	for i := range len(text) {
		if i > 0 && i%maxTXTString == 0 {
			line.WriteString(`" "`)
		}
		switch c := text[i]; {
		case c == '"' || c == '\\':
			line.Write([]byte{'\\', c})
		case c < ' ' || c > '~':
			fmt.Fprintf(&line, `\%03d`, c)
		default:
			line.WriteByte(c)
		}
	}
	return line.String() + `"`
}
