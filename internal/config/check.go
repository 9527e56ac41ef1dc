package config

import (
	"errors"
	"fmt"
	"net"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"quorumta/internal/config/schema"
	"quorumta/internal/config/strict"
	"quorumta/internal/config/value"
	"quorumta/internal/policy"
	"quorumta/internal/telemetry/logsink"
)

// checker performs the validation that goes beyond the file's structure and types.
type checker struct {
	*strict.Decoder
	file *File
}

var nodeName = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9_-]{0,62}$`)

// errorAt records an error at a key path, unless the value there already failed to decode.
func (c *checker) errorAt(path, message, hint string) {
	if !c.FailedToDecode(path) {
		c.AddErrorAt(path, message, hint)
	}
}

// checkAll validates every section of the file.
func (c *checker) checkAll() {
	f := c.file
	c.checkChoices()
	c.checkIdentity()
	c.checkPushedFiles()
	c.checkRaftSettings()
	c.checkHostPort("cluster.listen", f.Cluster.Listen, true)
	c.checkHostPort("admin.listen", f.Admin.Listen, false)
	c.checkHostPort("admin.metrics", f.Admin.Metrics, false)
	for path, hint := range f.Cluster.WitnessConflicts(len(f.Listeners) > 0, f.Web.Listen != "", f.API.Listen != "") {
		c.errorAt(path, "a witness (cluster.witness) cannot have SMTP listeners, a web UI or an HTTP API", hint)
	}
	c.checkTLSFiles()
	c.checkEncryption()
	c.checkWebUI()
	c.checkAdminSocket()
	c.checkSocketPathLengths()
	c.checkPortConflicts()
	c.buildPolicyEnv()
	c.checkListeners()
	c.checkCertificates()
	c.checkAPI()
	c.checkClientCAs()
	c.checkLimits()
	c.checkFilters()
	c.checkPolicy()
	c.checkRates()
	c.checkPriorities()
	c.checkLookups()
	c.checkLogins()
	c.checkPools()
	c.checkTransports()
	c.checkRouters()
	c.checkSites()
	c.checkKnownSites()
	c.checkTLSReports()
	c.checkNextHopCheck()
	c.checkRetries()
	c.checkDSN()
	c.checkRewrites()
	c.checkHeaderEdits()
	c.checkOutbound()
	c.checkRetention()
	c.checkAlerts()
	if problem := logsink.Check(f.Log.To); problem != "" {
		c.errorAt("log.to", "invalid log destination "+strconv.Quote(f.Log.To), problem)
	}
	c.checkDNS()
	c.checkExpectMail()
	c.checkDomainCheck()
}

// checkChoices validates the keys whose declarations list their values.
func (c *checker) checkChoices() {
	schema.Visit(c.file.keys, c.file, func(v schema.Value) {
		if len(v.Key.Choices) > 0 && (v.Text != "" || !v.Key.AllowsEmpty()) {
			c.checkChoice(v.Path, v.Text, v.Key.Choices...)
		}
	})
}

// checkIdentity validates the node name, hostname, postmaster address and member list.
func (c *checker) checkIdentity() {
	f := c.file
	if f.Node == "" {
		c.errorAt("node", "the key \"node\" is missing", "set it in the file, as in node: n1, or pass --node n1")
	}
	if f.Hostname == "" {
		c.errorAt("hostname", "the key \"hostname\" is missing", "set it to the name that this node's IP address resolves to")
	} else if !value.IsHostName(f.Hostname) {
		c.errorAt("hostname", strconv.Quote(f.Hostname)+" is not a valid host name", "")
	}
	if f.Postmaster == (Address{}) {
		c.errorAt("postmaster", "the key \"postmaster\" is missing", "set it to an address that a person reads, as RFC 5321 requires")
	}
	if len(f.Cluster.Members) == 0 {
		c.errorAt("cluster.members", "cluster.members is missing", "list all nodes, including this one, as in members: {n1: 10.0.0.1:7900, …}")
		return
	}
	if _, ok := f.Cluster.Members[f.Node]; f.Node != "" && !ok {
		c.errorAt("cluster.members", "node "+f.Node+" is not listed in cluster.members", "add it there, or correct the node name")
	}
	for name, address := range f.Cluster.Members {
		if !nodeName.MatchString(name) {
			c.errorAt("cluster.members."+name, strconv.Quote(name)+" is not a valid node name", "use only letters, digits, - and _")
		}
		c.checkHostPort("cluster.members."+name, address, true)
	}
}

// minLogKeep is the minimum for cluster.log_keep. With less, a short restart would force a full snapshot
// transfer.
const minLogKeep = 16_000_000

// checkRaftSettings validates the zone, shard count, replica count and log retention.
func (c *checker) checkRaftSettings() {
	f := c.file.Cluster
	f.CheckZone(sectionChecker{c, "cluster"})
	if f.Shards < 0 || f.Shards > 4095 {
		c.errorAt("cluster.shards", "cluster.shards must be between 1 and 4095", "")
	}
	if r := f.Replicas; r != 1 && r != 3 && r != 5 {
		c.errorAt("cluster.replicas", fmt.Sprintf("cluster.replicas cannot be %d", r),
			"use 1, 3 or 5 (an even number does not improve fault tolerance)")
	}
	if f.LogKeep < minLogKeep {
		c.errorAt("cluster.log_keep", "cluster.log_keep must be at least 16MB", "with less, even a short restart forces a full snapshot transfer")
	}
}

// HasEvenMembers reports whether the number of members is even. Such a cluster tolerates no more failures than
// one with a member fewer.
func (f *File) HasEvenMembers() bool { return len(f.Cluster.Members)%2 == 0 }

// checkTLSFiles verifies that the cluster and listener certificates exist and that their keys are private.
func (c *checker) checkTLSFiles() {
	f := c.file
	t := f.Cluster.TLS
	if t.CA == "" || t.Cert == "" || t.Key == "" {
		c.errorAt("cluster.tls", "cluster.tls requires \"ca\", \"cert\" and \"key\"", "quorumta init generates these files")
	}
	if (f.TLS.Cert == "") != (f.TLS.Key == "") {
		c.errorAt("tls", "the \"tls\" section requires both \"cert\" and \"key\"", "")
	}
	for path, name := range map[string]string{
		"cluster.tls.ca": t.CA, "cluster.tls.cert": t.Cert, "cluster.tls.key": t.Key, "cluster.tls.ca_key": t.CAKey,
		"tls.cert": f.TLS.Cert, "tls.key": f.TLS.Key,
	} {
		if name == "" {
			continue
		}
		c.checkFile(path, name)
	}
}

// checkListeners validates the listeners section.
func (c *checker) checkListeners() {
	names := map[string]bool{}
	for i, l := range c.file.Listeners {
		path := "listeners[" + strconv.Itoa(i) + "]"
		c.checkUniqueName(path, l.Name, names)
		c.checkListener(path, &l)
		if l.Proxy != "" {
			c.checkNetName(path+".proxy", l.Proxy, "set \"proxy\" to the name of a network defined under \"nets\"")
		}
		c.checkExtensions(path, l)
		c.checkSubmission(path+".submission", l.Submission)
	}
}

// checkLimits validates the top-level limits section.
func (c *checker) checkLimits() {
	l := c.file.Limits
	for path, v := range map[string]int{
		"limits.message": int(l.Message), "limits.recipients": l.Recipients,
		"limits.connections": l.Connections, "limits.per_client": l.PerClient, "limits.received": l.Received,
	} {
		if v < 1 {
			c.errorAt(path, path+" must be at least 1", "")
		}
	}
	if l.Recipients > 0 && l.Recipients < 100 {
		c.errorAt("limits.recipients", "the recipient limit must be at least 100", "this is the minimum required by RFC 5321, section 4.5.3.1.8")
	}
}

// ErrorAt returns an error that points to the value at a key path in the loaded file. Components use it for
// problems that only they can detect.
func (f *File) ErrorAt(path, message string) error {
	_, d, err := parse(f.declarations(), f.path)
	if err != nil {
		return errors.New(path + ": " + f.sources.environment.Redact(message))
	}
	d.Errors = nil
	d.AddErrorAt(path, message, "")
	return d.Errors
}

// checkUniqueName verifies that a list entry has a name that is not in seen, and adds it. Names identify
// entries in events and traces.
func (c *checker) checkUniqueName(path, name string, seen map[string]bool) {
	switch {
	case name == "":
		c.errorAt(path, "the key \"name\" is missing", "give each entry in this list a unique name")
	case seen[name]:
		c.errorAt(path+".name", "the name "+name+" is used more than once in this list", "")
	}
	seen[name] = true
}

// checkCondition compiles a condition and records any errors. groups restricts the policy variables that it
// may use.
func (c *checker) checkCondition(path, expr string, groups ...string) {
	if expr == "" || c.file.env == nil {
		return
	}
	_, err := c.file.env.Condition(expr, groups...)
	c.reportCompileError(path, err)
}

// reportCompileError records the errors from compiling the expression at path. It does nothing if err is nil.
func (c *checker) reportCompileError(path string, err error) {
	var errs policy.CompileErrors
	if errors.As(err, &errs) {
		p := c.Positions[path]
		for _, f := range errs {
			// Columns are approximate if the value is folded over several lines.
			at := strict.Position{File: p.File, Line: p.Line + f.Line - 1, Column: p.Column + f.Column - 1}
			switch group, member, _ := strings.Cut(f.UnknownName, "."); {
			case slices.Contains([]string{"nets", "lists", "lookups"}, group) && c.FailedToDecode(group): // already reported
			case group == "env" && member != "": // only variables that are set are declared to the compiler
				c.Decoder.AddEnvironmentError(at, "the environment variable "+member+" is not set", "set it in the node's environment")
			default:
				c.Decoder.AddError(at, f.Message, "")
			}
		}
	} else if err != nil {
		c.errorAt(path, err.Error(), "")
	}
}

// checkChoice records an error, with a suggestion, if value is not one of allowed.
func (c *checker) checkChoice(path, value string, allowed ...string) {
	if slices.Contains(allowed, value) {
		return
	}
	key := listIndex.ReplaceAllString(path[strings.LastIndexByte(path, '.')+1:], "")
	c.errorAt(path, strconv.Quote(value)+" is not a valid value for "+strconv.Quote(key), suggest(value, slices.DeleteFunc(slices.Clone(allowed), func(s string) bool { return s == "" })))
}

// checkHostPort validates a host:port address. An empty value is an error only if the address is required.
func (c *checker) checkHostPort(path, value string, needed bool) {
	if value == "" {
		if needed {
			c.errorAt(path, path+" is missing", "set it to host:port")
		}
		return
	}
	_, port, err := net.SplitHostPort(value)
	if err != nil {
		hint := `write an IPv6 address in brackets, as in "[::1]:25"`
		if _, notPort := strconv.Atoi(value); notPort == nil {
			hint = `write ":` + value + `" to listen on all addresses`
		} else if !strings.Contains(value, ":") {
			hint = "add a port, as in " + value + ":25"
		}
		c.errorAt(path, strconv.Quote(value)+" is not a valid host:port address", hint)
		return
	}
	if n, err := strconv.Atoi(port); err != nil || n < 0 || n > 65535 {
		c.errorAt(path, strconv.Quote(port)+" is not a valid port number", "")
	}
}

// IsNodeName reports whether name is a valid node name.
func IsNodeName(name string) bool { return nodeName.MatchString(name) }

// defaultUndelivered is the default of keep.undelivered, unless other retention settings ask for less.
const defaultUndelivered = Duration(7 * 24 * time.Hour)

// checkRetention validates the keep section, and fills in the default that depends on its other keys.
func (c *checker) checkRetention() {
	keep := &c.file.Keep
	if keep.Content > keep.History {
		c.errorAt("keep.content", "keep.content cannot be longer than keep.history", "increase keep.history or reduce keep.content")
	}
	_, hasContent := c.Positions["keep.content"]
	_, hasUndelivered := c.Positions["keep.undelivered"]
	if !hasUndelivered && (!hasContent || keep.Content > 0) {
		keep.Undelivered = min(defaultUndelivered, keep.History)
	}
	if keep.Undelivered > keep.History {
		c.errorAt("keep.undelivered", "keep.undelivered cannot be longer than keep.history", "increase keep.history or reduce keep.undelivered")
	}
	if time.Duration(keep.Audit) < time.Hour {
		c.errorAt("keep.audit", "keep.audit must be at least 1h, because the audit log cannot be turned off", "for example: audit: 400d")
	}
	if keep.AuditSize < 64_000 {
		c.errorAt("keep.audit_size", "keep.audit_size must be at least 64KB", "for example: audit_size: 64MB")
	}
}
