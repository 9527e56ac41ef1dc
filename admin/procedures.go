package admin

import (
	"quorumta/admin/api"
	"quorumta/cluster/control"
	"quorumta/mail"
)

// procedures declares every procedure: its name and types, its role and audit class, its handler, and its handler for
// callers who are limited to some applications. If that is nil, they are denied.
//
// The response of a limited handler must not depend on other applications' mail. Rerouting has none because it
// overrides the relay's own routing.
var procedures = []*procedure{
	unaryProcedure(api.ProcClusterStatus, classifyStatus(control.RoleViewer).onWitnesses(), (*Server).keyedStatus, nil),
	unaryProcedure(api.ProcClusterDigest, classifyStatus(control.RoleViewer), (*Server).keyedReplicaDigests, nil),
	unaryProcedure(api.ProcClusterUpgradeStatus, classifyStatus(control.RoleViewer).onWitnesses(), (*Server).upgradeStatus, nil),
	unaryProcedure(api.ProcClusterUsage, classifyStatus(control.RoleViewer), (*Server).usage, nil),
	unaryProcedure(api.ProcConfigurationShow, classifyStatus(control.RoleViewer), (*Server).keyedConfiguration, nil),
	unaryProcedure(api.ProcQueueBacklog, classifyStatus(control.RoleViewer), (*Server).backlog, nil),
	unaryProcedure(api.ProcQueueImportCheck, classifyStatus(control.RoleViewer), (*Server).checkImport, nil),
	unaryProcedure(api.ProcQueueImportOutcomesCheck, classifyStatus(control.RoleViewer), (*Server).checkOutcomes, nil),
	unaryProcedure(api.ProcOutcomeList, classifyStatus(control.RoleViewer), (*Server).outcomes, nil),
	unaryProcedure(api.ProcChartShow, classifyStatus(control.RoleViewer), (*Server).chart, (*Server).chartOwn),
	unaryProcedure(api.ProcDomainCheck, classifyStatus(control.RoleViewer), (*Server).checkDomain, nil),
	unaryProcedure(api.ProcSiteList, classifyStatus(control.RoleViewer), (*Server).listSites, nil),
	unaryProcedure(api.ProcRateList, classifyStatus(control.RoleViewer), (*Server).listRates, nil),
	unaryProcedure(api.ProcAuditList, classifyStatus(control.RoleViewer), (*Server).listAudit, (*Server).listOwnAudit),
	unaryProcedure(api.ProcAuditFollow, classifyStatus(control.RoleViewer), (*Server).followAudit, nil),
	unaryProcedure(api.ProcAccessFind, classifyStatus(control.RoleAdmin), (*Server).findAccess, nil),
	unaryProcedure(api.ProcAccessList, classifyStatus(control.RoleAdmin), (*Server).listAccess, nil),

	unaryProcedure(api.ProcConfigurationDiff, classifyPreparation("cluster config diff"), (*Server).diffConfiguration, nil),
	unaryProcedure(api.ProcConfigurationImpact, classifyPreparation("apply"), (*Server).summarizeImpact, nil),
	unaryProcedure(api.ProcConfigurationStage, classifyPreparation("cluster config push"), (*Server).stageFiles, nil),
	unaryProcedure(api.ProcConfigurationUpload, classifyPreparation("cluster config push"), (*Server).uploadFile, nil),
	unaryProcedure(api.ProcQueueImportPart, classifyPreparation("queue import"), (*Server).importPart, nil),

	unaryProcedure(api.ProcMessageSearch, classifyRead("search"), (*Server).searchMessages, (*Server).searchOwn),
	unaryProcedure(api.ProcRejectionSearch, classifyRead("search rejections"), (*Server).searchRejections, (*Server).searchRejections),
	unaryProcedure(api.ProcQueueList, classifyRead("queue list"), (*Server).listMessages, (*Server).listOwn),
	unaryProcedure(api.ProcQueueCount, classifyRead(countCommand), (*Server).countMessages, (*Server).countOwn),
	unaryProcedure(api.ProcQueueShow, classifyRead("queue show"), (*Server).showMessage,
		requireOwnMessage((*Server).showOwn, func(q *api.ShowRequest) mail.MessageID { return q.ID })),
	unaryProcedure(api.ProcDeadLetterList, classifyRead("queue dead-letters"), (*Server).listDeadLetters, (*Server).listDeadLetters),
	unaryProcedure(api.ProcSuppressionList, classifyRead("suppression list"), (*Server).listSuppressions, (*Server).listSuppressions),
	unaryProcedure(api.ProcApplicationList, classifyRead("app"), (*Server).listApplications, (*Server).listApplications),
	unaryProcedure(api.ProcTopList, classifyRead("top"), (*Server).rankAll, (*Server).rankOwn),
	unaryProcedure(api.ProcReportShow, classifyRead("report"), (*Server).monthlyReport, (*Server).monthlyReport),
	unaryProcedure(api.ProcClientList, classifyRead("clients"), (*Server).listClients, (*Server).listClients),
	streamProcedure(api.ProcEvents, classifyRead("events"), (*Server).streamEvents, (*Server).streamOwnEvents),
	unaryProcedure(api.ProcEventPage, classifyRead("export events"), (*Server).eventPage, (*Server).eventPageOwn),

	unaryProcedure(api.ProcQueueContent, classifyDisclosure("read content"), (*Server).messageContent, nil),
	streamProcedure(api.ProcClusterBackup, classifyDisclosure("cluster backup"), (*Server).streamBackup, nil),
	streamProcedure(api.ProcConfigurationPreview, classifyDisclosure("cluster config diff --since"), (*Server).streamPreview, nil),
	unaryProcedure(api.ProcNodeProfile, classifyDisclosure("cluster profile").onWitnesses(), (*Server).profile, nil),
	unaryProcedure(api.ProcWebLink, classifyDisclosure("view"), (*Server).createWebLink, nil),

	unaryProcedure(api.ProcTranscriptStart, classifyChange(control.RoleOperator, "transcript"), (*Server).startCapture, nil),
	unaryProcedure(api.ProcTranscriptStop, classifyChange(control.RoleOperator, "transcript --stop"), (*Server).stopCapture, nil),
	unaryProcedure(api.ProcTranscriptShow, classifyOperatorRead("transcript --show"), (*Server).showTranscript, nil),
	unaryProcedure(api.ProcTranscriptList, classifyOperatorRead("transcript --list"), (*Server).listCaptures, nil),

	unaryProcedure(api.ProcQueueAction, classifyMailChange("queue"), (*Server).applyAction,
		requireOwnMessage((*Server).applyOwnAction, func(q *api.ActionRequest) mail.MessageID { return q.ID })),
	unaryProcedure(api.ProcQueueBounce, classifyMailChange("queue bounce"), (*Server).bounceMessages,
		requireOwnMessage((*Server).bounceMessages, func(q *api.BounceRequest) mail.MessageID { return q.ID })),
	unaryProcedure(api.ProcQueueReroute, classifyMailChange("queue reroute"), (*Server).rerouteMessages, nil),
	unaryProcedure(api.ProcQueueEdit, classifyMailChange("queue edit"), (*Server).editRecipients,
		requireOwnMessage((*Server).editOwn, func(q *api.EditRequest) mail.MessageID { return q.ID })),
	unaryProcedure(api.ProcQueueResend, classifyMailChange("queue resend"), (*Server).resend,
		requireOwnMessage((*Server).resendOwn, func(q *api.ResendRequest) mail.MessageID { return q.ID })),
	unaryProcedure(api.ProcQueueResendAll, classifyMailChange("queue resend"), (*Server).resendAll,
		requireOwnMessage((*Server).resendAll, func(q *api.ResendAllRequest) mail.MessageID { return q.ID })),
	unaryProcedure(api.ProcDeadLetterDismiss, classifyMailChange("queue dismiss"), (*Server).dismissDeadLetters,
		requireOwnMessage((*Server).dismissDeadLetters, func(q *api.DismissRequest) mail.MessageID { return q.ID })),
	unaryProcedure(api.ProcQueueResume, classifyMailChange("queue release --restored"), (*Server).resumeRestored, nil),
	unaryProcedure(api.ProcQueueImport, classifyMailChange("queue import").forAdmins(), (*Server).importMessage, nil),
	unaryProcedure(api.ProcQueueImportOutcomes, classifyMailChange("queue import").forAdmins(), (*Server).importOutcomes, nil),

	unaryProcedure(api.ProcSiteSuspend, classifyChange(control.RoleOperator, "site suspend"), (*Server).suspendOrResume, (*Server).pauseOrResumeOwn),
	unaryProcedure(api.ProcDeliveryTest, classifyChange(control.RoleOperator, "test delivery"), (*Server).testDelivery, nil),
	unaryProcedure(api.ProcAlertTest, classifyChange(control.RoleOperator, "test alert"), (*Server).testAlert, nil),
	unaryProcedure(api.ProcSiteReroute, classifyChange(control.RoleOperator, "site reroute"), (*Server).rerouteDomain, nil),
	unaryProcedure(api.ProcSuppressionRemove, classifyChange(control.RoleOperator, "suppression remove"), (*Server).removeSuppressions, nil),
	unaryProcedure(api.ProcRateReset, classifyChange(control.RoleOperator, "rate reset"), (*Server).resetRate, nil),
	unaryProcedure(api.ProcClusterDrain, classifyChange(control.RoleOperator, "cluster drain").onWitnesses(), (*Server).drainNode, nil),
	unaryProcedure(api.ProcClusterTransfer, classifyChange(control.RoleOperator, "cluster transfer"), (*Server).transferLeadership, nil),

	unaryProcedure(api.ProcClusterToken, classifyChange(control.RoleAdmin, "cluster token"), (*Server).createJoinToken, nil),
	unaryProcedure(api.ProcClusterRemove, classifyChange(control.RoleAdmin, "cluster remove"), (*Server).removeMember, nil),
	unaryProcedure(api.ProcClusterCordon, classifyChange(control.RoleOperator, "cluster cordon"), (*Server).cordon, nil),
	unaryProcedure(api.ProcClusterUncordon, classifyChange(control.RoleOperator, "cluster uncordon"), (*Server).uncordon, nil),
	unaryProcedure(api.ProcClusterReplicas, classifyChange(control.RoleAdmin, "cluster replicas"), (*Server).raiseReplicas, nil),
	unaryProcedure(api.ProcClusterShards, classifyChange(control.RoleAdmin, "cluster shards"), (*Server).setShards, nil),
	unaryProcedure(api.ProcClusterUpgradeFinish, classifyChange(control.RoleAdmin, "cluster upgrade finish"), (*Server).finishUpgrade, nil),
	unaryProcedure(api.ProcClusterSkip, classifyChange(control.RoleAdmin, "cluster skip"), (*Server).skipEntry, nil),
	unaryProcedure(api.ProcEncryptionKeyAbandon, classifyChange(control.RoleAdmin, "encryption abandon-key"), (*Server).abandonKey, nil),
	unaryProcedure(api.ProcEncryptionKeyReactivate, classifyChange(control.RoleAdmin, "encryption reactivate-key"), (*Server).reactivateKey, nil),
	unaryProcedure(api.ProcNodeReload, classifyChange(control.RoleAdmin, "reload").onWitnesses(), (*Server).reload, nil),
	unaryProcedure(api.ProcAccessGrant, classifyChange(control.RoleAdmin, "cluster certificate issue"), (*Server).grantAccess, nil),
	unaryProcedure(api.ProcAccessRevoke, classifyChange(control.RoleAdmin, "cluster access revoke"), (*Server).revokeAccess, nil),
	unaryProcedure(api.ProcAccessAllow, classifyChange(control.RoleAdmin, "cluster access allow"), (*Server).allowWebLogin, nil),
	unaryProcedure(api.ProcCARotate, classifyChange(control.RoleAdmin, "cluster certificate exchange"), (*Server).rotateCA, nil),
	unaryProcedure(api.ProcCertificateRenew, classifyChange(control.RoleAdmin, "cluster certificate renew").onWitnesses(), (*Server).renewCertificates, nil),
	unaryProcedure(api.ProcConfigurationPush, classifyChange(control.RoleAdmin, "cluster config push"), (*Server).pushConfiguration, nil),
	unaryProcedure(api.ProcConfigurationConfirm, classifyChange(control.RoleAdmin, "cluster config confirm"), (*Server).confirmConfiguration, nil),
}
