package value

// Submission configures how a listener completes the messages that its clients submit.
type Submission struct {
	From          string   `yaml:"from" type:"network name" unset:"all clients" show:"shown" doc:"Clients whose mail is treated as a submission. Mail from other clients is relayed unchanged"`
	HeadersFrom   string   `yaml:"headers_from" type:"network name" unset:"same as ~from~" show:"shown" doc:"Clients whose headers are completed, if they differ from those whose envelope addresses are. For other clients, no header is added and no address in a header is changed"`
	Domain        string   `yaml:"domain" type:"name" unset:"~hostname~" show:"shown" doc:"Domain appended to addresses that have none"`
	HideClient    bool     `yaml:"hide_client" doc:"Omits the client's name and IP address from the ~Received~ header that this node adds"`
	HeadersRemove []string `yaml:"headers_remove" type:"list of names" default:"[Bcc, Resent-Bcc]" zero:"unset" show:"shown" doc:"Headers to remove from submitted messages, in addition to ~Bcc~ and ~Resent-Bcc~. An empty list keeps even those, for all clients of the listener. ~Name-*~ matches every header with that prefix"`
	DropDir       string   `yaml:"drop" unset:"~/var/spool/quorumta~ for a Unix socket, otherwise none" path:"output" doc:"Drop directory in which the [sendmail command](sendmail.md) leaves mail while no node is available. The listener picks up mail from there"`

	UnqualifiedFor []string         `yaml:"unqualified_for" type:"list of names" show:"shown" doc:"If a client is in ~headers_from~ but not in ~from~, and all its recipients are in these domains, the addresses in its headers are left as they are"`
	Sendmail       *SendmailCommand `yaml:"sendmail" doc:"Settings for mail from local accounts on a Unix socket. ~remove_arguments~ and ~full_name~ do not apply to mail from the drop directory"`
}

// SendmailCommand configures how a listener treats mail from the sendmail command.
type SendmailCommand struct {
	RemoveArguments bool     `yaml:"remove_arguments" doc:"Makes ~sendmail -t~ remove its arguments from the recipients instead of adding them, as Exim does"`
	TrustedUsers    []string `yaml:"trusted_users" type:"list of names" show:"shown" doc:"Accounts to which ~full_name~, ~own_sender~ and ~sender_header~ do not apply"`
	FullName        bool     `yaml:"full_name" doc:"Puts the account's full name in a generated ~From~ header even if ~-f~ names another sender"`
	OwnSender       bool     `yaml:"own_sender" doc:"Replaces the envelope sender with the account's name and ~submission.domain~, unless it is the null sender"`
	SenderHeader    string   `yaml:"sender_header" type:"keyword" default:"keep" zero:"unset" show:"shown" doc:"What happens to the ~Sender~ header: ~keep~, ~remove~, or ~replace~, which also adds the account's address unless ~From~ has it"`
}

// DropDir is the default drop directory of the sendmail command.
const DropDir = "/var/spool/quorumta"

// DropDir returns the drop directory from which the listener picks up mail, or "" if it has none.
func (l *Listener) DropDir() string {
	switch {
	case l.Submission == nil:
		return ""
	case l.Submission.DropDir == "" && l.IsUnixSocket():
		return DropDir
	}
	return l.Submission.DropDir
}
