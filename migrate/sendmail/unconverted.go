package sendmail

import (
	"os"
	"path/filepath"
	"slices"
	"strings"

	"quorumta/internal/lazyregexp"
	"quorumta/migrate"
)

// settingKind describes the calls that have one outcome. pattern matches the variable of a define call,
// "FEATURE name", "MAILER name" or the name of another macro.
type settingKind struct {
	pattern *lazyregexp.Regexp
	outcome migrate.Outcome
	reason  string
}

// newSettingKind returns a settingKind for the alternatives in pattern.
func newSettingKind(pattern string, outcome migrate.Outcome, reason string) settingKind {
	return settingKind{lazyregexp.New("^(" + pattern + ")$"), outcome, reason}
}

// unclaimedKinds classifies the calls that no converter has claimed. The first match applies.
var unclaimedKinds = []settingKind{
	newSettingKind(`s?include|VERSIONID|confCF_VERSION|_USE_ETC_MAIL_|_FFR_(MILTER|MAIL_MACRO)|DEBIAN_MTA|DATABASE_MAP_TYPE`,
		migrate.Converted, migrate.NotNeededPrefix+"it affects only how sendmail.cf is built"),
	newSettingKind(`MAILER (e?smtp|local|procmail)`, migrate.Converted, migrate.NotNeededPrefix+"routers and transports determine how mail is delivered"),
	newSettingKind(`MAIL_FILTER|INPUT_MAIL_FILTER`, migrate.Converted, migrate.NotNeededPrefix+"the milter is not among the input filters"),
	newSettingKind(`FEATURE (nocanonify|always_add_domain|nouucp|nopercenthack|smrsh)`, migrate.Partial,
		"not converted: addresses are qualified but never canonicalized, UUCP is not supported, and aliases run no commands"),
	newSettingKind(`FEATURE promiscuous_relay`, migrate.Stricter,
		"an open relay is never generated; list the networks that may relay in nets, and accept them in policy.rcpt"),
	newSettingKind(`FEATURE (relay_\w+|loose_relay_check)`, migrate.Stricter,
		"not converted, so relaying and sender checks may give different results; edit policy.rcpt"),
	newSettingKind(`FEATURE (greet_pause|ratecontrol|conncontrol)|conf(CONNECTION_RATE_\w+|BAD_RCPT_\w+|MAX_DAEMON_CHILDREN)`, migrate.Omitted,
		"not converted; see rates, limits and the delay of policy.connect rules"),
	newSettingKind(`FEATURE (badmx|block_bad_helo|require_rdns|rhsbl|compat_check|mtamark|lookupdotdomain|(enh)?dnsbl)`, migrate.MorePermissive,
		"not converted"+migrate.OmittedAndAcceptedSuffix),
	newSettingKind(`LOCAL_MAILER_MAX`, migrate.MorePermissive, "not converted"+migrate.OmittedAndAcceptedSuffix),
	newSettingKind(`FEATURE (notsticky|preserve_local_plus_detail)|\w+_MAILER_MAX(MSGS|RCPTS)`, migrate.Omitted, "not converted; quorumta's default applies"),
	newSettingKind(`FEATURE local_(procmail|lmtp)|(LOCAL|PROCMAIL|USENET|UUCP)_(MAILER|SHELL)_\w+`, migrate.Omitted,
		"not converted; local mail is appended to /var/mail/NAME, without a delivery agent"),
	newSettingKind(`STATUS_FILE|HELP_FILE|QUEUE_DIR|MSP_QUEUE_DIR|UUCP_MAILER_MAX|FEATURE use_ct_file|`+
		`conf(EBINDIR|PID_FILE|CONTROL_SOCKET_NAME|PROCESS_TITLE_PREFIX|HOST_STATUS_DIRECTORY|DEAD_LETTER_DROP|\w+_FILE_MODE|SAFE_QUEUE|SAFE_FILE_ENV|DONT_BLAME_SENDMAIL|`+
		`TRUSTED_USERS?|CT_FILE|DEF_USER_ID|RUN_AS_USER|(MILTER_)?LOG_LEVEL|(QUEUE|REFUSE|DELAY)_LA|MAX_RUNNERS_PER_QUEUE|MAX_QUEUE_\w+|MIN_QUEUE_AGE|QUEUE_SORT_ORDER|MCI_\w+|`+
		`MIN_FREE_BLOCKS|SHARED_MEMORY_\w+|SEPARATE_PROC|ALIAS_WAIT|AUTO_REBUILD|CHECK_ALIASES|WORK_\w+|CHECKPOINT_INTERVAL|DONT_PROBE_INTERFACES|BIND_OPTS|`+
		`CON_EXPENSIVE|\w+_BUFFER_SIZE|DIAL_DELAY|DEF_GROUP_ID|DONT_INIT_GROUPS|FAST_SPLIT|NICE_QUEUE_RUN|QUEUE_FACTOR|RAND_FILE|REJECT_LOG_INTERVAL|REQUIRES_DIR_FSYNC|SINGLE_THREAD_DELIVERY|SSL_ENGINE\w*)`,
		migrate.Omitted, "not converted: it concerns Sendmail's own files, processes and queue runs"),
	newSettingKind(`confTO_QUEUE(RETURN|WARN)`, migrate.Changed,
		"the value is not converted, so senders are notified at different times; see retry and dsn.warn_after"),
	newSettingKind(`conf(TO_\w+|\w+_MSG|ERROR_MESSAGE|READ_TIMEOUT|MAX_NOOP_COMMANDS|DONT_EXPAND_CNAMES|PRIVACY_FLAGS|MUST_QUOTE_CHARS|RRT_IMPLIES_DSN|REJECT_NUL|AUTH_OPTIONS|CACERT\w*|SERVER_KEY|DH_PARAMETERS|MILTER_MACROS_\w+|MIME_FORMAT_ERRORS|ALLOW_BOGUS_HELO)`,
		migrate.Omitted, "not converted; quorumta's default applies"),
	newSettingKind(`conf(RECEIVED_HEADER|NO_RCPT_ACTION|DEF_CHAR_SET|HELO_NAME|MAILER_NAME|CLIENT_(CERT|KEY)|CRL\w*|TLS_SRV_OPTIONS|CIPHER_LIST|\w+_SSL_OPTIONS|MAX_MIME_HEADER_LENGTH)|_REC_\w+`, migrate.Changed, mayChangeMail),
	newSettingKind(`conf(DOUBLE_BOUNCE_ADDRESS|COPY_ERRORS_TO|TRY_NULL_MX_LIST|ME_TOO)`, migrate.Rerouted, "not converted; see dsn and routers"),
	newSettingKind(`confAUTH_\w+`, migrate.Stricter, "Cyrus SASL is not converted; nobody can log in until you set logins and listeners[].logins"),
	newSettingKind(`confMAX_HEADERS_LENGTH`, migrate.MorePermissive, "not converted"+migrate.OmittedAndAcceptedSuffix),
	newSettingKind(`conf(MAX_MESSAGE_SIZE|MAX_RCPTS_PER_MESSAGE)`, migrate.Stricter, "the value is not converted; the default in limits applies"),
}

