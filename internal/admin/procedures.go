package admin

import (
	"quorumta/cluster/control"
	"quorumta/internal/admin/api"
	"quorumta/mail"
)

// procedures declares every procedure: its name and types, its role and audit class, its handler, and its handler for
// callers who are limited to some applications. If that is nil, they are denied.
//
// The response of a limited handler must not depend on other applications' mail. Rerouting has none because it
// overrides the relay's own routing, and suspending because a team could then lift a suspension of its application.
var procedures = []*procedure{
	unary(api.ProcClusterStatus, status(control.RoleViewer).onWitnesses(), (*Server).keyedStatus, nil),
	unary(api.ProcClusterDigest, status(control.RoleViewer), (*Server).keyedReplicaDigests, nil),
	unary(api.ProcClusterUpgradeStatus, status(control.RoleViewer).onWitnesses(), (*Server).upgradeStatus, nil),
	unary(api.ProcClusterUsage, status(control.RoleViewer), (*Server).usage, nil),
	unary(api.ProcConfigurationShow, status(control.RoleViewer), (*Server).keyedConfiguration, nil),
	unary(api.ProcQueueBacklog, status(control.RoleViewer), (*Server).backlog, nil),
	unary(api.ProcQueueImportCheck, status(control.RoleViewer), (*Server).checkImport, nil),
	unary(api.ProcQueueImportOutcomesCheck, status(control.RoleViewer), (*Server).checkOutcomes, nil),
	unary(api.ProcOutcomeList, status(control.RoleViewer), (*Server).outcomes, nil),
	unary(api.ProcChartShow, status(control.RoleViewer), (*Server).chart, (*Server).chartOwn),
	unary(api.ProcDomainCheck, status(control.RoleViewer), (*Server).checkDomain, nil),
	unary(api.ProcSiteList, status(control.RoleViewer), (*Server).siteList, nil),
	unary(api.ProcRateList, status(control.RoleViewer), (*Server).rateList, nil),
	unary(api.ProcAuditList, status(control.RoleViewer), (*Server).auditList, (*Server).auditOwn),
	unary(api.ProcAuditFollow, status(control.RoleViewer), (*Server).followAudit, nil),
	unary(api.ProcAccessFind, status(control.RoleAdmin), (*Server).findAccess, nil),
	unary(api.ProcAccessList, status(control.RoleAdmin), (*Server).accessList, nil),

	unary(api.ProcConfigurationDiff, preparation("cluster config diff"), (*Server).diffConfiguration, nil),
	unary(api.ProcConfigurationImpact, preparation("apply"), (*Server).summarizeImpact, nil),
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

	unary(api.ProcTranscriptStart, change(control.RoleOperator, "transcript"), (*Server).startCapture, nil),
	unary(api.ProcTranscriptStop, change(control.RoleOperator, "transcript --stop"), (*Server).stopCapture, nil),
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

	unary(api.ProcSiteOrder, change(control.RoleOperator, "site suspend"), (*Server).suspendOrResume, nil),
	unary(api.ProcDeliveryTest, change(control.RoleOperator, "test delivery"), (*Server).testDelivery, nil),
	unary(api.ProcAlertTest, change(control.RoleOperator, "test alert"), (*Server).testAlert, nil),
	unary(api.ProcSiteReroute, change(control.RoleOperator, "site reroute"), (*Server).rerouteDomain, nil),
	unary(api.ProcSuppressionRemove, change(control.RoleOperator, "suppression remove"), (*Server).removeSuppressions, nil),
	unary(api.ProcRateReset, change(control.RoleOperator, "rate reset"), (*Server).rateReset, nil),
	unary(api.ProcClusterDrain, change(control.RoleOperator, "cluster drain").onWitnesses(), (*Server).drainNode, nil),
	unary(api.ProcClusterTransfer, change(control.RoleOperator, "cluster transfer"), (*Server).transferLeadership, nil),

	unary(api.ProcClusterToken, change(control.RoleAdmin, "cluster token"), (*Server).createJoinToken, nil),
	unary(api.ProcClusterRemove, change(control.RoleAdmin, "cluster remove"), (*Server).removeMember, nil),
	unary(api.ProcClusterCordon, change(control.RoleOperator, "cluster cordon"), (*Server).cordon, nil),
	unary(api.ProcClusterUncordon, change(control.RoleOperator, "cluster uncordon"), (*Server).uncordon, nil),
	unary(api.ProcClusterReplicas, change(control.RoleAdmin, "cluster replicas"), (*Server).raiseReplicas, nil),
	unary(api.ProcClusterShards, change(control.RoleAdmin, "cluster shards"), (*Server).setShards, nil),
	unary(api.ProcClusterUpgradeFinish, change(control.RoleAdmin, "cluster upgrade finish"), (*Server).finishUpgrade, nil),
	unary(api.ProcClusterSkip, change(control.RoleAdmin, "cluster skip"), (*Server).skipEntry, nil),
	unary(api.ProcEncryptionKeyAbandon, change(control.RoleAdmin, "encryption abandon-key"), (*Server).abandonKey, nil),
	unary(api.ProcEncryptionKeyReactivate, change(control.RoleAdmin, "encryption reactivate-key"), (*Server).reactivateKey, nil),
	unary(api.ProcNodeReload, change(control.RoleAdmin, "reload").onWitnesses(), (*Server).reload, nil),
	unary(api.ProcAccessGrant, change(control.RoleAdmin, "cluster certificate issue"), (*Server).grant, nil),
	unary(api.ProcAccessRevoke, change(control.RoleAdmin, "cluster access revoke"), (*Server).revoke, nil),
	unary(api.ProcAccessAllow, change(control.RoleAdmin, "cluster access allow"), (*Server).allow, nil),
	unary(api.ProcAuthorityExchange, change(control.RoleAdmin, "cluster certificate exchange"), (*Server).rotateCA, nil),
	unary(api.ProcCertificateRenew, change(control.RoleAdmin, "cluster certificate renew").onWitnesses(), (*Server).renewCertificates, nil),
	unary(api.ProcConfigurationPush, change(control.RoleAdmin, "cluster config push"), (*Server).pushConfiguration, nil),
	unary(api.ProcConfigurationConfirm, change(control.RoleAdmin, "cluster config confirm"), (*Server).confirmConfiguration, nil),
}
