package api

import "strings"

// Alert is a problem that a node has found. It contains no secret, and neither the subject nor the content of a
// message.
type Alert struct {
	// ID identifies the problem for as long as it lasts, and on every node that reports it.
	ID string `json:"id,omitempty"`
	// Name is the Prometheus alert name, and Node the node that raised it.
	Name string `json:"name"`
	Node string `json:"node"`
	// Critical marks a critical alert. Notice marks a problem that is listed but alerts nobody.
	Critical bool `json:"urgent"`
	Notice   bool `json:"notice,omitempty"`
	Since    Time `json:"since"`
	// Severity is critical, warning or notice, as in notifications and metrics. It is set only in Status.Problems.
	Severity string `json:"severity,omitempty"`
	// Summary is the summary, Action the suggested action, and DocAnchor an anchor in docs/troubleshooting.md.
	Summary   string `json:"what"`
	Action    string `json:"do"`
	DocAnchor string `json:"see,omitempty"`
	// Subject names the node, shard, destination, application or other object that has the problem.
	Subject string `json:"subject,omitempty"`
	// Application is set if the problem concerns only the mail or the credentials of that application.
	Application string `json:"application,omitempty"`
	// Reply is the last reply or error, if there is one. It is untrusted text.
	Reply string `json:"reply,omitempty"`
	// Count is the number of queued or failed messages that Summary or Action mentions, if any. In a status, it is
	// the number that wait for a destination.
	Count uint64 `json:"count,omitempty"`
	// Impact, unless empty, is a sentence that says which mail the problem stops.
	Impact string `json:"impact,omitempty"`
	// Revision grows when an open alert has become worse and must be announced again. Revised is when it last did,
	// if that is recorded.
	Revision int   `json:"revision,omitempty"`
	Revised  *Time `json:"revised,omitempty"`
	// Unconfirmed means that no node currently observes the problem, but nothing has shown that it is over.
	Unconfirmed bool `json:"unconfirmed,omitempty"`
}

// Key returns the ID, or a substitute for an alert from an older version.
func (a Alert) Key() string {
	if a.ID != "" {
		return a.ID
	}
	return a.Name + "/" + a.Summary
}

// SiteProblemID returns the ID of the problem of the destination with the given key.
func SiteProblemID(key string) string { return "site/" + key }

// IsAboutSite reports whether a is the problem of the destination in a.Subject.
func (a Alert) IsAboutSite() bool { return a.ID == SiteProblemID(a.Subject) }

// RateLimitAdvice is the next step for a destination that limits our rate.
const RateLimitAdvice = "No action is needed. To avoid the refusals, set messages_per_minute in a rule under sites."

// unansweredHello is part of the stored reply for a TLS handshake in which the host has sent nothing.
const unansweredHello = "no answer to the ClientHello"

// AreCredentialsWithheld reports whether a stored authentication error says that this relay did not send its
// credentials, for lack of verified TLS.
func AreCredentialsWithheld(reply string) bool {
	return strings.Contains(reply, "credentials were not sent")
}

// AdviceFor returns the next step after a delivery error that a setting can cause, and "" for other kinds. reply is the
// stored reply or error.
func AdviceFor(kind, reply string) string {
	switch kind {
	case "auth_failed":
		if AreCredentialsWithheld(reply) {
			return "The credentials were not sent, because the connection is not verified. Change the setting that the error names, such as tls: verify on the router, and run quorumta apply."
		}
		if strings.Contains(reply, "OAuth token") {
			return "Correct the OAuth client’s secret or permissions, as the error says, and run quorumta apply. quorumta cluster status shows the state of the token."
		}
		return "Correct the user name and password for this host, in the transport or its password file, and run quorumta apply. If mail keeps waiting, run quorumta queue retry --all."
	case "tls", "tls_required":
		if strings.Contains(reply, unansweredHello) {
			return "The TLS handshake gets no answer. Check the firewalls and the MTU on the path to the host, and that its port expects TLS, then retry the queued mail."
		}
		return "Check the host’s STARTTLS support and certificate against the router’s tls setting, then retry the queued mail."
	case "internal":
		return "Fix the file or setting that the node’s log names, then retry the queued mail."
	case "routing":
		return "Run quorumta test address with one of the recipients, and fix the router, table or DNS record that it names."
	}
	return ""
}
