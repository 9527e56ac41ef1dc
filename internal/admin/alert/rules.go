package alert

import "time"

// The names of the alerts that code refers to.
const (
	nodeDown               = "QuorumtaNodeDown"
	shardWithoutLeader     = "QuorumtaShardWithoutLeader"
	nodeCannotDeliver      = "QuorumtaNodeCannotDeliver"
	nextHostAway           = "QuorumtaNextHostAway"
	nextHopRefuses         = "QuorumtaNextHopRefuses"
	nextHopDefers          = "QuorumtaNextHopDefers"
	siteFails              = "QuorumtaSiteFails"
	mailBlocked            = "QuorumtaMailBlocked"
	loginLimited           = "QuorumtaLoginLimited"
	applicationOverQuota   = "QuorumtaApplicationOverQuota"
	applicationCannotLogIn = "QuorumtaApplicationCannotLogIn"
	applicationSilent      = "QuorumtaApplicationSilent"
)

// Rules are the alerts about the node itself and its replicas.
var Rules = []Rule{
	{
		Name: shardWithoutLeader, Shared: true, Critical: true, For: 10 * time.Second,
		// Shard 0 is the control group, which has no mail.
		When:      Condition{Metric: "quorumta_raft_has_leader", Where: []Match{{Label: "shard", Values: []string{"0"}, Not: true}}, Comparison: Below, Limit: 1, MaxBy: "shard"},
		Summary:   "Shard {shard} has no leader: its mail is delayed",
		Action:    "Restore quorum: start the nodes that are down, or repair the network between them. No mail is lost.",
		DocAnchor: "no-quorum",
	},
	{
		Name: "QuorumtaNodeNotReady", Critical: true, For: 30 * time.Second,
		// A drain is intended, and disks, keys and dependencies have their own alerts.
		When:      Condition{Metric: "quorumta_not_ready", Where: []Match{{Label: "reason", Values: []string{"draining", "disk_full", "slow_disk", "missing_key", "dependency"}, Not: true}}, Comparison: Above},
		Summary:   "The node is running but cannot accept mail: {reason}",
		Action:    "Its clients are told to try another node. Check that it can reach the other nodes on the cluster port; its /readyz gives the details.",
		DocAnchor: "no-quorum",
	},
	{
		Name: "QuorumtaNodeDependencyFailing", For: 30 * time.Second,
		When:      Condition{Metric: "quorumta_not_ready", Where: []Match{{Label: "reason", Values: []string{"dependency"}}}, Comparison: Above},
		Summary:   "A filter, lookup or login server fails on this node but works on another",
		Action:    "The node reports that it is not ready, and returns by itself after the repair. quorumta cluster status names the service, and the node's log has the error.",
		DocAnchor: "a-service-fails-on-one-node",
	},
	{
		Name: "QuorumtaEncryptionKeyMissing", Critical: true,
		When:      Condition{Metric: "quorumta_encryption_key_missing", Comparison: Above},
		Summary:   "The node lacks an encryption key and accepts no mail",
		Action:    "Run quorumta cluster status to see which key. Add it to the node's keys and reload. No mail is lost; nodes that have the key take over.",
		DocAnchor: "an-encryption-key-is-missing",
	},
	{
		Name: "QuorumtaEncryptionKeyOnlyInMemory", Critical: true,
		When:      Condition{Metric: "quorumta_encryption_key_memory_only", Comparison: Above},
		Summary:   "The node has a needed encryption key only in memory",
		Action:    "Do not restart the node. Run quorumta cluster status to see which key, add it to the key file or key manager, and reload. Keep any new keys, which a failed reload loads too.",
		DocAnchor: "an-encryption-key-is-only-in-memory",
	},
	{
		Name: "QuorumtaEncryptionKeyNotActive", For: 10 * time.Minute,
		When:      Condition{Metric: "quorumta_encryption_key_pending", Comparison: Above},
		Summary:   "The node's newest encryption key is not in use",
		Action:    "Run quorumta cluster status to see why, and check the log for keys that fail to load. A key becomes active once it is the last key on every full node.",
		DocAnchor: "an-encryption-key-is-missing",
	},
	{
		Name:      "QuorumtaWitnessHasCAKey",
		When:      Condition{Metric: "quorumta_encryption_witness_has_ca_key", Comparison: Above},
		Summary:   "The witness has the cluster's CA key, which gives admin access",
		Action:    "Run quorumta cluster certificate rotate on a full node, which replaces the CA and gives the witness no key.",
		DocAnchor: "a-certificate-is-expiring",
	},
	{
		Name: "QuorumtaSingleCopy", Shared: true, For: 15 * time.Second,
		When:      Condition{Metric: "quorumta_raft_single_copy_shards", Comparison: Above},
		Summary:   "The cluster keeps only one copy of some mail: losing one disk loses that mail",
		Action:    "Bring the cluster to three running nodes, of which one may be a witness. If it already has three, run quorumta cluster replicas 3.",
		DocAnchor: "mail-has-only-one-copy",
	},
	{
		Name: "QuorumtaOneZone", Shared: true, Critical: true, For: 10 * time.Second,
		When:      Condition{Metric: "quorumta_raft_one_zone", Comparison: Above},
		Summary:   "New mail is being deferred: no replica in another zone is up to date",
		Action:    "Start the nodes in the other zone, or repair the network link to it. Queued mail is still being delivered.",
		DocAnchor: "no-second-zone-is-available",
	},
	{
		Name: "QuorumtaMailDoesNotMove", Shared: true, Critical: true, For: time.Minute,
		// Mail for a failing destination stays due for up to 15 minutes, and for 15 more after a failover.
		When:      Condition{Metric: "quorumta_queue_oldest_due_age_seconds", Comparison: Above, Limit: 2100},
		Summary:   "Mail has been due for delivery for more than 35 minutes",
		Action:    "Run quorumta site list to find the backlog. If no destination is failing, mail is arriving faster than it can be delivered: check the delivery limits and the load.",
		DocAnchor: "the-queue-is-growing",
	},
	{
		Name: "QuorumtaMailIsOld", Shared: true,
		When:      Condition{Metric: "quorumta_queue_oldest_message_age_seconds", Comparison: Above, Limit: 86400},
		Summary:   "A message has been queued for more than a day",
		Action:    "Run quorumta queue list --age 1d to see why. The message may need to be released, rerouted or bounced.",
		DocAnchor: "why-a-message-is-deferred",
	},
	{
		Name: "QuorumtaMessageQuarantined", Shared: true, Critical: true,
		When:      Condition{Metric: "quorumta_queue_quarantined", Comparison: Above},
		Summary:   "Message {id} is quarantined: several nodes crashed while delivering it",
		Action:    "Run quorumta queue show with its ID, and check why those nodes exited. Release the message once the cause is fixed.",
		DocAnchor: "a-message-is-quarantined",
	},
	{
		Name:      "QuorumtaPoisonSubmission",
		When:      Condition{Metric: "quorumta_queue_poison_deferred_total", Comparison: Increased},
		Summary:   "A submission was deferred because it would stop a shard",
		Action:    "The log names the client and the sender. Report the error as a bug; other mail is not affected.",
		DocAnchor: "internal-errors",
	},
	{
		Name: "QuorumtaDeadLetters", Shared: true,
		When:      Condition{Metric: "quorumta_queue_dead_letters", Comparison: Above},
		Summary:   "Mail has failed and its bounces did not reach the senders; it is retained as dead letters",
		Action:    "Run quorumta queue dead-letters to see why. Fix the cause, then run quorumta queue resend --dead-letters before keep.undelivered has passed.",
		DocAnchor: "there-are-dead-letters",
	},
	{
		Name: "QuorumtaDeadLettersEvicted", Critical: true,
		When:      Condition{Metric: "quorumta_queue_undelivered_deleted_total", Where: []Match{{Label: "reason", Values: []string{"evicted"}}}, Comparison: Increased},
		Summary:   "The store of dead letters is full, and failed mail was evicted before its sender was told",
		Action:    "The log names each evicted message and its application. Stop the source of the failing mail, and run quorumta queue dead-letters to review the rest.",
		DocAnchor: "there-are-dead-letters",
	},
	{
		Name: "QuorumtaDiskFull", Critical: true,
		When:      Condition{Metric: "quorumta_raft_disk_full_total", Comparison: Increased},
		Summary:   "The disk is full",
		Action:    "Free up space on the data disk or enlarge it. Clients may get temporary failures until then.",
		DocAnchor: "a-disk-is-full",
		Repair: &Repair{
			When:    Condition{Metric: "quorumta_raft_disk_free_bytes", Divisor: "quorumta_raft_disk_reserve_bytes", Comparison: Above, Limit: 1},
			Summary: "The disk was full, and has free space again",
		},
	},
	{
		Name: "QuorumtaDiskNearlyFull", Critical: true,
		When:      Condition{Metric: "quorumta_raft_low_disk", Comparison: Above},
		Summary:   "Free disk space is below keep.free_disk",
		Action:    "Free up space on the data disk. The node will not lead any shard until then.",
		DocAnchor: "a-disk-is-full",
	},
	{
		Name: "QuorumtaDiskFills", For: time.Minute,
		When:      Condition{Metric: "quorumta_raft_disk_free_bytes", Divisor: "quorumta_raft_disk_reserve_bytes", Comparison: Below, Limit: 2},
		Summary:   "The disk is filling up",
		Action:    "Free space is less than twice keep.free_disk. Free up space on the data disk before it runs out.",
		DocAnchor: "a-disk-is-full",
	},
	{
		Name: "QuorumtaBudgetNearlyUsed", Shared: true, For: time.Minute,
		When:      Condition{Metric: "quorumta_queue_budget_used", Comparison: Above, Limit: 0.9, MaxBy: "budget"},
		Summary:   "The budget for shared state {budget} is more than 90% used",
		Action:    "Run quorumta cluster usage. Remove entries or add shards; once the budget is used up, new entries of that kind are refused.",
		DocAnchor: "a-budget-is-used-up",
	},
	{
		Name: "QuorumtaAuditRecordsLost", ClusterWide: true,
		When:      Condition{Metric: "quorumta_audit_recent_loss", Comparison: Above},
		Summary:   "Audit records were lost in the last hour",
		Action:    "Run quorumta audit --class loss to see which and why. If a class is full, find what has filled it, or raise keep.audit_size.",
		DocAnchor: "audit-records-were-lost",
	},
	{
		Name:      "QuorumtaDiskSlow",
		When:      Condition{Metric: "quorumta_raft_slow_disk", Comparison: Above},
		Summary:   "The disk holding {dir} is slow: a write is taking more than a second",
		Action:    "Check the disk and any other processes that use it. If it is failing, replace it; the other nodes will take over.",
		DocAnchor: "a-disk-is-slow-or-failing",
	},
	{
		Name:      "QuorumtaDiskSlower",
		When:      Condition{Metric: "quorumta_raft_slower_disk", Comparison: Above},
		Summary:   "The disk holding {dir} is much slower than those of the other nodes",
		Action:    "Check whether another process is loading the disk; if not, replace it. The other nodes lead this node's shards in the meantime.",
		DocAnchor: "a-disk-is-slow-or-failing",
	},
	{
		Name:      "QuorumtaDiskHung",
		When:      Condition{Metric: "quorumta_raft_resignations_total", Comparison: Increased},
		Summary:   "The node gave up leadership of shard {shard} because its disk stalled",
		Action:    "Check the disk and any other processes that use it.",
		DocAnchor: "a-disk-is-slow-or-failing",
	},
	{
		Name: "QuorumtaReplicaBehind", For: time.Minute,
		When:      Condition{Metric: "quorumta_raft_apply_lag_entries", Comparison: Above, Limit: 10_000},
		Summary:   "The replica of shard {shard} is lagging",
		Action:    "Check the node's disk and load. Do not stop another node until this one has caught up.",
		DocAnchor: "a-disk-is-slow-or-failing",
	},
	{
		Name: "QuorumtaNodeCloned", Critical: true, ClusterWide: true,
		When:      Condition{Metric: "quorumta_raft_rejected_clones_total", Comparison: Increased},
		Summary:   "A second process tried to use the name of the running node {member}",
		Action:    "Find the copy and make sure that it does not start again.",
		DocAnchor: "a-node-was-cloned",
	},
	{
		Name: "QuorumtaReplicasDiffer", Shared: true, Critical: true,
		When:      Condition{Metric: "quorumta_raft_digest_differs", Comparison: Above},
		Summary:   "The replicas of shard {shard} differ",
		Action:    "Run quorumta cluster digest, and rejoin the node whose replica differs. Keep its data directory, and run quorumta queue import on it.",
		DocAnchor: "replicas-differ",
	},
	{
		Name: "QuorumtaReplicaDiverged", Critical: true,
		When:      Condition{Metric: "quorumta_raft_diverged", Comparison: Above},
		Summary:   "The replica of shard {shard} has stopped because it differs from the others",
		Action:    "Keep its data, which may be the only copy of some messages. If several nodes were rolled back, follow \"VM snapshots and file-level backups\" in docs/backup.md. Otherwise stop the node, move its data directory aside and rejoin, then run quorumta queue import on the old directory.",
		DocAnchor: "replicas-differ",
	},
	{
		Name: "QuorumtaNodeRolledBack", Critical: true,
		When:      Condition{Metric: "quorumta_raft_rolled_back", Comparison: Above},
		Summary:   "The node's disk was rolled back: its replica of shard {shard} had lost acknowledged entries",
		Action:    "Start all other nodes. The replica does not vote until it has been rebuilt from them, which happens automatically if they have a quorum.",
		DocAnchor: "a-machine-was-restored-from-a-disk-snapshot",
		Repair: &Repair{
			When: Condition{Metric: "quorumta_raft_voting", Comparison: Above}, On: "shard",
			Summary: "The node's disk was rolled back, and its replica of shard {shard} has been rebuilt",
		},
	},
	{
		Name: "QuorumtaWitnessCannotHandOver", Critical: true, For: 10 * time.Second,
		When:      Condition{Metric: "quorumta_raft_witness_leading", Comparison: Above},
		Summary:   "Shard {shard} is waiting: the running nodes need older entries than the witness has",
		Action:    "Start the node that had the shard's newest data, and keep the witness's data directory: it holds mail that the running nodes lack.",
		DocAnchor: "no-quorum",
	},
	{
		Name: "QuorumtaReplicaSetAside", For: time.Minute,
		When:      Condition{Metric: "quorumta_raft_replicas_set_aside", Comparison: Above},
		Summary:   "A replica that was set aside may hold mail that the cluster lacks",
		Action:    "On this node, run quorumta queue import on the subdirectory set-aside of the data directory.",
		DocAnchor: "a-replica-was-set-aside",
	},
	{
		Name:      "QuorumtaCertificateExpires",
		When:      Condition{Metric: "quorumta_raft_certificate_expiry_seconds", Comparison: Below, Limit: 23 * 86400},
		Summary:   "The node's certificate expires within 23 days and has not been renewed",
		Action:    "Run quorumta cluster status to see why. Once the certificate expires, the other nodes will reject this one.",
		DocAnchor: "a-certificate-is-expiring",
	},
	{
		Name:      "QuorumtaListenerCertificateExpires",
		When:      Condition{Metric: "quorumta_smtp_certificate_expiry_seconds", Divisor: "quorumta_smtp_certificate_warning_seconds", Comparison: Below, Limit: 1},
		Summary:   "The certificate {certificate} expires soon or has expired",
		Action:    "Renew it; the node reloads the file automatically. For an ACME certificate, run quorumta cluster status to see why renewal is failing.",
		DocAnchor: "a-certificate-is-expiring",
	},
	{
		Name:      "QuorumtaAuthorityExpires",
		When:      Condition{Metric: "quorumta_raft_authority_expiry_seconds", Comparison: Below, Limit: 180 * 86400},
		Summary:   "The cluster CA expires within 180 days",
		Action:    "Run quorumta cluster certificate rotate. Once the CA expires, the nodes cannot connect to each other.",
		DocAnchor: "a-certificate-is-expiring",
	},
	{
		Name: "QuorumtaClockOff", For: time.Minute,
		When:      Condition{Metric: "quorumta_queue_clock_offset_seconds", Comparison: AbsAbove, Limit: 30},
		Summary:   "The clock is off by more than 30 seconds",
		Action:    "Synchronize the machine's clock with NTP.",
		DocAnchor: "a-clock-is-wrong",
	},
	{
		Name: "QuorumtaShardClockAhead", Shared: true,
		When:      Condition{Metric: "quorumta_queue_clock_correction_seconds", Comparison: Above, Limit: 60},
		Summary:   "A shard has timestamps in the future: a clock was ahead, or is now behind",
		Action:    "Check NTP on every node. If the clocks are right, the shard recovers on its own, and this alert ends within a day.",
		DocAnchor: "a-clock-is-wrong",
	},
	{
		Name: "QuorumtaMemoryShort", For: 2 * time.Minute,
		When:      Condition{Metric: "quorumta_memory_pressure_ratio", Comparison: Above, Limit: 0.85},
		Summary:   "Memory is running low: the node will soon reject connections",
		Action:    "Give the node more memory and raise GOMEMLIMIT, or find out what is filling the queue.",
		DocAnchor: "clients-are-rejected",
	},
	{
		Name: "QuorumtaFilesShort", For: 2 * time.Minute,
		When:      Condition{Metric: "quorumta_open_files_pressure_ratio", Comparison: Above, Limit: 0.7},
		Summary:   "File descriptors are running low: the node will soon reject connections",
		Action:    "Raise LimitNOFILE in the node's systemd unit.",
		DocAnchor: "clients-are-rejected",
	},
	{
		Name: "QuorumtaClientsToldToWait", Critical: true, For: 5 * time.Minute,
		When: Condition{
			Metric: "quorumta_smtp_replies_total", Where: []Match{{Label: "class", Values: []string{"4yz"}}},
			Divisor: "quorumta_smtp_replies_total", Comparison: Ratio, Limit: 0.05,
		},
		Summary:   "More than 5% of SMTP replies tell clients to try later (4xx)",
		Action:    "Check the log for the cause. Common causes are rate limits, failing filters or lookups, and loss of quorum.",
		DocAnchor: "clients-are-rejected",
	},
	{
		Name: "QuorumtaUnsettled", Critical: true,
		When:      Condition{Metric: "quorumta_queue_unsettled_total", Comparison: Increased},
		Summary:   "A client got a 451 reply, but its message may still be delivered",
		Action:    "Find the message ID in the log and check whether the message was delivered twice.",
		DocAnchor: "a-message-may-be-delivered-despite-a-451-reply",
	},
	{
		Name: "QuorumtaDeliveryPaused", Critical: true, For: time.Minute,
		When:      Condition{Metric: "quorumta_delivery_offices_paused", Comparison: Above},
		Summary:   "Delivery is paused because the node's storage is unhealthy",
		Action:    "Check the disk. Run quorumta cluster drain to move this node's shards to other nodes.",
		DocAnchor: "a-disk-is-slow-or-failing",
	},
}

