package value

import (
	"strconv"

	"quorumta/internal/lazyregexp"
)

// zoneNamePattern matches a zone name. Names are short because they appear in every line of output about a node.
var zoneNamePattern = lazyregexp.New(`^[A-Za-z0-9][A-Za-z0-9_-]{0,31}$`)

// ZoneNameHint is the hint that describes valid zone names.
const ZoneNameHint = "use up to 32 letters, digits, - and _, as in fra or dc-2"

// IsZone reports whether s is a valid zone name.
func IsZone(s string) bool { return zoneNamePattern.MatchString(s) }

// CheckZone validates cluster.zone and that cluster.acknowledge can be met.
func (c *Cluster) CheckZone(k Checker) {
	if c.Zone != "" && !IsZone(c.Zone) {
		k.AddError("zone", strconv.Quote(c.Zone)+" is not a valid zone name", ZoneNameHint)
	}
	if c.AcknowledgesAcrossZones() && c.Zone == "" {
		k.AddError("acknowledge", "\"acknowledge: zones\" requires cluster.zone", "set the zone of each node, as in zone: fra")
	}
}
