package value

// Submission configures how a listener completes the messages that its clients submit.
type Submission struct {
	// From names the network whose mail is treated as a submission; "" means all clients.
	From string `yaml:"from"`
	// Domain is appended to addresses that have none; "" means the node's hostname.
	Domain string `yaml:"domain"`
	// HideClient leaves name and address of the client out of our Received field.
	HideClient bool `yaml:"hide_client"`
	// HeadersRemove lists headers to remove, as in routers. If it is nil, Bcc and Resent-Bcc are removed.
	HeadersRemove []string `yaml:"headers_remove"`
	// Drop is the directory where the sendmail command leaves mail while no node is available.
	Drop string `yaml:"drop"`
}

// DropDir is the default drop directory of the sendmail command.
const DropDir = "/var/spool/quorumta"

// DropDir returns the drop directory from which the listener picks up mail, or "" if it has none.
func (l *Listener) DropDir() string {
	switch {
	case l.Submission == nil:
		return ""
	case l.Submission.Drop == "" && l.Local():
		return DropDir
	}
	return l.Submission.Drop
}
