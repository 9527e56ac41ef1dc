package value

import (
	"strings"
)

// TLSSection is the top-level tls section: the listeners' default certificate and related settings.
type TLSSection struct {
	Cert            string             `yaml:"cert" path:"file" doc:"Default server certificate for listeners, followed by its intermediate certificates. See [Inbound TLS](security.md#inbound-tls)"`
	Key             string             `yaml:"key" path:"file secret" doc:"Private key for ~tls.cert~. The file must have mode 0600"`
	Clients         string             `yaml:"clients" path:"file" doc:"CA certificates used to verify [client certificates](security.md#client-certificates). Listeners request a client certificate only if this is set"`
	AllowServerAuth bool               `yaml:"allow_server_auth" doc:"Also accepts [client certificates](security.md#client-certificates) whose only purpose is ~serverAuth~, as public CAs issue them. Anyone can obtain one, so rules must compare ~client.certificate~ with a name"`
	ACME            ChallengeListeners `yaml:"acme"`
}

// Admin configures the endpoints for commands and monitoring.
type Admin struct {
	Socket      string `yaml:"socket" default:"/run/quorumta/admin.sock" path:"output" doc:"Unix socket through which ~quorumta~ commands reach the node, created with mode 0660. The path is limited to 107 bytes"`
	Listen      string `yaml:"listen" type:"host:port" show:"shown" doc:"TCP address of the admin API, for [remote administration](access-control.md#access-control) with a client certificate or token"`
	Metrics     string `yaml:"metrics" type:"host:port" show:"shown" doc:"Address that serves ~/metrics~, ~/healthz~, ~/readyz~ and ~/caughtupz~ over plain HTTP"`
	QueueSocket string `yaml:"queue" path:"output" doc:"Unix socket that lets every local user list the queue with [~mailq~](sendmail.md#queue-commands)"`
}

// Retention configures retention times and the reserve of free disk space.
type Retention struct {
	History     Duration `yaml:"history" apply:"reload" default:"7d" preview:"irrelevant" doc:"How long the delivery history of a message is retained after it leaves the queue"`
	Content     Duration `yaml:"content" apply:"reload" preview:"irrelevant" default:"0s" doc:"How long the content of a message is retained after it leaves the queue, so that it can be [resent](queue.md#resend-a-message). It cannot exceed ~keep.history~"`
	Undelivered Duration `yaml:"undelivered" apply:"reload" unset:"~7d~, or ~keep.history~ if that is shorter; ~0s~ if ~keep.content~ is set to ~0s~" preview:"irrelevant" doc:"How long a failed message is retained as a [dead letter](queue.md#dead-letters) after its bounce has failed too. ~0s~ also stops retaining failed mail while its bounce is queued. It cannot exceed ~keep.history~"`
	Failed      Duration `yaml:"failed" apply:"reload" unset:"~7d~, or ~keep.history~ if that is shorter; ~0s~ if ~keep.content~ or ~keep.undelivered~ is set to ~0s~" preview:"irrelevant" doc:"How long all [failed mail](queue.md#failed-mail) of your own clients is retained for resending, even if its sender was notified. It cannot exceed ~keep.history~"`
	Subjects    string   `yaml:"subjects" type:"condition" unset:"always" apply:"reload" preview:"irrelevant" doc:"Selects the mail whose [subject is recorded](retention.md#keep-subjects-out-of-the-history). It must be true for every recipient. Variables: ~client~, ~sender~, ~rcpt~, ~message~, ~header~"`
	Refused     Duration `yaml:"refused" apply:"reload" default:"7d" preview:"irrelevant" doc:"How long each node retains its records of [rejected](queue.md#rejected-mail) and [discarded mail](queue.md#discarded-mail), up to 90 MB each. ~0s~ disables both"`
	Audit       Duration `yaml:"audit" default:"400d" apply:"reload" min:"1h" preview:"irrelevant" doc:"How long records of the [audit log](access-control.md#audit-log) are retained. A [reduction](retention.md#change-retention) takes effect after a day" hint:"the audit log cannot be turned off"`
	AuditSize   Size     `yaml:"audit_size" default:"64MB" apply:"reload" min:"64KB" preview:"irrelevant" doc:"Maximum size of each class of audit records. A record takes about 300 bytes. Above it, the class's oldest records are deleted and an alert is raised" hint:"for example: audit_size: 64MB"`
	FreeDisk    Size     `yaml:"free_disk" default:"5GB" doc:"Minimum free disk space. On a disk under 100 GB, the default is 5%, but at least 500 MB. If a majority of a shard's replicas have less, the shard defers new mail. See [Resource limits](reference.md#resource-limits)"`
}

// Log configures the log format, destination and level.
type Log struct {
	Format string `yaml:"format" choices:"json text exim postfix" default:"json" preview:"irrelevant" doc:"Log format. ~exim~ and ~postfix~ imitate the log lines of those MTAs, for existing log tools. See [Logs](monitoring.md#logs)"`
	To     string `yaml:"to" type:"string" default:"stderr" zero:"unset" path:"output" show:"url" preview:"irrelevant" doc:"Log destination: ~stderr~, ~journal~, ~syslog~, ~udp://host:514~, ~tcp://host:514~, ~unix:///path~ or a file path"`
	Level  string `yaml:"level" apply:"reload" choices:"debug info warn error" default:"info" preview:"irrelevant" doc:"Minimum severity to log. Debug and info lines are buffered for up to 10 ms"`
}

// IsPath tells package schema which destinations are files. The others are keywords or URLs.
func (*Log) IsPath(key, value string) bool {
	return key != "to" || (strings.ContainsAny(value, "/.") && !strings.Contains(value, "://"))
}
