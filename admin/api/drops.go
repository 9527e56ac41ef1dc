package api

import (
	"errors"
	"fmt"
	"slices"
)

// DropReport describes the selected mail that is not in the queue yet, because the sendmail command has left it in a drop
// directory. Its methods accept nil, which means that there is none.
type DropReport struct {
	Nodes []DroppedMail `json:"nodes"`
}

// DroppedMail is the selected mail in one node's drop directories.
type DroppedMail struct {
	Node  string `json:"node"`
	Count int    `json:"count"`
	// Files lists the paths of up to 1,000 messages. It is only for the admin role, because a file's name is all that
	// protects its content.
	Files []string `json:"files,omitempty"`
	// Unknown is set if there may be more, because the node did not respond or could not read all files.
	Unknown bool `json:"unknown,omitempty"`
}

// ErrInDropDirectory means that a command has not reached all the mail that it selects.
var ErrInDropDirectory = errors.New("matching mail in a drop directory was not changed, and will be sent once a node accepts it; " +
	"to stop it, move its files elsewhere, or suspend its application or sender with quorumta site suspend, end a quota's wait with " +
	"quorumta rate reset, and repeat the command when the mail is in the queue")

// Err returns ErrInDropDirectory if any mail is known to match.
func (r *DropReport) Err() error {
	if r != nil && slices.ContainsFunc(r.Nodes, func(d DroppedMail) bool { return d.Count > 0 }) {
		return ErrInDropDirectory
	}
	return nil
}

// Warnings describes the mail of each node, without the files.
func (r *DropReport) Warnings() (lines []string) {
	if r == nil {
		return nil
	}
	for _, d := range r.Nodes {
		if d.Count > 0 {
			lines = append(lines, fmt.Sprintf("%d matching messages wait in the drop directory of %s, where queue commands cannot reach them", d.Count, d.Node))
		}
		if d.Unknown {
			lines = append(lines, "it is unknown whether further matching mail waits in the drop directory of "+d.Node)
		}
	}
	return lines
}

// FileLines returns a line for each file, with its node.
func (r *DropReport) FileLines() (lines []string) {
	if r == nil {
		return nil
	}
	for _, d := range r.Nodes {
		for _, file := range d.Files {
			lines = append(lines, d.Node+": "+file)
		}
	}
	return lines
}
