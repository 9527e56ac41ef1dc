package config

import (
	"reflect"
	"sync"

	"quorumta/config/schema"
	"quorumta/config/strict"
	"quorumta/config/value"
	"quorumta/policy"
	"quorumta/policy/applications"
	"quorumta/policy/providers"
)

// File is a node's configuration. Paths in it are absolute after Load. The tags of its fields, which package
// schema explains, declare the keys.
type File struct {
	Node           string                 `yaml:"node" scope:"node" type:"name" required:"true" show:"shown" doc:"Name of this node in ~cluster.members~. It can also be given with ~--node~" hint:"set it in the file, as in node: n1, or pass --node n1"`
	User           string                 `yaml:"user" type:"user" unset:"the user that starts the node" show:"shown" doc:"System account that the node switches to at startup, as ~name~ or ~name:group~. See [Dropping privileges](security.md#dropping-privileges)"`
	Hostname       string                 `yaml:"hostname" scope:"node" type:"name" required:"true" show:"shown" doc:"Host name used in the SMTP banner, in EHLO and in ~Received~ headers. It should match the node's reverse DNS" hint:"set it to the name that this node's IP address resolves to"`
	Postmaster     Address                `yaml:"postmaster" required:"true" show:"shown" preview:"evaluated" doc:"Address that receives mail sent to ~<postmaster>~" hint:"set it to an address that a person reads, as RFC 5321 requires"`
	DataDir        string                 `yaml:"data" scope:"node" default:"/var/lib/quorumta" path:"output" doc:"Data directory, created with mode 0700. It holds the node's identity, the Raft logs, the queue and message content. See [Resource limits](reference.md#resource-limits)"`
	Cluster        value.Cluster          `yaml:"cluster" scope:"node"`
	Encryption     value.Encryption       `yaml:"encryption" scope:"node" apply:"reload"`
	Admin          value.Admin            `yaml:"admin" scope:"node"`
	Web            value.Web              `yaml:"web" legacy:"view" scope:"node"`
	API            value.API              `yaml:"api" scope:"node"`
	Nets           map[string]*NetworkSet `yaml:"nets" apply:"reload" type:"list of networks" show:"shown" preview:"evaluated" doc:"Defines a named set of IP addresses and CIDR networks, for use in conditions and in keys of the type \"network name\""`
	Lists          map[string]*NameSet    `yaml:"lists" apply:"reload" type:"list of strings" show:"shown" preview:"evaluated" doc:"Defines a named set of email addresses, domains or other strings. ~*.example.com~ matches all subdomains"`
	TLS            value.TLSSection       `yaml:"tls" scope:"node"`
	Certificates   []Certificate          `yaml:"certificates" scope:"node" doc:"Additional server certificates, selected by the host name that the client requests (SNI)"`
	ACME           *value.ACME            `yaml:"acme" apply:"reload" doc:"Obtains and renews certificates for all nodes from an ACME CA such as Let's Encrypt. See [ACME](security.md#acme-certificates)"`
	SharedSections []string               `yaml:"shared" apply:"reload" type:"list of ~listeners~, ~web~, ~api~, ~certificates~" show:"shown" preview:"irrelevant" doc:"Sections that are cluster-wide although they are node-specific by default. See [Shared and node-specific settings](configuration.md#shared-and-node-specific-settings)"`
	Listeners      []value.Listener       `yaml:"listeners" scope:"node" apply:"reload" doc:"SMTP listeners. A node without listeners only stores and delivers mail. See [Listeners](configuration.md#listeners)"`
	Logins         []value.Login          `yaml:"logins" apply:"reload" doc:"Authentication backends for SMTP AUTH. Each has exactly one of ~password~, ~dovecot~, ~ldap~, ~saslauthd~, ~command~ and ~certificate~. See [SMTP authentication](security.md#smtp-authentication)"`
	Limits         value.Limits           `yaml:"limits" apply:"reload"`
	Applications   []value.Application    `yaml:"applications" apply:"reload" preview:"evaluated" doc:"Applications that may relay, each with its clients, senders, limits, router and team. See [Applications](applications.md)"`
	Filters        []value.Filter         `yaml:"filters" apply:"reload" preview:"evaluated" doc:"Content filters, such as spam and virus scanners. Each has exactly one of ~rspamd~, ~spamd~, ~clamd~ and ~milter~. See [Filters](policy.md#filters)"`
	Policy         Policy                 `yaml:"policy" apply:"reload"`
	Rates          []value.Rate           `yaml:"rates" apply:"reload" preview:"evaluated" doc:"Rate limits for inbound mail, enforced across the cluster. See [Rate limits](policy.md#rate-limits)"`
	ExpectMail     []ExpectedMail         `yaml:"expect_mail" apply:"reload" preview:"irrelevant" doc:"Applications that raise an alert if they stop sending mail. See [Silent applications](alerts.md#silent-applications)"`
	Priorities     []value.Priority       `yaml:"priorities" apply:"reload" preview:"evaluated" doc:"Rules that set a message's delivery priority, overriding the client's request. The first matching rule applies. See [Priorities](delivery.md#priorities)"`
	Lookups        []Lookup               `yaml:"lookups" apply:"reload" preview:"evaluated" doc:"Lookup tables. Each has exactly one of ~file~, ~folder~, ~pairs~, ~sql~ and ~ldap~. See [Tables](tables.md)"`
	Pools          []AddressPool          `yaml:"pools" apply:"reload" doc:"Pools of source IP addresses for outbound mail. See [Source address pools](transports.md#source-address-pools)"`
	Transports     []Transport            `yaml:"transports" apply:"reload" unset:"the built-in ~smtp~ transport" doc:"Delivery methods. Each has exactly one of ~smtp~, ~lmtp~, ~maildir~, ~mbox~, ~pipe~, ~http~ and ~discard~. See [Transports](transports.md)"`
	Routers        []Router               `yaml:"routers" apply:"reload" unset:"required, except on a witness" preview:"evaluated" doc:"Routing rules, tried in order for each recipient. Each has one of ~hosts~, ~mx~, ~upstreams~, ~accept~, ~redirect~ and ~copy~. See [Routers](routing.md#routers)"`
	Sites          []value.Site           `yaml:"sites" apply:"reload" doc:"Outbound limits for each site. A site is a destination, identified by its hosts, port, TLS policy and source address. The first matching rule applies. See [Sites and limits](delivery.md#sites-and-limits)"`
	KnownSites     providers.Settings     `yaml:"known_sites" apply:"reload"`
	Retry          []value.Retry          `yaml:"retry" apply:"reload" default:"[{name: default, steps: [F 2h 15m, G 16h 1h 1.5, F 4d 6h]}]" unset:"see [Retries](delivery.md#retries)" doc:"Retry schedules, which set how often and for how long deferred mail is retried. The first matching rule applies"`
	RetryLimits    value.RetryLimits      `yaml:"retry_limits" apply:"reload"`
	DSN            DSN                    `yaml:"dsn" apply:"reload"`
	Freeze         value.Freeze           `yaml:"freeze" apply:"reload"`
	Rewrites       []value.Rewrite        `yaml:"rewrites" apply:"reload" preview:"evaluated" doc:"Address rewriting rules, applied in order. See [Address rewriting](routing.md#address-rewriting)"`
	HeaderEdits    []value.HeaderEdit     `yaml:"header_edits" apply:"reload" doc:"Changes to the headers that match a pattern, made at delivery before ~rewrites~ and signing. The first matching edit applies to each header. See [Header edits](routing.md#header-edits)"`
	DKIM           []value.DKIM           `yaml:"dkim" apply:"reload" preview:"evaluated" doc:"DKIM signing rules for outbound mail. Every matching rule adds a signature. See [DKIM](signing.md#dkim)"`
	ARC            []value.ARC            `yaml:"arc" apply:"reload" preview:"evaluated" doc:"ARC sealing rules for outbound mail. The first matching rule applies. See [ARC](signing.md#arc)"`
	SRS            *value.SRS             `yaml:"srs" apply:"reload" preview:"evaluated" doc:"Rewrites the envelope sender of forwarded mail with the Sender Rewriting Scheme, so that it passes SPF. See [SRS](signing.md#srs)"`
	BATV           *value.BATV            `yaml:"batv" apply:"reload" preview:"evaluated" doc:"Signs the envelope sender of mail that is not forwarded with a BATV tag, so that forged bounces can be rejected. See [BATV](signing.md#batv)"`
	Examples       []value.Example        `yaml:"examples" apply:"reload" preview:"irrelevant" doc:"Messages, each with the result that the configuration must produce. ~check~ runs them, and ~apply~ refuses a change that breaks one. See [Applications](applications.md)"`
	Keep           value.Retention        `yaml:"keep"`
	DNS            DNS                    `yaml:"dns" apply:"reload"`
	DomainCheck    DomainCheck            `yaml:"domain_check" apply:"reload"`
	NextHopCheck   NextHopCheck           `yaml:"next_hop_check" apply:"reload"`
	TLSReports     TLSReports             `yaml:"tls_reports" apply:"reload"`
	Log            value.Log              `yaml:"log"`
	Alerts         Alerts                 `yaml:"alerts" apply:"reload"`
	SubmitWait     value.Duration         `yaml:"submit_wait" default:"30s" doc:"How long a node waits for the cluster to commit a message before it replies 451 to the client"`
	OutageWait     value.Duration         `yaml:"outage_wait" apply:"reload" default:"45s" preview:"irrelevant" doc:"How long into an outage of the queue trusted and authenticated SMTP clients wait for its end, instead of getting 421 or 451. ~0s~ turns the wait off. See [Brief outages](high-availability.md#brief-outages)"`
	DrainGrace     value.Duration         `yaml:"drain_grace" apply:"reload" default:"10s" preview:"irrelevant" doc:"During a graceful shutdown, how long ~/readyz~ reports \"not ready\" before the listeners close, so that load balancers can react"`
	InDoubt        string                 `yaml:"in_doubt" choices:"retry hold" default:"retry" doc:"Action if it is unknown whether a delivery succeeded, as when the connection drops after the final dot: ~retry~ risks a duplicate, and ~hold~ waits for an operator"`
	PushedFiles    string                 `yaml:"pushed_files" type:"ID" apply:"reload" show:"shown" preview:"irrelevant" doc:"Set by [~quorumta apply~](configuration.md#changing-the-configuration) to identify the keys and tables of this version. Do not edit it"`

	path string
	sources
	env *policy.Env
	// applicationSet is the result of ApplicationSet.
	applicationSet *applications.Set
	// setsFreeDisk is false if keep.free_disk has its default.
	setsFreeDisk bool
	// listenerNames includes the listeners that only other nodes open.
	listenerNames []string
}

// Path returns the path of the main configuration file, which may include others.
func (f *File) Path() string { return f.path }

// Env returns the environment in which the file's expressions are compiled.
func (f *File) Env() *policy.Env { return f.env }

// Hosts lists groups of hosts in the order in which they are tried. In YAML, a string is a group of one, and a
// nested list is a group with equal preference.
type Hosts [][]string

var _ strict.Grouped = (*Hosts)(nil)

// SetGroups stores the decoded host groups. Package strict calls it.
func (h *Hosts) SetGroups(groups [][]string) { *h = groups }

// Defaults returns a File that contains the default values.
func Defaults() *File {
	return new(strict.Decoder).NewValue(reflect.TypeFor[File]()).Addr().Interface().(*File)
}

var fileSchema = sync.OnceValue(schema.New[File])

// Schema returns the declarations of all configuration keys. All callers share the result and must not modify it.
func Schema() *schema.Schema { return fileSchema() }
