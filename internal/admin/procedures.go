package admin

import (
	"quorumta/cluster"
	"quorumta/internal/admin/api"
	"quorumta/mail"
)

// procedures declares every procedure: its name and types, its role and audit class, its handler, and its handler for
// callers who are limited to some applications. If that is nil, they are denied.
//
// The response of a limited handler must not depend on other applications' mail. Rerouting has none because it
// overrides the relay's own routing, and suspending because a team could then lift a suspension of its application.
var procedures = []*procedure{
	unary(api.ProcClusterStatus, status(cluster.Look).onWitnesses(), (*Server).keyedStatus, nil),
	unary(api.ProcClusterDigest, status(cluster.Look), (*Server).keyedReplicaDigests, nil),
	unary(api.ProcClusterUpgradeStatus, status(cluster.Look).onWitnesses(), (*Server).upgradeStatus, nil),
	unary(api.ProcClusterUsage, status(cluster.Look), (*Server).usage, nil),
	unary(api.ProcConfigurationShow, status(cluster.Look), (*Server).keyedConfiguration, nil),
	unary(api.ProcQueueBacklog, status(cluster.Look), (*Server).backlog, nil),
	unary(api.ProcQueueImportCheck, status(cluster.Look), (*Server).checkImport, nil),
	unary(api.ProcQueueImportOutcomesCheck, status(cluster.Look), (*Server).checkOutcomes, nil),
	unary(api.ProcOutcomeList, status(cluster.Look), (*Server).outcomes, nil),
	unary(api.ProcChartShow, status(cluster.Look), (*Server).chart, (*Server).chartOwn),
	unary(api.ProcDomainCheck, status(cluster.Look), (*Server).checkDomain, nil),
	unary(api.ProcSiteList, status(cluster.Look), (*Server).siteList, nil),
	unary(api.ProcRateList, status(cluster.Look), (*Server).rateList, nil),
	unary(api.ProcAuditList, status(cluster.Look), (*Server).auditList, (*Server).auditOwn),
	unary(api.ProcAuditFollow, status(cluster.Look), (*Server).followAudit, nil),
	unary(api.ProcAccessFind, status(cluster.Administer), (*Server).findAccess, nil),
	unary(api.ProcAccessList, status(cluster.Administer), (*Server).accessList, nil),

	unary(api.ProcConfigurationDiff, preparation("cluster config diff"), (*Server).diffConfiguration, nil),
	unary(api.ProcConfigurationStage, preparation("cluster config push"), (*Server).stageFiles, nil),
	unary(api.ProcConfigurationUpload, preparation("cluster config push"), (*Server).uploadFile, nil),
	unary(api.ProcQueueImportPart, preparation("queue import"), (*Server).importPart, nil),

	unary(api.ProcMessageSearch, read("search"), (*Server).searchMessages, (*Server).searchOwn),
	unary(api.ProcRefusalSearch, read("search rejections"), (*Server).searchRejections, (*Server).searchRejections),
	unary(api.ProcQueueList, read("queue list"), (*Server).listMessages, (*Server).listOwn),
	unary(api.ProcQueueCount, read(countCommand), (*Server).countMessages, (*Server).countOwn),
	unary(api.ProcQueueShow, read("queue show"), (*Server).showMessage,
		ownID((*Server).showOwn, func(q *api.ShowRequest) mail.MessageID { return q.ID })),
	unary(api.ProcDeadLetterList, read("queue dead-letters"), (*Server).listDeadLetters, (*Server).listDeadLetters),
	unary(api.ProcSuppressionList, read("suppression list"), (*Server).listSuppressions, nil),
	unary(api.ProcTopList, read("top"), (*Server).top, (*Server).topOwn),
	unary(api.ProcReportShow, read("report"), (*Server).monthlyReport, (*Server).monthlyReport),
	unary(api.ProcClientList, read("clients"), (*Server).listClients, (*Server).listClients),
	stream(api.ProcEvents, read("events"), (*Server).streamEvents, (*Server).streamOwnEvents),
	unary(api.ProcEventPage, read("export events"), (*Server).eventPage, (*Server).eventPageOwn),

	unary(api.ProcQueueContent, disclose("read content"), (*Server).messageContent, nil),
	stream(api.ProcClusterBackup, disclose("cluster backup"), (*Server).streamBackup, nil),
	stream(api.ProcConfigurationForecast, disclose("cluster config diff --since"), (*Server).streamPreview, nil),
	unary(api.ProcNodeProfile, disclose("cluster profile").onWitnesses(), (*Server).profile, nil),
	unary(api.ProcViewLink, disclose("view"), (*Server).viewLink, nil),

	unary(api.ProcTranscriptStart, change(cluster.Operate, "transcript"), (*Server).startCapture, nil),
	unary(api.ProcTranscriptStop, change(cluster.Operate, "transcript --stop"), (*Server).stopCapture, nil),
	unary(api.ProcTranscriptShow, operatorRead("transcript --show"), (*Server).showTranscript, nil),
	unary(api.ProcTranscriptList, operatorRead("transcript --list"), (*Server).listCaptures, nil),

	unary(api.ProcQueueAct, changeMail("queue"), (*Server).applyAction,
		ownID((*Server).applyOwnAction, func(q *api.ActionRequest) mail.MessageID { return q.ID })),
	unary(api.ProcQueueBounce, changeMail("queue bounce"), (*Server).bounceMessages,
		ownID((*Server).bounceMessages, func(q *api.BounceRequest) mail.MessageID { return q.ID })),
	unary(api.ProcQueueReroute, changeMail("queue reroute"), (*Server).rerouteMessages, nil),
	unary(api.ProcQueueEdit, changeMail("queue edit"), (*Server).editRecipients,
		ownID((*Server).editOwn, func(q *api.EditRequest) mail.MessageID { return q.ID })),
	unary(api.ProcQueueResend, changeMail("queue resend"), (*Server).resend,
		ownID((*Server).resendOwn, func(q *api.ResendRequest) mail.MessageID { return q.ID })),
	unary(api.ProcQueueResendAll, changeMail("queue resend"), (*Server).resendAll,
		ownID((*Server).resendAll, func(q *api.ResendAllRequest) mail.MessageID { return q.ID })),
	unary(api.ProcDeadLetterDismiss, changeMail("queue dismiss"), (*Server).dismissDeadLetters,
		ownID((*Server).dismissDeadLetters, func(q *api.DismissRequest) mail.MessageID { return q.ID })),
	unary(api.ProcQueueResume, changeMail("queue release --restored"), (*Server).resumeRestored, nil),
	unary(api.ProcQueueImport, changeMail("queue import").forAdmins(), (*Server).importMessage, nil),
	unary(api.ProcQueueImportOutcomes, changeMail("queue import").forAdmins(), (*Server).importOutcomes, nil),

	unary(api.ProcSiteOrder, change(cluster.Operate, "site suspend"), (*Server).suspendOrResume, nil),
	unary(api.ProcDeliveryTest, change(cluster.Operate, "test delivery"), (*Server).testDelivery, nil),
	unary(api.ProcAlertTest, change(cluster.Operate, "test alert"), (*Server).testAlert, nil),
	unary(api.ProcSiteReroute, change(cluster.Operate, "site reroute"), (*Server).rerouteDomain, nil),
	unary(api.ProcSuppressionRemove, change(cluster.Operate, "suppression remove"), (*Server).removeSuppressions, nil),
	unary(api.ProcRateReset, change(cluster.Operate, "rate reset"), (*Server).rateReset, nil),
	unary(api.ProcClusterDrain, change(cluster.Operate, "cluster drain").onWitnesses(), (*Server).drainNode, nil),
	unary(api.ProcClusterTransfer, change(cluster.Operate, "cluster transfer"), (*Server).transferLeadership, nil),

	unary(api.ProcClusterToken, change(cluster.Administer, "cluster token"), (*Server).createJoinToken, nil),
	unary(api.ProcClusterRemove, change(cluster.Administer, "cluster remove"), (*Server).removeMember, nil),
	unary(api.ProcClusterCordon, change(cluster.Operate, "cluster cordon"), (*Server).cordon, nil),
	unary(api.ProcClusterUncordon, change(cluster.Operate, "cluster uncordon"), (*Server).uncordon, nil),
	unary(api.ProcClusterReplicas, change(cluster.Administer, "cluster replicas"), (*Server).raiseReplicas, nil),
	unary(api.ProcClusterShards, change(cluster.Administer, "cluster shards"), (*Server).setShards, nil),
	unary(api.ProcClusterUpgradeFinish, change(cluster.Administer, "cluster upgrade finish"), (*Server).finishUpgrade, nil),
	unary(api.ProcClusterSkip, change(cluster.Administer, "cluster skip"), (*Server).skipEntry, nil),
	unary(api.ProcEncryptionKeyAbandon, change(cluster.Administer, "encryption abandon-key"), (*Server).abandonKey, nil),
	unary(api.ProcEncryptionKeyReactivate, change(cluster.Administer, "encryption reactivate-key"), (*Server).reactivateKey, nil),
	unary(api.ProcNodeReload, change(cluster.Administer, "reload").onWitnesses(), (*Server).reload, nil),
	unary(api.ProcAccessGrant, change(cluster.Administer, "cluster certificate issue"), (*Server).grant, nil),
	unary(api.ProcAccessRevoke, change(cluster.Administer, "cluster access revoke"), (*Server).revoke, nil),
	unary(api.ProcAccessAllow, change(cluster.Administer, "cluster access allow"), (*Server).allow, nil),
	unary(api.ProcAuthorityExchange, change(cluster.Administer, "cluster certificate exchange"), (*Server).rotateCA, nil),
	unary(api.ProcCertificateRenew, change(cluster.Administer, "cluster certificate renew").onWitnesses(), (*Server).renewCertificates, nil),
	unary(api.ProcConfigurationPush, change(cluster.Administer, "cluster config push"), (*Server).pushConfiguration, nil),
	unary(api.ProcConfigurationConfirm, change(cluster.Administer, "cluster config confirm"), (*Server).confirmConfiguration, nil),
}
