package submission

// QueueFile is what a Postfix queue file specifies beyond the envelope. It overrides routing, so a node takes it only from
// root on a Unix socket. It is stored in drop directories, so its JSON keys must not change.
type QueueFile struct {
	// Filter is the next hop of all recipients in transport(5) syntax, or "".
	Filter string `json:"filter,omitempty"`
	// Done lists up to MaxDone addresses that need no further copy, although an alias or a rule may lead to them again.
	Done []string `json:"done,omitempty"`
}

// MaxDone limits QueueFile.Done.
const MaxDone = 1000

// QueueFileCommand is the private SMTP command, and the parameter of CommandKeyword that offers it. It follows MAIL, once
// for each value of a QueueFile, as in "XQUEUEFILE DONE ann@corp.example".
const (
	QueueFileCommand = "XQUEUEFILE"
	QueueFileFilter  = "FILTER"
	QueueFileDone    = "DONE"
)

// Commands returns the SMTP commands that pass q to a node.
func (q QueueFile) Commands() []string {
	var commands []string
	if q.Filter != "" {
		commands = append(commands, QueueFileCommand+" "+QueueFileFilter+" "+q.Filter)
	}
	for _, address := range q.Done {
		commands = append(commands, QueueFileCommand+" "+QueueFileDone+" "+address)
	}
	return commands
}
