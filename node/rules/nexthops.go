package rules

import (
	"fmt"
	"slices"
	"strings"

	"quorumta/delivery/route/nexthop"
	"quorumta/internal/config"
)

// unusableNextHops returns warnings about table values that routers cannot use as next hops.
func unusableNextHops(f *config.File) (out []string) {
	for i := range f.Routers {
		r := &f.Routers[i]
		for _, host := range append(slices.Concat(r.Hosts...), r.Fallback...) {
			m := valueLookup.FindStringSubmatch(host)
			if m == nil {
				continue
			}
			out = append(out, invalidValues(f, strings.Trim(m[2], "`"), func(text string) error {
				if _, err := nexthop.Parse(m[1] + text + m[4]); err != nil {
					return fmt.Errorf("router %s cannot use this next hop, and defers the mail: %w", r.Name, err)
				}
				return nil
			})...)
		}
	}
	return out
}
