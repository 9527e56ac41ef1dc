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
	// User is the account that the node switches to at startup, as "user" or "user:group". If empty, it does
	// not switch.
	User string `yaml:"user"`
	// Hostname is used in the SMTP banner, in EHLO and in Received headers.
	Hostname string `yaml:"hostname"`
	// Postmaster gets mail for <postmaster>.
	Postmaster Address `yaml:"postmaster"`
	// Data is the data directory.
	Data    string    `yaml:"data"`
	Cluster Cluster   `yaml:"cluster"`
	Admin   Admin     `yaml:"admin"`
	Web     Web       `yaml:"web"`
	API     value.API `yaml:"api"`
	// Nets and Lists are named sets that conditions and listeners refer to.
	Nets  map[string]*lookups.Nets  `yaml:"nets"`
	Lists map[string]*lookups.Names `yaml:"lists"`
	// TLS is the certificate of the listeners.
	TLS          Pair          `yaml:"tls"`
	Certificates []Certificate `yaml:"certificates"`
	// ACME is nil unless certificates are obtained from an ACME CA.
	ACME      *ACME      `yaml:"acme"`
	Listeners []Listener `yaml:"listeners"`
	Logins    []Login    `yaml:"logins"`
	Limits    Limits     `yaml:"limits"`
	Filters   []Filter   `yaml:"filters"`
	Policy    Policy     `yaml:"policy"`
	// Rates are the inbound rate limits.
	Rates []value.Rate `yaml:"rates"`
	// Priorities are the rules that set delivery priorities.
	Priorities []value.Priority `yaml:"priorities"`
	// Lookups are the lookup tables.
	Lookups []lookups.Lookup `yaml:"lookups"`
	// Pools are the source address pools for outbound mail.
	Pools []egress.Pool `yaml:"pools"`
	// Transports are the delivery methods. One named "smtp" always exists.
	Transports []Transport `yaml:"transports"`
	Routers    []Router    `yaml:"routers"`
	// Sites are the outbound limits per destination.
	Sites []Site `yaml:"sites"`
	// KnownSites overrides the built-in provider profiles and reply rules.
	KnownSites providers.Settings `yaml:"known_sites"`
	Retry      []Retry            `yaml:"retry"`
	// RetryLimits apply to all rules in Retry.
	RetryLimits RetryLimits `yaml:"retry_limits"`
	DSN         DSN         `yaml:"dsn"`
	// Freeze configures messages that the relay itself puts on hold.
	Freeze Freeze `yaml:"freeze"`
	// Rewrites are the rewriting rules for envelope and header addresses.
	Rewrites []Rewrite `yaml:"rewrites"`
	DKIM     []DKIM    `yaml:"dkim"`
	ARC      []ARC     `yaml:"arc"`
	// SRS and BATV rewrite envelope senders; nil disables them.
	SRS        *SRS       `yaml:"srs"`
	BATV       *BATV      `yaml:"batv"`
	Keep       Retention  `yaml:"keep"`
	DNS        DNS        `yaml:"dns"`
	TLSReports TLSReports `yaml:"tls_reports"`
	Log        Log        `yaml:"log"`
	// SubmitWait is how long the node waits for a message to be committed before it replies 451.
	SubmitWait Duration `yaml:"submit_wait"`
	// DrainGrace is how long /readyz reports "not ready" before the listeners close.
	DrainGrace Duration `yaml:"drain_grace"`
	// InDoubt is the action if it is unknown whether a delivery succeeded: retry or hold.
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
	Pair          = value.Pair
	Admin         = value.Admin
	Retention     = value.Retention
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
		Keep:        Retention{History: Duration(7 * 24 * time.Hour), Refused: Duration(7 * 24 * time.Hour), FreeDisk: 5_000_000_000},
		Log:         Log{Format: "json", Level: "info"},
		SubmitWait:  Duration(30 * time.Second),
		DrainGrace:  Duration(10 * time.Second),
		InDoubt:     "retry",
	}
}