// clientChecks maps the checks that protect against other machines to their replacements. They need a decision if
// other machines can connect.
var clientChecks = map[string]string{
	"FEATURE ratecontrol": "see rates",
	"FEATURE conncontrol": "see limits.per_client",
	"confREJECT_NUL":      "see listeners[].bare_lf",
}

// isOff matches a Boolean value that is false.
var isOff = lazyregexp.New(`(?i)^(f|false|n|no)$`)

// harmlessValue matches the variables, with their values, that ask for what quorumta does anyway.
var harmlessValue = lazyregexp.New(`^conf(?i:ME_TOO=([ty].*)?|(TRY_NULL_MX_LIST|MATCH_GECOS|USE_ERRORS_TO|SOFT_BOUNCE|SEVEN_BIT_INPUT)=[fn].*|NO_RCPT_ACTION=none|DELIVERY_MODE=[bi].*|` +
	`DOUBLE_BOUNCE_ADDRESS=postmaster|MAX_(RCPTS_PER_MESSAGE|HEADERS_LENGTH)=0)$|^confTLS_SRV_OPTIONS=V$`)

// unknownEffect is the explanation for a setting that is not recognized.
const unknownEffect = "not converted; check whether it affects which mail is accepted or where it goes"

// mayChangeMail is the explanation for a setting that affects headers or TLS.
const mayChangeMail = "not converted, so the headers or encryption of some mail may differ"

// sendmailVariable matches the names of the m4 variables that Sendmail's macros may read.
var sendmailVariable = lazyregexp.New(`^(conf\w+|_\w+_|\w+_(MAILER_\w+|RELAY|MAP|MAP_OPT|TO)|SMART_HOST|MAIL_HUB|LDAP\w+)$`)

// reportUnconverted adds a report line for each call that has none yet.
func (c *conversion) reportUnconverted() {
	isCF := len(c.callsOf(ruleSetsCall)) > 0
	for _, call := range c.callsOf("define") {
		if name := call.Arg(0); !c.reported[call] && strings.HasPrefix(name, "conf") {
			c.lastCall("define", name) // only the last definition has an effect
		}
	}
	for i := range c.Calls {
		if call := &c.Calls[i]; !c.reported[call] {
			outcome, reason := c.classify(call, isCF)
			c.report(call, outcome, reason)
		}
	}
	c.result.ReportCommonDifferences(c.Path)
	c.reportGeneral("postmaster", "mail for the postmaster is always accepted, whatever the rules say")
	c.reportGeneral("header addresses", "those without a domain are qualified on arrival, unless the client is another machine and all recipients are in listeners[].submission.unqualified_for; Sendmail decides for each delivery. No X-Authentication-Warning header is added, and a missing From is also added to mail from the null sender")
	if len(c.callsOf("MAILER", "smtp")) == 0 && !isCF {
		c.reportDefault("MAILER(`smtp')", migrate.Rerouted, "Sendmail has no SMTP mailer, but the routers deliver to remote hosts")
	}
	if call := c.callsOf("FEATURE", "msp"); call != nil {
		c.report(call[0], migrate.Rerouted, "this file configures Sendmail's submission program; import sendmail.mc instead")
	}
}

