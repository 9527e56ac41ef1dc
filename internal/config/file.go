package config

import (
	"time"

	"quorumta/internal/config/egress"
	"quorumta/internal/config/lookups"
	"quorumta/internal/config/value"
	"quorumta/internal/policy"
	"quorumta/internal/policy/providers"
)

// File is a node's configuration. Paths in it are absolute after Load.
type File struct {
	// Node is the node's name in Cluster.Members.
	Node string `yaml:"node"`
	// User is who the node runs as once it has begun, as "user" or "user:group"; "" for
	// who has started it.
	User string `yaml:"user"`
	// Hostname stands in the banner, in EHLO and Received.
	Hostname string `yaml:"hostname"`
	// Postmaster gets mail for <postmaster>.
	Postmaster Address `yaml:"postmaster"`
	// Data is the data directory.
	Data    string    `yaml:"data"`
	Cluster Cluster   `yaml:"cluster"`
	Admin   Admin     `yaml:"admin"`
	View    View      `yaml:"web"`
	API     value.API `yaml:"api"`
	// Nets and Lists are named for conditions and listeners.
	Nets  map[string]*lookups.Nets  `yaml:"nets"`
	Lists map[string]*lookups.Names `yaml:"lists"`
	// TLS is the certificate of the listeners.
	TLS          Pair          `yaml:"tls"`
	Certificates []Certificate `yaml:"certificates"`
	// ACME is nil where no CA is asked for certificates.
	ACME      *ACME      `yaml:"acme"`
	Listeners []Listener `yaml:"listeners"`
	Logins    []Login    `yaml:"logins"`
	Limits    Limits     `yaml:"limits"`
	Filters   []Filter   `yaml:"filters"`
	Policy    Policy     `yaml:"policy"`
	// Rates bound how much comes in.
	Rates []value.Rate `yaml:"rates"`
	// Priorities say how urgent messages are.
	Priorities []value.Priority `yaml:"priorities"`
	// Lookups are tables: in files, and in directories outside.
	Lookups []lookups.Lookup `yaml:"lookups"`
	// Pools are addresses that mail leaves from.
	Pools []egress.Pool `yaml:"pools"`
	// Transports are beside "smtp", which is there anyway.
	Transports []Transport `yaml:"transports"`
	Routers    []Router    `yaml:"routers"`
	// Sites say what those may be given to which routers lead.
	Sites []Site `yaml:"sites"`
	// KnownSites changes the table of large providers and of replies.
	KnownSites providers.Settings `yaml:"known_sites"`
	Retry      []Retry            `yaml:"retry"`
	// RetryLimits bound what Retry says.
	RetryLimits RetryLimits `yaml:"retry_limits"`
	DSN         DSN         `yaml:"dsn"`
	// Freeze is about messages that the relay holds itself.
	Freeze Freeze `yaml:"freeze"`
	// Rewrites are rules for addresses, in the envelope and the header.
	Rewrites []Rewrite `yaml:"rewrites"`
	DKIM     []DKIM    `yaml:"dkim"`
	ARC      []ARC     `yaml:"arc"`
	// SRS and BATV are nil where reverse-paths stay as they are.
	SRS        *SRS       `yaml:"srs"`
	BATV       *BATV      `yaml:"batv"`
	Keep       Keep       `yaml:"keep"`
	DNS        DNS        `yaml:"dns"`
	TLSReports TLSReports `yaml:"tls_reports"`
	Log        Log        `yaml:"log"`
	// SubmitWait is how long an unknown outcome is asked after.
	SubmitWait Duration `yaml:"submit_wait"`
	// DrainGrace is how long /readyz says no before the listeners close.
	DrainGrace Duration `yaml:"drain_grace"`
	// InDoubt is retry or hold: what is done with a recipient who may have the
	// message already.
	InDoubt string `yaml:"in_doubt"`

	path string
	sources
	env *policy.Env
}

// Path returns the path of the main configuration file, which may include others.
func (f *File) Path() string { return f.path }

// Env returns the environment in which the file's expressions are compiled.
func (f *File) Env() *policy.Env { return f.env }

// Sections whose types are defined in package value.
type (
	Cluster       = value.Cluster
	Triple        = value.Triple
	Pair          = value.Pair
	Admin         = value.Admin
	Keep          = value.Keep
	Log           = value.Log
	Listener      = value.Listener
	FutureRelease = value.FutureRelease
	Limits        = value.Limits
)

// Scalar value types.
type (
	// Duration is written as 90s, 15m, 4h or 7d.
	Duration = value.Duration
	// Size is written as 512, 50KB, 50MB or 5GB, in powers of 1000.
	Size = value.Size
	// Prefix is a network or a single address.
	Prefix = value.Prefix
)

// Hosts lists groups of hosts in the order in which they are tried. In YAML, a string is a group of one, and a
// nested list is a group with equal preference.
type Hosts [][]string

// SetGroups stores the decoded host groups. Package strict calls it.
func (h *Hosts) SetGroups(groups [][]string) { *h = groups }

// Defaults for the cluster section.
const (
	DefaultReplicas = 3
	DefaultLogKeep  = Size(1_000_000_000)
)

// defaults returns a File that contains the default values.
func defaults() *File {
	return &File{
		Data:        "/var/lib/quorumta",
		Cluster:     Cluster{Acknowledge: "majority", Replicas: DefaultReplicas, LogKeep: DefaultLogKeep},
		Admin:       Admin{Socket: "/run/quorumta/admin.sock"},
		Limits:      Limits{Message: 50_000_000, Recipients: 1000, Connections: 2000, PerClient: 50, Received: 50},
		Retry:       defaultRetry(),
		RetryLimits: defaultRetryLimits(),
		DSN:         DSN{WarnAfter: []Duration{Duration(4 * time.Hour)}, Return: "headers", MaxBody: 50_000, DoubleBounce: "postmaster"},
		Freeze:      Freeze{IgnoreBounceErrorsAfter: Duration(70 * 24 * time.Hour)},
		Keep:        Keep{History: Duration(7 * 24 * time.Hour), Refused: Duration(7 * 24 * time.Hour), FreeDisk: 5_000_000_000},
		Log:         Log{Format: "json", Level: "info"},
		SubmitWait:  Duration(30 * time.Second),
		DrainGrace:  Duration(10 * time.Second),
		InDoubt:     "retry",
	}
}
