package admin

import (
	"quorumta/admin/api"
	"quorumta/cluster/control"
	"quorumta/mail"
)

// confirmationKeys are the keys of an api.Confirmation. A record omits them, because its outcome names the messages.
var confirmationKeys = []string{"among", "list_ids"}

// procedures declares every procedure: its name and types, its role, its audit record and wording, its handler, and its
// handler for callers who are limited to some applications. If that is nil, they are denied.
//
// The response of a limited handler must not depend on other applications' mail. Rerouting has none because it
// overrides the relay's own routing.
var procedures = []*procedure{
	unaryProcedure(api.ProcClusterStatus, classifyStatus(control.RoleViewer).onWitnesses(), (*StatusReporter).keyedStatus, nil),
	unaryProcedure(api.ProcClusterDigest, classifyStatus(control.RoleViewer), (*StatusReporter).keyedReplicaDigests, nil),
	unaryProcedure(api.ProcClusterUpgradeStatus, classifyStatus(control.RoleViewer).onWitnesses(), (*membershipManager).upgradeStatus, nil),
	unaryProcedure(api.ProcClusterUsage, classifyStatus(control.RoleViewer), (*statistics).usage, nil),
	unaryProcedure(api.ProcConfigurationShow, classifyStatus(control.RoleViewer), (*ConfigurationManager).keyedConfiguration, nil),
	unaryProcedure(api.ProcQueueBacklog, classifyStatus(control.RoleViewer), (*Destinations).backlog, nil),
	unaryProcedure(api.ProcQueueImportCheck, classifyStatus(control.RoleViewer), (*importer).checkImport, nil),
	unaryProcedure(api.ProcQueueImportOutcomesCheck, classifyStatus(control.RoleViewer), (*importer).checkOutcomes, nil),
	unaryProcedure(api.ProcOutcomeList, classifyStatus(control.RoleViewer), (*statistics).outcomes, nil),
	unaryProcedure(api.ProcChartShow, classifyStatus(control.RoleViewer), (*statistics).chart, (*statistics).chartOwn),
	unaryProcedure(api.ProcDomainCheck, classifyStatus(control.RoleViewer), (*Server).checkDomain, nil),
	unaryProcedure(api.ProcSiteList, classifyStatus(control.RoleViewer), (*Destinations).listSites, nil),
	unaryProcedure(api.ProcRateList, classifyStatus(control.RoleViewer), (*rateManager).listRates, nil),
	unaryProcedure(api.ProcAuditList, classifyStatus(control.RoleViewer), (*Auditor).listAudit, (*Auditor).listOwnAudit),
	unaryProcedure(api.ProcAuditFollow, classifyStatus(control.RoleViewer), (*Auditor).followAudit, nil),
	unaryProcedure(api.ProcAccessFind, classifyStatus(control.RoleAdmin), (*AccessManager).findAccess, nil),
	unaryProcedure(api.ProcAccessList, classifyStatus(control.RoleAdmin), (*AccessManager).listAccess, nil),

	unaryProcedure(api.ProcConfigurationDiff, classifyPreparation("cluster config diff"), (*ConfigurationManager).diffConfiguration, nil),
	unaryProcedure(api.ProcConfigurationImpact, classifyPreparation("apply"), (*ConfigurationManager).summarizeImpact, nil),
	unaryProcedure(api.ProcConfigurationStage, classifyPreparation("cluster config push"), (*ConfigurationManager).stageFiles, nil),
	unaryProcedure(api.ProcConfigurationUpload, classifyPreparation("cluster config push"), (*ConfigurationManager).uploadFile, nil),
	unaryProcedure(api.ProcQueueImportPart, classifyPreparation("queue import"), (*importer).importPart, nil),

	unaryProcedure(api.ProcMessageSearch, classifyRead("search", "Searched messages"), (*messageReader).searchMessages, (*messageReader).searchOwn),
	unaryProcedure(api.ProcRejectionSearch, classifyRead("search rejections", "Searched rejections"),
		(*messageReader).searchRejections, (*messageReader).searchRejections),
	unaryProcedure(api.ProcQueueList, classifyRead("queue list", "Listed the queue").omitting("drop_directories"),
		(*messageReader).listMessages, (*messageReader).listOwn),
	unaryProcedure(api.ProcQueueCount, classifyRead("queue count", unworded).omitting("drop_directories").onlyWithArguments(),
		(*messageReader).countMessages, (*messageReader).countOwn),
	unaryProcedure(api.ProcQueueShow, classifyRead("queue show", "Read the history of"), (*messageReader).showMessage,
		requireOwnMessage((*messageReader).showOwn, func(q *api.ShowRequest) mail.MessageID { return q.ID })),
	unaryProcedure(api.ProcDeadLetterList, classifyRead("queue dead-letters", "Listed dead letters"),
		(*messageEditor).listDeadLetters, (*messageEditor).listDeadLetters),
	unaryProcedure(api.ProcSuppressionList, classifyRead("suppression list", "Listed suppressions"),
		(*suppressionList).listSuppressions, (*suppressionList).listSuppressions),
	unaryProcedure(api.ProcApplicationList, classifyRead("app", unworded), (*applicationReporter).listApplications, (*applicationReporter).listApplications),
	unaryProcedure(api.ProcCredentialList, classifyRead("app credential list", unworded),
		(*credentialManager).listCredentials, (*credentialManager).listCredentials),
	unaryProcedure(api.ProcTopList, classifyRead("top", unworded), (*statistics).rankAll, (*statistics).rankOwn),
	unaryProcedure(api.ProcReportShow, classifyRead("report", unworded), (*statistics).monthlyReport, (*statistics).monthlyReport),
	unaryProcedure(api.ProcClientList, classifyRead("clients", unworded), (*statistics).listClients, (*statistics).listClients),
	streamProcedure(api.ProcEvents, classifyRead("events", "Read events"), (*messageReader).streamEvents, (*messageReader).streamOwnEvents),
	unaryProcedure(api.ProcEventPage, classifyRead("export events", "Exported events"), (*messageReader).eventPage, (*messageReader).eventPageOwn),

	unaryProcedure(api.ProcQueueContent, classifyDisclosure("read content", "Read the content of"), (*messageReader).messageContent, nil),
	streamProcedure(api.ProcClusterBackup, classifyDisclosure("cluster backup", "Started a backup"), (*Server).streamBackup, nil),
	streamProcedure(api.ProcConfigurationPreview, classifyDisclosure("cluster config diff --since", unworded), (*ConfigurationManager).streamPreview, nil),
	unaryProcedure(api.ProcNodeProfile, classifyDisclosure("cluster profile", unworded).onWitnesses(), (*Server).profile, nil),
	unaryProcedure(api.ProcWebLink, classifyDisclosure("view", "Created a web UI login link"), (*Server).createWebLink, nil),

	recordedProcedure(api.ProcTranscriptStart, classifyChange(control.RoleOperator, "transcript", "Started the SMTP capture"),
		addCapture, (*captureManager).startCapture, nil),
	recordedProcedure(api.ProcTranscriptStop, classifyChange(control.RoleOperator, "transcript --stop", "Stopped the SMTP capture").
		about("capture").omitting("cursor"),
		addCapture, (*captureManager).stopCapture, nil),
	recordedProcedure(api.ProcTranscriptShow, classifyOperatorRead("transcript --show", "Read the SMTP capture").about("capture"),
		addCapture, (*captureManager).showTranscript, nil),
	unaryProcedure(api.ProcTranscriptList, classifyOperatorRead("transcript --list", "Listed SMTP captures"), (*captureManager).listCaptures, nil),

	recordedProcedure(api.ProcQueueAction, classifyMailChange("queue", unworded).
		worded("queue hold", "Held").worded("queue release", "Released").worded("queue retry", "Retried").
		worded("queue remove", "Removed").worded("queue resume", "Released from restore hold").
		namedBy(nameQueueAction).deniedAs(nameDeniedQueueAction),
		addCounts, (*messageEditor).applyAction, requireOwnMessage((*messageEditor).applyOwnAction, func(q *api.ActionRequest) mail.MessageID { return q.ID })),
	recordedProcedure(api.ProcQueueBounce, classifyMailChange("queue bounce", "Bounced"), addCounts, (*messageEditor).bounceMessages,
		requireOwnMessage((*messageEditor).bounceMessages, func(q *api.BounceRequest) mail.MessageID { return q.ID })),
	recordedProcedure(api.ProcQueueReroute, classifyMailChange("queue reroute", "Rerouted"), addCounts, (*messageEditor).rerouteMessages, nil),
	recordedProcedure(api.ProcQueueEdit, classifyMailChange("queue edit", "Edited the recipients of"), addCounts, (*messageEditor).editRecipients,
		requireOwnMessage((*messageEditor).editOwn, func(q *api.EditRequest) mail.MessageID { return q.ID })),
	recordedProcedure(api.ProcQueueResend, classifyMailChange("queue resend", "Resent"), addResentCopy, (*messageEditor).resend,
		requireOwnMessage((*messageEditor).resendOwn, func(q *api.ResendRequest) mail.MessageID { return q.ID })),
	recordedProcedure(api.ProcQueueResendAll, classifyMailChange("queue resend", "Resent").omitting(confirmationKeys...), addCounts, (*messageEditor).resendAll,
		requireOwnMessage((*messageEditor).resendAll, func(q *api.ResendAllRequest) mail.MessageID { return q.ID })),
	recordedProcedure(api.ProcDeadLetterDismiss, classifyMailChange("queue dismiss", "Dismissed").omitting(confirmationKeys...),
		addCounts, (*messageEditor).dismissDeadLetters,
		requireOwnMessage((*messageEditor).dismissDeadLetters, func(q *api.DismissRequest) mail.MessageID { return q.ID })),
	recordedProcedure(api.ProcQueueResume, classifyMailChange("queue release --restored", unworded), addCounts, (*messageEditor).resumeRestored, nil),
	// With the original ID in their records, the messages of one import could not share a record.
	recordedProcedure(api.ProcQueueImport, classifyMailChange("queue import", "Imported").forAdmins().omitting("original"),
		addCounts, (*importer).importMessage, nil),
	recordedProcedure(api.ProcQueueImportOutcomes, classifyMailChange("queue import", "Imported").forAdmins(), addCounts, (*importer).importOutcomes, nil),

	recordedProcedure(api.ProcSiteSuspend, classifyChange(control.RoleOperator, "site suspend", "Suspended").
		worded("site resume", "Resumed").worded("app pause", "Paused").worded("app resume", "Resumed").namedBy(nameSuspension),
		addCounts, (*Destinations).suspendOrResume, (*Destinations).pauseOrResumeOwn),
	recordedProcedure(api.ProcCredentialAdd, classifyChange(control.RoleOperator, "app credential add", "Added the credential"),
		addCredentialChange, (*credentialManager).addCredential, (*credentialManager).addCredential),
	recordedProcedure(api.ProcCredentialRevoke, classifyChange(control.RoleOperator, RevokeCredentialCommand, "Revoked the credential"),
		addCredentialChange, (*credentialManager).revokeCredential, (*credentialManager).revokeCredential),
	recordedProcedure(api.ProcDeliveryTest, classifyChange(control.RoleOperator, "test delivery", unworded).about("address"),
		addTestMessage, (*Server).testDelivery, nil),
	recordedProcedure(api.ProcAlertTest, classifyChange(control.RoleOperator, "test alert", unworded), omitOutcome, (*Server).testAlert, nil),
	recordedProcedure(api.ProcSiteReroute, classifyChange(control.RoleOperator, "site reroute", "Rerouted mail to").about("domain", "next_hop"),
		addCounts, (*Destinations).reroute, nil),
	recordedProcedure(api.ProcSuppressionRemove, classifyChange(control.RoleOperator, "suppression remove", "Removed suppressions"),
		addCounts, (*suppressionList).removeSuppressions, nil),
	recordedProcedure(api.ProcRateReset, classifyChange(control.RoleOperator, "rate reset", unworded).about("key"), addCounts, (*rateManager).resetRate, nil),
	recordedProcedure(api.ProcClusterDrain, classifyChange(control.RoleOperator, "cluster drain", "Stopped").onWitnesses(),
		addCounts, (*drainer).drainNode, nil),
	recordedProcedure(api.ProcClusterReserve, classifyChange(control.RoleOperator, "cluster wait --reserve", "Reserved a restart of").onWitnesses(),
		addCounts, (*drainer).reserveNode, nil),
	recordedProcedure(api.ProcClusterSurvive, classifyChange(control.RoleOperator, "cluster survive", unworded).onWitnesses(),
		addSurvival, (*Server).survive, nil),
	recordedProcedure(api.ProcClusterTransfer, classifyChange(control.RoleOperator, "cluster transfer", "Transferred shard leadership to"),
		addCounts, (*membershipManager).transferLeadership, nil),

	recordedProcedure(api.ProcClusterToken, classifyChange(control.RoleAdmin, "cluster token", "Created a token"),
		omitOutcome, (*membershipManager).createJoinToken, nil),
	recordedProcedure(api.ProcClusterRemove, classifyChange(control.RoleAdmin, "cluster remove", "Removed node"),
		addCounts, (*membershipManager).removeMember, nil),
	recordedProcedure(api.ProcClusterCordon, classifyChange(control.RoleOperator, "cluster cordon", unworded), addCounts, (*membershipManager).cordon, nil),
	recordedProcedure(api.ProcClusterUncordon, classifyChange(control.RoleOperator, "cluster uncordon", unworded),
		addCounts, (*membershipManager).uncordon, nil),
	recordedProcedure(api.ProcClusterReplicas, classifyChange(control.RoleAdmin, "cluster replicas", unworded),
		addCounts, (*membershipManager).raiseReplicas, nil),
	recordedProcedure(api.ProcClusterShards, classifyChange(control.RoleAdmin, "cluster shards", unworded), addCounts, (*membershipManager).setShards, nil),
	recordedProcedure(api.ProcClusterUpgradeFinish, classifyChange(control.RoleAdmin, "cluster upgrade finish", unworded),
		omitOutcome, (*membershipManager).finishUpgrade, nil),
	recordedProcedure(api.ProcClusterSkip, classifyChange(control.RoleAdmin, "cluster skip", unworded), addCounts, (*membershipManager).skipEntry, nil),
	recordedProcedure(api.ProcEncryptionKeyAbandon, classifyChange(control.RoleAdmin, "encryption abandon-key", unworded),
		addCounts, (*membershipManager).abandonKey, nil),
	recordedProcedure(api.ProcEncryptionKeyReactivate, classifyChange(control.RoleAdmin, "encryption reactivate-key", unworded),
		addCounts, (*membershipManager).reactivateKey, nil),
	recordedProcedure(api.ProcNodeReload, classifyChange(control.RoleAdmin, "reload", unworded).onWitnesses(), addReload, (*Server).reload, nil),
	recordedProcedure(api.ProcAccessGrant, classifyChange(control.RoleAdmin, "cluster certificate issue", "Issued a certificate for").
		namedBy(nameGrant).deniedAs(nameDeniedGrant),
		omitOutcome, (*AccessManager).grantAccess, nil),
	recordedProcedure(api.ProcAccessRevoke, classifyChange(control.RoleAdmin, "cluster access revoke", "Revoked access for"),
		addCounts, (*AccessManager).revokeAccess, nil),
	recordedProcedure(api.ProcAccessAllow, classifyChange(control.RoleAdmin, "cluster access allow", "Allowed web UI logins for"),
		addCounts, (*AccessManager).allowWebLogin, nil),
	recordedProcedure(api.ProcCARotate, classifyChange(control.RoleAdmin, "cluster certificate exchange", unworded).omitting("key"),
		omitOutcome, (*AccessManager).rotateCA, nil),
	recordedProcedure(api.ProcCertificateRenew, classifyChange(control.RoleAdmin, "cluster certificate renew", unworded).onWitnesses(),
		omitOutcome, (*AccessManager).renewCertificates, nil),
	recordedProcedure(api.ProcConfigurationPush, classifyChange(control.RoleAdmin, "cluster config push", "Pushed").
		unless(func(q *api.PushRequest) bool { return q.CheckOnly }).deniedAs(nameDeniedPush).omitting("preview_ms"),
		addPush, (*ConfigurationManager).pushConfiguration, nil),
	recordedProcedure(api.ProcConfigurationConfirm, classifyChange(control.RoleAdmin, "cluster config confirm", "Confirmed").
		worded(rollbackCommand, "Rolled back").deniedAs(nameDeniedConfirmation),
		addConfirmation, (*ConfigurationManager).confirmConfiguration, nil),
}
