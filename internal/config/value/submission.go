package value

// Submission configures how a listener completes the messages that its clients submit.
type Submission struct {
	// From names the net of those clients; "" means all.
	From string `yaml:"from"`
	// Domain is what names without one get; "" means the node's hostname.
	Domain string `yaml:"domain"`
	// HideClient leaves name and address of the client out of our Received field.
	HideClient bool `yaml:"hide_client"`
	// HeadersRemove are fields that are taken out, as at routers.
	HeadersRemove []string `yaml:"headers_remove"`
	// Drop is the folder where the sendmail command leaves mail while no node takes it.
	Drop string `yaml:"drop"`
}

// DropFolder is the default drop directory of the sendmail command.
const DropFolder = "/var/spool/quorumta"

// DropFolder returns the drop directory from which the listener picks up mail, or "" if it has none.
func (l *Listener) DropFolder() string {
	switch {
	case l.Submission == nil:
		return ""
	case l.Submission.Drop == "" && l.Local():
		return DropFolder
	}
	return l.Submission.Drop
}
