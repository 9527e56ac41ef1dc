package alert

import "time"

// The names of the alerts that code refers to.
const (
	singleCopy             = "QuorumtaSingleCopy"
	cannotRestart          = "QuorumtaCannotRestart"
	nodeNotReady           = "QuorumtaNodeNotReady"
	memoryLow              = "QuorumtaMemoryShort"
	descriptorsLow         = "QuorumtaFilesShort"
	mailIsOld              = "QuorumtaMailIsOld"
	nodeDown               = "QuorumtaNodeDown"
	shardWithoutLeader     = "QuorumtaShardWithoutLeader"
	nodeCannotDeliver      = "QuorumtaNodeCannotDeliver"
	nextHopDown            = "QuorumtaNextHostAway"
	nextHopRefuses         = "QuorumtaNextHopRefuses"
	nextHopDefers          = "QuorumtaNextHopDefers"
	siteFails              = "QuorumtaSiteFails"
	mailBlocked            = "QuorumtaMailBlocked"
	mailFails              = "QuorumtaMailFails"
	deadLetters            = "QuorumtaDeadLetters"
	nextHopCheckFails      = "QuorumtaNextHopCheckFails"
	editRejected           = "QuorumtaEditRejected"
	editUnapplied          = "QuorumtaEditNotApplied"
	loginLimited           = "QuorumtaLoginLimited"
	applicationOverQuota   = "QuorumtaApplicationOverQuota"
	applicationCannotLogIn = "QuorumtaApplicationCannotLogIn"
	applicationSilent      = "QuorumtaApplicationSilent"
	credentialExpiring     = "QuorumtaCredentialExpiring"
	addressUnheld          = "QuorumtaFloatingAddressUnheld"
	addressContested       = "QuorumtaFloatingAddressContested"
	addressNotSetUp        = "QuorumtaFloatingAddressNotSetUp"
	keepalivedFails        = "QuorumtaKeepalivedFails"
)

// setupTime is how long it may take to install the nodes of a cluster, and editTime to correct or apply an edit.
const (
	setupTime = 30 * time.Minute
	editTime  = 10 * time.Minute
)

