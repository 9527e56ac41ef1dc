package arch

import (
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// securityChecks lists the tests and commands that check the answer to each question in SECURITY.md.
//
// No test can show that a feature is absent, so two claims rest on the code alone: that no command changes an audit
// record, and that nothing is sent to a vendor.
var securityChecks = map[string][]string{
	"Is mail encrypted in transit?": {
		"TestEncryptionInTransit", "TestUnauthorizedCertificatesAreRejected", "TestTLSRequirementsAreEnforced",
		"TestDANE", "TestMTASTS",
	},
	"Is the key exchange post-quantum?": {
		"TestEncryptionInTransit", "TestServerAuthClientCertificate",
	},
	"Is mail encrypted at rest?": {
		"TestEncryptedMailLeavesNoTrace", "TestRejectionLogOmitsAttachmentNamesUnderEncryption",
		"TestKeysAreActivatedRotatedAndRetired", "TestRestoreChecksEncryptionKeys", "TestWebhookSecretIsEncrypted",
	},
	"Who holds the keys?": {
		"TestEncryptedMailLeavesNoTrace", "TestKeysAreActivatedRotatedAndRetired",
		"TestEncryptionKeysInARunningCluster", "TestKeyChangeDuringUpload",
	},
	"What protects a key in use?": {
		"TestLifeCycleOfEncryptionKeys", "TestStopImpactConsidersEncryptionKeys",
		"TestFormerKeyOnlyDecryptsUntilItIsReactivated",
	},
	"What if a key is lost?": {
		"TestMissingKeyLeavesMailAlone", "TestWrongKeyIsATemporaryFailure", "TestEncryptionKeysInARunningCluster",
		"TestRestoreChecksEncryptionKeys",
	},
	"Who can read mail?": {
		"TestNoProcedureRevealsSecrets", "TestLimitedUsersAreIsolated", "TestTeamsNeedPrivileges",
		"TestReleaseKeepsQuarantine", "TestBulkResendKeepsQuarantine", "TestOnlyAdminsGetContentDigests",
	},
	"Who can read passwords and keys?": {
		"TestNoProcedureRevealsSecrets", "TestCheckMessageOnly", "TestFailuresOmitTokensInTheURL",
		"TestPasswordTypedAsNameIsNotRecorded", "TestOnlyAdminsListTheNamesOfFailedLogins",
	},
	"Can subjects be kept private?": {
		"TestSubjectIsRecordedByCondition", "TestResponseToUnrecordedSubject", "TestRejectionOfUnrecordedSubject",
		"TestNoProcedureRevealsSecrets", "TestUnrecordedSubjectStaysInTheContent",
	},
	"What does a witness know?": {
		"TestEncryptedMailLeavesNoTrace", "TestRestrictedWitnessIsRefused", "TestRestrictedWitnessCannotSignSessions",
		"TestEncryptionKeysInARunningCluster", "TestEncodedMapConfirmsNoGuessAtAnItem",
	},
	"How do people log in?": {
		"TestMutualTLS", "TestRolesAtTheAdminPort", "TestPasswordLogin", "TestOpenID",
		"TestSessionsAreValidOnOtherNodes",
	},
	"How is access revoked?": {
		"TestRevocationIsEnforcedAndAudited", "TestRevokingAName", "TestRevokedName", "TestRolesAtTheAdminPort",
		"TestUnauthorizedCertificatesAreRejected",
	},
	"What is audited?": {
		"TestEveryProcedureIsAudited", "TestReadsAreAudited", "TestDeniedRequestsAreAudited",
		"TestRefusedTokensAreAuditedInGroups", "TestExportsAndCachedReadsAreRecorded",
		"TestRevocationIsEnforcedAndAudited",
	},
	"Can the audit log feed a SIEM?": {
		"TestFollowingIsGaplessAcrossFailovers", "TestRetention", "TestDefaultRetention",
		"TestRecordsAreReplicatedLater", "TestLossesBeforeReplicationAreRecorded",
	},
	"Is the audit log tamper-proof?": {
		"TestAuditReductionWaitsADay",
	},
	"How long is data retained?": {
		"TestDefaultRetention", "TestDeletedContentLeavesEveryFile", "TestUnfinishedUploadsAreSweptAndHistoryPruned",
	},
	"Is failed mail retained?": {
		"TestAllFailedMailOfOwnClientsIsRetained", "TestNoFailedMailWithoutRetention",
		"TestFailedMailIsRetainedUntilItsSenderIsTold", "TestNoDeadLettersWithoutRetention",
		"TestDefaultRetentionOfDeadLetters",
	},
	"Is it FIPS 140-3 validated?": {
		"TestCheckInFIPSMode", "TestEncryptionInFIPSOnlyMode",
	},
	"Can we verify the packages?": {
		"TestChecksumsVerifyWithSha256sum", "TestSBOMDescribesTheBinary", "make reproducible",
	},
	"How is the code checked?": {
		".ci/run",
	},
	"Does it send data to a vendor?": {
		"TestExportsFollowTheEnvironment",
	},
}

func TestSecurityAnswersNameTheirTests(t *testing.T) {
	text, err := os.ReadFile("../../SECURITY.md")
	if err != nil {
		t.Fatal(err)
	}
	var answered []string
	for _, row := range regexp.MustCompile(`(?m)^\| ([^|]+\?) \| `).FindAllStringSubmatch(string(text), -1) {
		answered = append(answered, row[1])
	}
	slices.Sort(answered)
	if checked := slices.Sorted(maps.Keys(securityChecks)); !slices.Equal(answered, checked) {
		t.Errorf("SECURITY.md answers %q, but tests are listed for %q", answered, checked)
	}
	tests := declaredTests(t)
	for question, checks := range securityChecks {
		if len(checks) == 0 {
			t.Errorf("%s: nothing checks the answer", question)
		}
		for _, check := range checks {
			if strings.HasPrefix(check, "Test") && !tests[check] {
				t.Errorf("%s: there is no test %s", question, check)
			}
		}
	}
}