// SecondaryRules are the alerts about the node's configuration and the services it depends on.
var SecondaryRules = []Rule{
	{
		Name: loginLimited, Derived: true,
		When:      Condition{Metric: "quorumta_smtp_logins_limited_total", Comparison: Increased},
		Summary:   "An authenticated user has exceeded the rate limit {rate}",
		Action:    "Run quorumta rate list to identify the account. If this volume is unusual for it, change its password, which may have been stolen.",
		DocAnchor: "clients-are-rejected",
	},
	{
		Name:      "QuorumtaJournalRefused",
		When:      Condition{Metric: "quorumta_delivery_journal_refused_total", Comparison: Increased},
		Summary:   "The archive is rejecting journal reports",
		Action:    "The reports stay in the queue, and the log has the reply. Fix the archive or its route, then run quorumta queue retry.",
		DocAnchor: "why-a-message-is-deferred",
	},
	{
		Name:      nodeCannotDeliver,
		When:      Condition{Metric: "quorumta_delivery_delegated_seconds", Comparison: Above},
		Summary:   "Node {leader} cannot deliver, and {helper} delivers in its place: {cause}: {reason}",
		Action:    "Compare the two nodes' firewall rules, resolvers, CA certificates, keys and sockets, and check the next hop's allow list. The node resumes by itself once it is repaired.",
		DocAnchor: "one-node-cannot-deliver",
	},
	{
		Name: nextHostAway, Critical: true, Shared: true, Derived: true,
		When:      listed(nextHostAway, "site"),
		Summary:   "Next hop {site} has been failing for more than a minute",
		Action:    "Check that the host is running and reachable; quorumta site list shows the error. Delivery resumes automatically when the host recovers; quorumta queue retry --all retries now.",
		DocAnchor: "the-queue-is-growing",
	},
	{
		Name: nextHopRefuses, Critical: true, Shared: true, Derived: true,
		When:      listed(nextHopRefuses, "site, reply"),
		Summary:   "Next hop {site} is refusing our mail: {reply}",
		Action:    "Fix the cause that the reply names, such as the hop's allow list or our account or certificate. Queued mail is then delivered automatically.",
		DocAnchor: "a-next-hop-refuses-mail",
	},
	{
		Name: nextHopDefers, Critical: true, Shared: true, Derived: true,
		When:      listed(nextHopDefers, "site, reply"),
		Summary:   "Next hop {site} is deferring all mail: {reply}",
		Action:    "Fix the cause that the reply names, or contact the host's administrator. The mail stays queued; after the repair, quorumta queue retry --all sends it at once.",
		DocAnchor: "a-next-hop-defers-all-mail",
	},
	{
		Name: siteFails, Shared: true, Derived: true,
		When:      listed(siteFails, "site"),
		Summary:   "Destination {site} has been failing for more than an hour",
		Action:    "Run quorumta site list to see the error. Its mail stays queued and is delivered when the destination recovers.",
		DocAnchor: "the-queue-is-growing",
	},
	{
		Name: mailBlocked, Shared: true, Derived: true,
		When:      listed(mailBlocked, "subject"),
		Summary:   "Mail is deferred because {subject} fails on this relay",
		Action:    "Run quorumta queue list --state deferred to see the error. Fix the file or setting that the node's log names, then retry the queued mail.",
		DocAnchor: "why-a-message-is-deferred",
	},
	{
		Name: applicationOverQuota, Shared: true, Derived: true,
		When:      listed(applicationOverQuota, "subject"),
		Summary:   "Application {subject} is over its quota",
		Action:    "Run quorumta rate list to see its usage. If the volume is legitimate, raise the limit under rates and run quorumta apply. Otherwise stop the application and change its password or key.",
		DocAnchor: "an-application-is-over-its-quota",
	},
	{
		Name: applicationCannotLogIn, Shared: true, Derived: true,
		When:      listed(applicationCannotLogIn, "subject"),
		Summary:   "Application {subject} cannot log in",
		Action:    "Give the application its current password or API key, or restore its account. quorumta search is:refused lists the attempts.",
		DocAnchor: "an-application-cannot-log-in",
	},
	{
		Name: applicationSilent, Shared: true, Derived: true,
		When:      listed(applicationSilent, "subject"),
		Summary:   "Application {subject} has fallen silent",
		Action:    "Check that it is running and can reach the relay; quorumta search is:refused shows whether it was rejected. If it has been retired, remove it from expect_mail.",
		DocAnchor: "an-application-is-silent",
	},
	{
		Name:      "QuorumtaProgramsWait",
		When:      Condition{Metric: "quorumta_smtp_folder_waiting_seconds", Comparison: Above, Limit: 300},
		Summary:   "Mail from local programs is waiting in {folder} and is not yet replicated",
		Action:    "Check the log to see why the node is not accepting it.",
		DocAnchor: "clients-are-rejected",
	},
	{
		Name:      "QuorumtaNextHopCheckFails",
		When:      Condition{Metric: "quorumta_delivery_check_failing_seconds", Comparison: Above},
		For:       75 * time.Second,
		Summary:   "This node's check of next hop {site} fails: {reply}",
		Action:    "Run quorumta test delivery with an address that uses this hop to compare the nodes. Fix the firewall rule, DNS record, certificate or login that it shows, and run it again.",
		DocAnchor: "a-next-hop-check-fails",
	},
	{
		Name:      "QuorumtaReloadRefused",
		When:      Condition{Metric: "quorumta_config_last_reload_successful", Comparison: Below, Limit: 1},
		Summary:   "The configuration reload failed: the previous configuration is still active",
		Action:    "Run quorumta check to locate the error.",
		DocAnchor: "a-configuration-change-has-no-effect",
	},
	{
		Name: "QuorumtaConfigurationDiffers", For: 10 * time.Minute,
		When:      Condition{Metric: "quorumta_config_differs", Comparison: Above},
		Summary:   "The node is not running the most recently pushed configuration",
		Action:    "Run quorumta cluster status to see why. If the node has edits, run quorumta apply or quorumta apply --discard there.",
		DocAnchor: "settings-differ-between-nodes",
	},
	{
		Name: "QuorumtaFileDrift", For: 5 * time.Minute,
		When:      Condition{Metric: "quorumta_config_file_drift", Comparison: Above},
		Summary:   "The file {file} is {problem} on this node",
		Action:    "Run quorumta cluster status to compare the nodes. Run quorumta apply on the node with the right file or, if its path is absolute, install it on all of them.",
		DocAnchor: "settings-differ-between-nodes",
	},
	{
		Name: "QuorumtaSettingsDiffer", ClusterWide: true, For: 10 * time.Minute,
		When:      Condition{Metric: "quorumta_raft_settings_differ", Comparison: Above, MaxBy: "setting, values"},
		Summary:   "{setting} must be the same on all nodes but differs: {values}",
		Action:    "Set the same value in every node's configuration, and restart the nodes that you changed.",
		DocAnchor: "settings-differ-between-nodes",
	},
	{
		Name:      "QuorumtaNoCertificateSigned",
		When:      Condition{Metric: "quorumta_smtp_certificate_orders_total", Where: []Match{{Label: "result", Values: []string{"failed"}}}, Comparison: Increased},
		Summary:   "An ACME certificate request failed",
		Action:    "Run quorumta cluster status to see the error. The current certificate stays in use until it expires.",
		DocAnchor: "a-certificate-is-expiring",
	},
	{
		// A token is renewed halfway through its lifetime, which is an hour at the large providers.
		Name: "QuorumtaTokenNotRenewed", Critical: true, ClusterWide: true, For: 2 * time.Minute,
		When:      Condition{Metric: "quorumta_delivery_oauth_failing", Comparison: Above, MaxBy: "token"},
		Summary:   "The OAuth token of {token} is not renewed",
		Action:    "Run quorumta cluster status to see the error and when the current token expires. After that, mail that needs the token is deferred or uses another upstream.",
		DocAnchor: "an-oauth-token-is-not-renewed",
	},
	{
		Name: "QuorumtaNameServersFail", For: 5 * time.Minute,
		When: Condition{
			Metric: "quorumta_dns_lookup_duration_seconds_count", Where: []Match{{Label: "result", Values: []string{"temporary", "bogus"}}},
			Divisor: "quorumta_dns_lookup_duration_seconds_count", Comparison: Ratio, Limit: 0.2,
		},
		Summary:   "More than 20% of DNS lookups are timing out, failing or not passing DNSSEC validation",
		Action:    "Test the resolver, for example with dig. If only one domain fails, the problem is on its side.",
		DocAnchor: "the-queue-is-growing",
	},
	{
		Name: "QuorumtaDomainRecordsWrong", ClusterWide: true,
		When:      Condition{Metric: "quorumta_domain_check_errors", Comparison: Above, MaxBy: "domain, check"},
		Summary:   "The {check} check of {domain} fails: its mail may be rejected",
		Action:    "Run quorumta test domain with this domain, and publish the records that it prints.",
		DocAnchor: "a-domain-check-fails",
	},
	{
		Name: "QuorumtaDomainNotChecked", For: 3 * time.Hour,
		When:      Condition{Metric: "quorumta_domain_check_incomplete", Comparison: Above},
		Summary:   "The DNS records of {domain} could not be checked completely for three hours",
		Action:    "Run quorumta test domain with this domain to see which node or lookup fails.",
		DocAnchor: "a-domain-check-fails",
	},
	{
		Name:      "QuorumtaLookupFails",
		When:      Condition{Metric: "quorumta_lookup_questions_total", Where: []Match{{Label: "result", Values: []string{"error", "resting"}}}, Comparison: Increased},
		Summary:   "The database or directory for lookup {lookup} is not responding",
		Action:    "Check that the server is running and reachable. Mail that needs this lookup is deferred.",
		DocAnchor: "clients-are-rejected",
		Repair: &Repair{
			When: Condition{Metric: "quorumta_lookup_questions_total", Where: []Match{{Label: "result", Values: []string{"found", "none"}}}, Comparison: Increased}, On: "lookup",
			Summary: "The database or directory for lookup {lookup} is responding again",
		},
	},
	{
		Name:      "QuorumtaLoginServerFails",
		When:      Condition{Metric: "quorumta_login_attempts_total", Where: []Match{{Label: "result", Values: []string{"error"}}}, Comparison: Increased},
		Summary:   "The authentication backend {login} is not responding",
		Action:    "Check that the server is running and reachable. Clients cannot authenticate until it is.",
		DocAnchor: "clients-are-rejected",
		Repair: &Repair{
			When: Condition{Metric: "quorumta_login_attempts_total", Where: []Match{{Label: "result", Values: []string{"accepted", "refused"}}}, Comparison: Increased}, On: "login",
			Summary: "The authentication backend {login} is responding again",
		},
	},
	{
		Name:      "QuorumtaTableStale",
		When:      Condition{Metric: "quorumta_table_stale", Comparison: Above},
		Summary:   "Table {table} is invalid or empty: its previous contents are still in use",
		Action:    "Check the log for the error, and correct the file.",
		DocAnchor: "a-table-is-invalid",
	},
	{
		Name:      "QuorumtaTableRefusesLess",
		When:      Condition{Metric: "quorumta_table_refusals_skipped", Comparison: Above},
		Summary:   "Table {table} has invalid reject entries: mail they should block may be accepted",
		Action:    "Check the log for the line numbers, and correct the file.",
		DocAnchor: "a-table-is-invalid",
	},
	{
		Name: "QuorumtaTLSNotAsDemanded",
		When: Condition{
			Metric: "quorumta_delivery_tls_sessions_total", Comparison: Increased,
			Where: []Match{{Label: "policy", Values: []string{"tlsa", "sts"}}, {Label: "result", Values: []string{"ok"}, Not: true}},
		},
		Summary:   "A remote host failed its domain's DANE or MTA-STS policy: {result}",
		Action:    "If only one domain is affected, it is misconfigured. If many are, check this machine's DNS resolver, clock and CA certificates.",
		DocAnchor: "the-queue-is-growing",
	},
	{
		Name:      "QuorumtaStrangerAtClusterPort",
		When:      Condition{Metric: "quorumta_raft_refused_connections_total", Where: []Match{{Label: "reason", Values: []string{"no member", "tls"}}}, Comparison: Increased},
		Summary:   "A host that is not a member connects to the cluster port",
		Action:    "Check the log for its address, and restrict the port to cluster members in your firewall.",
		DocAnchor: "an-unknown-host-connects-to-the-cluster-port",
	},
	{
		Name:      "QuorumtaLogLost",
		When:      Condition{Metric: "quorumta_log_dropped_lines_total", Comparison: Increased},
		Summary:   "Log lines are being dropped because the log destination is too slow",
		Action:    "Check the syslog daemon, journal or disk that receives the log.",
		DocAnchor: "log-lines-are-dropped",
	},
	{
		// The delay gives the other nodes their turns.
		Name: "QuorumtaAlertChannelFails", Shared: true, For: 3 * time.Minute,
		When:      Condition{Metric: "quorumta_alert_channel_failing", Comparison: Above, MaxBy: "channel"},
		Summary:   "Notifications to the alert channel {channel} are failing",
		Action:    "Run quorumta test alert --all-nodes to see the error on each node. The notifications are retried until the channel accepts them.",
		DocAnchor: "an-alert-channel-fails",
	},
}