// Rules are the alerts about the node itself and its replicas.
var Rules = []Rule{
	{
		Name: shardWithoutLeader, Shared: true, Critical: true, For: 10 * time.Second,
		// Shard 0 is the control group, which has no mail.
		When: Condition{
			Metric: "quorumta_raft_has_leader", Where: []Match{{Label: "shard", Values: []string{"0"}, Not: true}}, Comparison: Below, Limit: 1, MaxBy: "shard",
		},
		Summary:   "Shard {shard} has no leader: its mail is delayed",
		Action:    "Restore quorum: start the nodes that are down, or repair the network between them. No accepted mail is lost. If no shard has a leader, quorumta cluster survive --for 3d keeps mail flowing from a remaining node.",
		DocAnchor: "no-quorum",
	},
	{
		Name: nodeNotReady, Critical: true, FollowsFrom: []string{shardWithoutLeader}, For: 30 * time.Second,
		// A drain is intended, and disks, keys, dependencies and shortages have their own alerts.
		When: Condition{
			Metric: "quorumta_not_ready", Where: []Match{
				{Label: "reason", Values: []string{"draining", "disk_full", "slow_disk", "missing_key", "dependency", "overloaded"}, Not: true},
			}, Comparison: Above,
		},
		Summary:   "The node is running but cannot accept mail: {reason}",
		Action:    "Its clients are told to try another node. Check that it can reach the other nodes on the cluster port; its /readyz gives the details.",
		DocAnchor: "no-quorum",
	},
	{
		Name: addressUnheld, Shared: true, Derived: true, Critical: true,
		When:      alertListedCondition(addressUnheld, "subject"),
		Summary:   "No node holds the floating address {subject}",
		Action:    "Its clients cannot connect. Run quorumta cluster status to see the cause on each node, and the command that repairs it.",
		DocAnchor: "the-floating-address-fails",
	},
	{
		Name: addressContested, Shared: true, Derived: true,
		When:      alertListedCondition(addressContested, "subject"),
		Summary:   "Several nodes hold the floating address {subject}",
		Action:    "A firewall probably blocks VRRP. Allow IP protocol 112 to 224.0.0.18 on every node, for example with firewall-cmd --add-protocol=vrrp or nft insert rule inet filter input ip protocol vrrp accept, and make the rule permanent.",
		DocAnchor: "the-floating-address-fails",
	},
	{
		Name: keepalivedFails, Derived: true,
		When:      alertListedCondition(keepalivedFails, ""),
		Summary:   "The node cannot take the floating address {subject}",
		Action:    "Its keepalived is stopped, lacks its interface or checks the wrong port. Run quorumta cluster status to see which, and the command that repairs it.",
		DocAnchor: "the-floating-address-fails",
	},
	{
		Name: addressNotSetUp, Derived: true, Notice: true,
		When:      noticeListedCondition(addressNotSetUp, ""),
		Summary:   "The node is not set up for the floating address {subject} of its subnet",
		Action:    "Run quorumta cluster status to see the command that sets it up.",
		DocAnchor: "the-floating-address-fails",
	},
	{
		Name: "QuorumtaFallbackQueueInUse", SideEffect: true, For: 30 * time.Second,
		When:      Condition{Metric: "quorumta_queue_fallback_messages", Comparison: Above},
		Summary:   "The node holds mail in its fallback queue that the cluster lacks",
		Action:    "Restore quorum or free disk space, and keep this node's data directory. The node then hands the mail over by itself.",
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
		Action:    "Run quorumta cluster status to see which key. Add it to the node's keys and reload. No accepted mail is lost; nodes that have the key take over.",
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
		Name: singleCopy, Shared: true, NotifyAfter: setupTime,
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
		Name: "QuorumtaSuspensionForgotten", Shared: true, Critical: true,
		When:      Condition{Metric: "quorumta_delivery_suspension_overdue_seconds", Comparison: Above, MaxBy: "suspension"},
		Summary:   "The suspension of {suspension} has been delaying mail for too long",
		Action:    "Run quorumta site list to see who suspended the mail and why. End the suspension with quorumta site resume, or repeat it with --for and an end before the mail expires.",
		DocAnchor: "a-suspension-has-been-forgotten",
	},
	{
		Name: mailIsOld, Shared: true, Derived: true, PerApplication: true,
		When:      alertListedCondition(mailIsOld, "subject"),
		Summary:   "Mail of application {subject} has been deferred for more than a day",
		Action:    "Run quorumta queue list --age 1d --app NAME to see why. Fix the cause, or reroute or bounce the mail.",
		DocAnchor: "why-a-message-is-deferred",
	},
	{
		Name: "QuorumtaMessageQuarantined", Shared: true, Critical: true,
		When:      Condition{Metric: "quorumta_queue_quarantined", Comparison: Above},
		Summary:   "Message {id} is quarantined: several nodes crashed while delivering it",
		Action:    "Run quorumta queue show {id}, and check why those nodes exited. Release the message once the cause is fixed.",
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
		Name: deadLetters, Shared: true, Derived: true, PerApplication: true,
		When:      alertListedCondition(deadLetters, "subject"),
		Summary:   "Application {subject} has dead letters",
		Action:    "This mail has failed, and its senders were not told. Run quorumta queue dead-letters to see why. Fix the cause and run quorumta queue resend --dead-letters --app NAME, or delete mail for wrong addresses with quorumta queue dismiss.",
		DocAnchor: "there-are-dead-letters",
	},
	{
		Name: "QuorumtaDeadLettersEvicted", Critical: true,
		When:      Condition{Metric: "quorumta_queue_own_undelivered_evicted_total", Comparison: Increased},
		Summary:   "The store of dead letters is full, and failed mail was evicted before its sender was told",
		Action:    "Only a node with an older version evicts your own mail, so upgrade it. Its log names each message; quorumta queue resend --failed finds those that keep.failed still retains.",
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
		Action:    "Free up space on the data disk. Until then, the node leads no shard if another can, and new mail is refused if most nodes lack space.",
		DocAnchor: "a-disk-is-full",
	},
	{
		Name: "QuorumtaDiskFills", FollowsFrom: []string{"QuorumtaDiskNearlyFull"}, For: time.Minute,
		When:      Condition{Metric: "quorumta_raft_disk_free_bytes", Divisor: "quorumta_raft_disk_reserve_bytes", Comparison: Below, Limit: 2},
		Summary:   "The disk is filling up",
		Action:    "Free space is less than twice what the node needs to record delivery results. Free up space on the data disk before it runs out.",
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
		Name: "QuorumtaDiskSlow", For: 30 * time.Second,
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
		Action:    "Run quorumta cluster digest, then run quorumta cluster rejoin on the node whose replica differs.",
		DocAnchor: "replicas-differ",
	},
	{
		Name: "QuorumtaReplicaDiverged", Critical: true,
		When:      Condition{Metric: "quorumta_raft_diverged", Comparison: Above},
		Summary:   "The replica of shard {shard} has stopped because it differs from the others",
		Action:    "Keep its data, which may be the only copy of some messages. If several nodes were rolled back, follow \"VM snapshots and file-level backups\" in docs/backup.md. Otherwise run quorumta cluster rejoin on the node.",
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
		Name: "QuorumtaReplicaSetAside", CountsProblems: true, For: time.Minute,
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
		Name: "QuorumtaListenerCertificateExpires",
		When: Condition{
			Metric: "quorumta_smtp_certificate_expiry_seconds", Divisor: "quorumta_smtp_certificate_warning_seconds", Comparison: Below, Limit: 1,
		},
		Summary:   "The certificate {certificate} expires soon or has expired",
		Action:    "Replace the certificate and key files; the node reloads them automatically. For an ACME certificate, run quorumta cluster status to see why renewal is failing.",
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
		Name: memoryLow, For: 2 * time.Minute,
		When:      Condition{Metric: "quorumta_memory_pressure_ratio", Comparison: Above, Limit: 0.85},
		Summary:   "Memory is running low: the node is refusing new clients, or soon will",
		Action:    "Give the node more memory and raise GOMEMLIMIT, or find out what is filling the queue.",
		DocAnchor: "clients-are-rejected",
	},
	{
		Name: descriptorsLow, For: 2 * time.Minute,
		When:      Condition{Metric: "quorumta_open_files_pressure_ratio", Comparison: Above, Limit: 0.7},
		Summary:   "File descriptors are running low: the node is refusing new clients, or soon will",
		Action:    "Raise LimitNOFILE in the node's systemd unit.",
		DocAnchor: "clients-are-rejected",
	},
	{
		Name: "QuorumtaClientsToldToWait", Notice: true, For: 5 * time.Minute,
		When: Condition{
			Metric: "quorumta_smtp_replies_total", Where: []Match{{Label: "class", Values: []string{"4yz"}}},
			Divisor: "quorumta_smtp_replies_total", Comparison: Ratio, Limit: 0.05,
		},
		Summary:   "More than 5% of SMTP replies tell clients to try later (4xx)",
		Action:    "Check the log for the cause. Common causes are rate limits, failing filters or lookups, and loss of quorum.",
		DocAnchor: "clients-are-rejected",
	},
	{
		Name: "QuorumtaUnsettled", Notice: true,
		When:      Condition{Metric: "quorumta_queue_unsettled_total", Comparison: Increased},
		Summary:   "The commit of a message could not be confirmed: it may be delivered twice",
		Action:    "Find the message ID in the log and check whether the message was delivered twice.",
		DocAnchor: "a-commit-could-not-be-confirmed",
	},
	{
		Name: "QuorumtaDeliveryPaused", Critical: true, For: time.Minute,
		When:      Condition{Metric: "quorumta_delivery_offices_paused", Comparison: Above},
		Summary:   "Delivery is paused because the node's storage is unhealthy",
		Action:    "Check the disk. Run quorumta cluster drain on this node to move its shards to other nodes.",
		DocAnchor: "a-disk-is-slow-or-failing",
	},
}
