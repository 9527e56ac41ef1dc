// Package node is one running node: it makes its parts of a configuration, runs them, and ends
// them without losing mail. What is not about a running node asks it by Load, Check and Session.
package node

import (
	"crypto/sha256"
	"log/slog"
	"sync"
	"sync/atomic"

	"quorumta/cluster"
	"quorumta/delivery"
	"quorumta/delivery/loopguard"
	"quorumta/delivery/route"
	"quorumta/internal/admin"
	"quorumta/internal/config"
	"quorumta/internal/policy"
	"quorumta/internal/policy/filter"
	"quorumta/internal/security/login/lockout"
	"quorumta/internal/system/pressure"
	"quorumta/internal/telemetry"
	"quorumta/node/applications"
	"quorumta/node/archive"
	"quorumta/node/counting"
	"quorumta/node/keys/acme"
	"quorumta/node/keys/certificate"
	"quorumta/node/keys/exchange"
	"quorumta/node/keys/tokens"
	"quorumta/node/security"
	"quorumta/node/viewing"
	"quorumta/queue"
	"quorumta/smtp"
)

// node is one node: its parts by subject, wired and not yet running.
type node struct {
	file    *config.File
	version string
	cluster *cluster.Node
	queue   *queue.Queue
	reception
	sending
	administration
	credentials
	settings
	reporting
	shortages
	ending
}

// reception is what takes mail.
type reception struct {
	smtp *smtp.Server
	// programs is the listener that the node adds to the configuration's, if any.
	programs []config.Listener
	// shown are the certificates that mail clients see, and issued has those of them that a CA on
	// the internet signs.
	shown  certificate.Listeners
	issued *acme.Keeper
	// applications is where these come in; nil: nowhere.
	applications *applications.Port
	// counters count for limits, in the whole cluster.
	counters counting.Shared
	// guesses are wrong passwords at the view, and bars what the limits say of all.
	guesses lockout.Table
	bars    atomic.Pointer[counting.Guard]
	// filters counts what filters say.
	filters *filter.Meters
	// routers are asked about recipients before they are accepted, callouts other servers.
	routers  atomic.Pointer[route.Table]
	callouts *callouts
}

// sending is what delivers mail.
type sending struct {
	delivery *delivery.Deliverer
	makers
	// places tells which addresses are listeners of the cluster itself.
	places *loopguard.Guard
	// security is what is known of TLS with others.
	security *security.Security
	// tokens are those of logins by OAuth.
	tokens *tokens.Keeper
}

// administration is what answers operators.
type administration struct {
	admin   *admin.Server
	adminTo admin.Options
	people  *viewing.Rooms
	records admin.Records
	// archive is read from by who makes backups.
	archive *archive.Archive
}

// credentials are by what the node is known in its cluster.
type credentials struct {
	// inside is its certificate of the cluster's CA, whose own hash is ca; authority renews it.
	inside    *certificate.Certificate
	ca        [sha256.Size]byte
	authority *exchange.Exchange
}

// settings are what a reload exchanges or compares with.
type settings struct {
	// loaded is the file that was read last; it belongs to the goroutine that
	// wires and reloads.
	loaded  *config.File
	reloads reloads
	// pushes are what the node has to do with configurations for the whole cluster.
	pushes pushes
	// env are the nets and lists of the operator's expressions, grace is how
	// long /readyz says no before the listeners close, nanoseconds.
	env   atomic.Pointer[policy.Env]
	grace atomic.Int64
	// loudness is the lowest level that is logged.
	loudness slog.LevelVar
}

// reporting is what a node tells of itself.
type reporting struct {
	book      *nodeLog
	telemetry *telemetry.Telemetry
	log       *slog.Logger
}

// shortages tell what the process has little left of.
type shortages struct {
	memory *pressure.Gauge
	files  *pressure.Files
}

// ending is how far a node is on its way out.
type ending struct {
	// drain is sent to to begin draining; draining tells /readyz. quieted: this
	// node takes no mail any more, and may leave the cluster.
	drain    chan struct{}
	draining atomic.Bool
	quieted  atomic.Bool
	quieting sync.Mutex // held while listeners close
}
