package state

import "fmt"

// Result is the result of applying a group, identical on every replica. The numbers are sent between nodes and
// must not change.
type Result uint8

// The results. A rejected group changes nothing, except that Resubmitted marks the first message as acknowledged.
const (
	Applied        Result = 1
	Duplicate      Result = 2  // already applied for the same submitter: a success
	Conflict       Result = 3  // the ID is in use with another submitter or digest; generate a new one
	Abandoned      Result = 4  // the ID has been abandoned
	MissingParts   Result = 5  // Accepted refers to parts that are not stored
	UnknownMessage Result = 6  // no such queued message
	Stale          Result = 7  // superseded attempt, or no effect; for Abandoned, Accepted came first
	WrongTerm      Result = 8  // committed in a different term than it was decided in
	Malformed      Result = 9  // the group is invalid
	Full           Result = 10 // no capacity for another shared entry
	Resubmitted    Result = 11 // a resubmission; FindByDeduplicationKey returns the original's ID
)

// OK reports whether the group has been applied, now or earlier.
func (r Result) OK() bool { return r == Applied || r == Duplicate }

var resultNames = [...]string{
	"none", "applied", "duplicate", "conflict", "abandoned", "missing", "unknown", "stale", "late", "malformed", "full",
	"repeated",
}

// String returns the result's name, such as "applied".
func (r Result) String() string {
	if int(r) < len(resultNames) {
		return resultNames[r]
	}
	return fmt.Sprintf("result %d", r)
}
