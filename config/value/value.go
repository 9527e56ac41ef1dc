package value

import (
	"errors"
	"fmt"
	"math"
	"net/netip"
	"strconv"
	"strings"
	"time"

	"quorumta/internal/timeutil"
)

// Duration is a time.Duration written as 90s, 15m, 4h or 7d.
type Duration time.Duration

// Size is a number of bytes written as 512, 50KB, 50MB or 5GB, in powers of
// 1000.
type Size int64

// Prefix is a network or a single address.
type Prefix netip.Prefix

var (
	errSize   = errors.New("expected a size such as 512, 50KB, 50MB or 5GB")
	errPrefix = errors.New(`expected an IP address or a network such as 10.20.0.0/16 or "2001:db8::/32"`)
)

// Parse sets d from a duration such as 90s, 7d or 1h30m.
func (d *Duration) Parse(s string) error {
	v, err := timeutil.ParseDuration(s)
	if err == nil {
		*d = Duration(v)
	}
	return err
}

// Parse sets b from a size such as 50MB. On error b keeps its value, so that the default causes no further
// errors.
func (b *Size) Parse(s string) error {
	v, err := ParseSize(s)
	if err == nil {
		*b = v
	}
	return err
}

// CheckWhole returns an error if s has decimals but no unit, so that Parse drops them. Spreadsheets in many
// languages write 1500 as 1.500.
func (*Size) CheckWhole(s string) error {
	number := strings.TrimSuffix(s, "B")
	if n, err := strconv.ParseFloat(number, 64); err == nil && (strings.Contains(number, ".") || n != math.Trunc(n)) {
		return fmt.Errorf("%q would be read as %d; write a whole number, without a thousands separator", s, int64(n))
	}
	return nil
}

// String formats the size with the largest unit that divides it exactly.
func (b Size) String() string {
	for _, unit := range []struct {
		size Size
		name string
	}{{1e12, "TB"}, {1e9, "GB"}, {1e6, "MB"}, {1e3, "KB"}} {
		if b >= unit.size && b%unit.size == 0 {
			return strconv.FormatInt(int64(b/unit.size), 10) + unit.name
		}
	}
	return strconv.FormatInt(int64(b), 10)
}

// ParseSize parses a size such as 512, 50KB, 50MB or 5GB, in powers of 1000.
func ParseSize(s string) (Size, error) {
	digits := strings.TrimRight(s, "kKMGTB")
	factor, ok := map[string]float64{"": 1, "B": 1, "kB": 1e3, "KB": 1e3, "MB": 1e6, "GB": 1e9, "TB": 1e12}[s[len(digits):]]
	n, err := strconv.ParseFloat(digits, 64)
	// !(n >= 0) also rejects NaN.
	if !ok || err != nil || !(n >= 0) || n*factor > math.MaxInt64/2 {
		return 0, errSize
	}
	return Size(n * factor), nil
}

// Parse sets p from a CIDR network or a single IP address.
func (p *Prefix) Parse(s string) error {
	if a, err := netip.ParseAddr(s); err == nil {
		*p = Prefix(netip.PrefixFrom(a, a.BitLen()))
		return nil
	}
	v, err := netip.ParsePrefix(s)
	if err != nil {
		return errPrefix
	}
	if v != v.Masked() {
		return fmt.Errorf("%s has host bits set: use %s for the network or %s/%d for the single address", s, v.Masked(), v.Addr(), v.Addr().BitLen())
	}
	*p = Prefix(v)
	return nil
}

// CheckWhole returns an error if s has an IPv6 zone, which Parse drops.
func (*Prefix) CheckWhole(s string) error {
	if strings.Contains(s, "%") {
		return fmt.Errorf("the zone in %s is ignored, so the entry matches on every interface", s)
	}
	return nil
}
