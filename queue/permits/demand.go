package permits

import (
	"hash/fnv"
	"slices"

	"quorumta/mail"
)

// MaxBacklogs is the maximum number of applications that a Demand lists.
const MaxBacklogs = 16

// Demand summarizes the mail that is waiting for a limit on one node. The zero value means that none is.
type Demand struct {
	Waiting bool
	// SmallJobCount is the number of waiting jobs if there are only a few, and otherwise 0.
	SmallJobCount int
	// Priority is the highest priority that is waiting. Brief is set if an application or sender of that
	// priority has only a few messages, so that a short turn would serve it.
	Priority mail.Priority
	Brief    bool
	// Backlogs lists the applications that have many messages waiting, by ApplicationID and padded with zeros.
	// It covers only BacklogPriority, the highest priority at which there are any.
	Backlogs        [MaxBacklogs]uint32
	BacklogPriority mail.Priority
}

// ApplicationID returns the nonzero number that stands for an application in a Demand.
func ApplicationID(a mail.Application) uint32 {
	h := fnv.New32a()
	_, _ = h.Write([]byte(a.String()))
	return max(h.Sum32(), 1)
}

// Plus returns the demand of the mail in d and other together.
func (d Demand) Plus(other Demand) Demand {
	switch {
	case !other.Waiting:
		return d
	case !d.Waiting:
		return other
	case other.Priority > d.Priority:
		d.Priority = other.Priority
		d.Brief = other.Brief
	case other.Priority == d.Priority:
		d.Brief = d.Brief || other.Brief
	}
	if d.SmallJobCount > 0 && other.SmallJobCount > 0 {
		d.SmallJobCount += other.SmallJobCount
	} else {
		d.SmallJobCount = 0 // 0 means more than a few jobs
	}
	ours := d.backlogs()
	theirs := other.backlogs()
	if len(theirs) == 0 {
		return d
	}
	switch {
	case len(ours) == 0 || other.BacklogPriority > d.BacklogPriority:
		d.Backlogs = other.Backlogs
		d.BacklogPriority = other.BacklogPriority
	case other.BacklogPriority == d.BacklogPriority:
		all := slices.Concat(ours, theirs)
		slices.Sort(all)
		copy(d.Backlogs[:], slices.Compact(all))
	}
	return d
}

// backlogs returns Backlogs without the padding.
func (d Demand) backlogs() []uint32 {
	if n := slices.Index(d.Backlogs[:], 0); n >= 0 {
		return d.Backlogs[:n]
	}
	return d.Backlogs[:]
}

// demandReport is a Demand as part of a report.
type demandReport struct {
	Idle            bool          `json:"idle,omitempty"`
	SmallJobCount   int           `json:"few,omitempty"`
	Priority        mail.Priority `json:"priority,omitempty"`
	Brief           bool          `json:"brief,omitempty"`
	Backlogs        []uint32      `json:"backlogs,omitempty"`
	BacklogPriority mail.Priority `json:"backlog_priority,omitempty"`
}

// report returns d in the form that is sent to the leader.
func (d Demand) report() demandReport {
	return demandReport{
		Idle: !d.Waiting, SmallJobCount: d.SmallJobCount, Priority: d.Priority, Brief: d.Brief, Backlogs: d.backlogs(), BacklogPriority: d.BacklogPriority,
	}
}