// classify returns the outcome for a call that no converter has claimed. isCF is set for a sendmail.cf file.
func (c *conversion) classify(call *macroCall, isCF bool) (migrate.Outcome, string) {
	name := call.Name
	switch name {
	case "define":
		name = call.Arg(0)
		switch {
		case strings.HasPrefix(call.Text, "undefine"):
			return migrate.Converted, migrate.NotNeededPrefix + "the setting is off"
		case harmlessValue.MatchString(name + "=" + call.Arg(1)):
			return migrate.Converted, migrate.NotNeededPrefix + "quorumta behaves like this by default"
		case name == "confTRY_NULL_MX_LIST" && !c.canBeMX():
			return migrate.Converted, migrate.NotNeededPrefix + "it applies only to domains whose MX host is this machine, which uses a smarthost or listens only on loopback"
		}
	case "FEATURE", "MAILER":
		name += " " + call.Arg(0)
	case unreadFileCall:
		return migrate.Rerouted, "the settings in this file are missing: " + call.Arg(0)
	case ruleSetsCall:
		return migrate.Rerouted, "the standard rule sets are assumed, so features that consist only of rules, such as blocklists and envelope masquerading, are missing; import sendmail.mc if you have it"
	case rawLineCall:
		if cipherLine.MatchString(call.Text) {
			return migrate.Changed, mayChangeMail
		} else if isCF || strings.HasPrefix(call.Text, "O DHParameters") {
			return migrate.Omitted, "this line in sendmail.cf syntax is not converted"
		}
		return migrate.Rerouted, "this line in sendmail.cf syntax is " + unknownEffect
	case "OSTYPE", "DOMAIN":
		if c.Expanded {
			return migrate.Converted, "the settings in its file are reported separately"
		} else if name == "OSTYPE" {
			return migrate.Omitted, "its file is not read; set the paths of tables explicitly if they are not in /etc/mail"
		}
		return migrate.Rerouted, "its file is not read, so its settings are missing; import on a machine that has m4 and Sendmail's macros"
	case "MODIFY_MAILER_FLAGS":
		name = call.Arg(0) + "_MAILER_FLAGS"
	}
	if filtersLocalMail(call) {
		return migrate.Rerouted, "this delivery agent and its filters are not run; local mail is appended to /var/mail/NAME, unless you change the transport accounts"
	}
	if advice := clientChecks[name]; advice != "" && slices.ContainsFunc(c.listeners, listener.isPublic) && !isOff.MatchString(call.Arg(1)) {
		return migrate.MorePermissive, "not converted, so clients or mail that it rejected are accepted; " + advice
	}
	if i := slices.IndexFunc(unclaimedKinds, func(k settingKind) bool { return k.pattern.MatchString(name) }); i >= 0 {
		return unclaimedKinds[i].outcome, unclaimedKinds[i].reason
	}
	switch {
	case isSectionMacro(name):
		return migrate.Converted, "the lines that follow it are reported separately"
	case name == "confUSERDB_SPEC" && strings.HasPrefix(call.Arg(1), "/") && !migrate.FileMayExist(call.Arg(1)):
		return migrate.Partial, "the user database does not exist, so it is not used"
	case call.Name == "define" && !sendmailVariable.MatchString(name):
		return migrate.Converted, "not a Sendmail setting; the macro is expanded where it is used"
	}
	return migrate.Rerouted, unknownEffect
}

// canBeMX reports whether Sendmail can find itself in the MX records of a recipient's domain.
func (c *conversion) canBeMX() bool {
	smart, _ := c.definition("SMART_HOST")
	return smart == "" && slices.ContainsFunc(c.listeners, listener.isPublic)
}

// cipherLine matches the options that select ciphers and protocol versions.
var cipherLine = lazyregexp.New(`^O (CipherList|\w+SSLOptions)\b`)

// filtersLocalMail reports whether a call selects a delivery agent that does more than append to /var/mail.
func filtersLocalMail(call *macroCall) bool {
	agent := filepath.Base(call.Arg(1))
	switch {
	case call.Name == "FEATURE" && call.Arg(0) == "local_procmail" && (call.Arg(1) == "" || agent == "procmail"): // depends on the procmailrc files
	case call.Name == "FEATURE" && call.Arg(0) == "local_lmtp":
		return call.Arg(1) != "" && agent != "mail.local"
	case call.Arg(0) != "local_procmail" && call.Arg(0) != "LOCAL_MAILER_PATH":
		return false
	case agent != "procmail" && agent != "sensible-mda":
		return agent != "mail.local" && agent != "mail"
	}
	return migrate.FileMayExist("/etc/procmailrc") || slices.ContainsFunc(migrate.Accounts(), func(a migrate.Account) bool {
		_, err := os.Stat(a.Home + "/.procmailrc")
		return err == nil
	})
}
