package config

import (
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
	"time"

	"quorumta/config/schema"
	"quorumta/config/strict"
	"quorumta/config/value"
	"quorumta/internal/lazyregexp"
	"quorumta/policy"
	"quorumta/telemetry/logsink"
)

// checker performs the validation that goes beyond the file's structure and types.
type checker struct {
	*strict.Decoder
	file *File
	// reported holds the messages that errorAt has recorded, by key path.
	reported map[string][]string
	// nodeIsRunning is as in Options.
	nodeIsRunning bool
}

var nodeNamePattern = lazyregexp.New(`^[A-Za-z0-9][A-Za-z0-9_-]{0,62}$`)

// errorAt records an error at a key path, unless the value there already failed to decode.
func (c *checker) errorAt(path, message, hint string) {
	if !c.FailedToDecode(path) {
		c.AddErrorAt(path, message, hint)
		c.reported[path] = append(c.reported[path], message)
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
	c.checkApplications()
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
	c.applyDependentDefaults()
	c.checkAlerts()
	if problem := logsink.DestinationHint(f.Log.To); problem != "" {
		c.errorAt("log.to", "invalid log destination "+strconv.Quote(f.Log.To), problem)
	}
	c.checkDNS()
	c.checkExpectMail()
	c.checkExamples()
	c.checkDomainCheck()
	c.checkConstraints()
}

// checkConstraints reports required keys that are missing and values that are out of range. It runs last, and
// skips the keys for which another check has given a more specific error.
func (c *checker) checkConstraints() {
	for _, v := range schema.Check(Schema(), c.file) {
		if len(c.reported[v.Path]) > 0 || slices.Contains(c.reported[v.Section], v.Message) {
			continue
		}
		if _, written := c.Positions[v.Path]; written {
			c.errorAt(v.Path, v.Message, v.Hint)
		} else {
			c.errorAt(v.Section, v.Message, v.Hint)
		}
	}
}

// checkChoices validates the keys whose declarations list their values.
func (c *checker) checkChoices() {
	schema.Visit(Schema(), c.file, func(v schema.Value) {
		if len(v.Key.Choices) > 0 && (v.Text != "" || !v.Key.AllowsEmpty()) {
			c.checkChoice(v.Path, v.Text, v.Key.Choices...)
		}
	})
}

// checkIdentity validates the hostname and the member list.
func (c *checker) checkIdentity() {
	f := c.file
	if f.Hostname != "" && !value.IsHostName(f.Hostname) {
		c.errorAt("hostname", strconv.Quote(f.Hostname)+" is not a valid host name", "")
	}
	if len(f.Cluster.Members) == 0 {
		return
	}
	if _, ok := f.Cluster.Members[f.Node]; f.Node != "" && !ok {
		c.errorAt("cluster.members", "node "+f.Node+" is not listed in cluster.members", "add it there, or correct the node name")
	}
	for name, address := range f.Cluster.Members {
		if !nodeNamePattern.MatchString(name) {
			c.errorAt("cluster.members."+name, strconv.Quote(name)+" is not a valid node name", "use only letters, digits, - and _")
		}
		c.checkHostPort("cluster.members."+name, address, true)
	}
}

// checkRaftSettings validates the zone and the replica count.
func (c *checker) checkRaftSettings() {
	f := c.file.Cluster
	f.CheckZone(sectionChecker{c, "cluster"})
	if r := f.Replicas; r != 1 && r != 3 && r != 5 {
		c.errorAt("cluster.replicas", fmt.Sprintf("cluster.replicas cannot be %d", r),
			"use 1, 3 or 5 (an even number does not improve fault tolerance)")
	}
}

// HasEvenMembers reports whether the number of members is even. Such a cluster tolerates no more failures than
// one with a member fewer.
func (f *File) HasEvenMembers() bool { return len(f.Cluster.Members)%2 == 0 }

// checkTLSFiles verifies that the cluster and listener certificates exist and that their keys are private.
func (c *checker) checkTLSFiles() {
	f := c.file
	t := f.Cluster.TLS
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
		c.checkCertificateFile(path, name)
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

// checkUniqueName verifies that the name of a list entry is not in seen, and adds it. Names identify
// entries in events and traces.
func (c *checker) checkUniqueName(path, name string, seen map[string]bool) {
	if name != "" && seen[name] {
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
	if errs, ok := errors.AsType[policy.CompileErrors](err); ok {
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
	c.errorAt(path, strconv.Quote(value)+" is not a valid value for "+strconv.Quote(key),
		suggest(value, slices.DeleteFunc(slices.Clone(allowed), func(s string) bool { return s == "" })))
}

// checkHostPort validates a host:port address. An empty value is an error only if the address is required.
func (c *checker) checkHostPort(path, value string, required bool) {
	if value == "" {
		if required {
			c.errorAt(path, path+" is missing", "set it to host:port")
		}
		return
	}
	_, port, err := net.SplitHostPort(value)
	if err != nil {
		hint := `write an IPv6 address in brackets, as in "[::1]:25"`
		if _, portErr := strconv.Atoi(value); portErr == nil {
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
func IsNodeName(name string) bool { return nodeNamePattern.MatchString(name) }

// defaultUndeliveredRetention is the default of keep.undelivered, unless other retention settings ask for less.
const defaultUndeliveredRetention = value.Duration(7 * 24 * time.Hour)

// checkRetention validates the keep section. It also fills in the default of keep.undelivered, which depends on the
// other keys, and records whether the file sets keep.free_disk.
func (c *checker) checkRetention() {
	_, c.file.setsFreeDisk = c.Positions["keep.free_disk"]
	keep := &c.file.Keep
	if keep.Content > keep.History {
		c.errorAt("keep.content", "keep.content cannot be longer than keep.history", "increase keep.history or reduce keep.content")
	}
	if keep.Failed > keep.History {
		c.errorAt("keep.failed", "keep.failed cannot be longer than keep.history", "increase keep.history or reduce keep.failed")
	}
	_, hasContent := c.Positions["keep.content"]
	_, hasUndelivered := c.Positions["keep.undelivered"]
	if !hasUndelivered && (!hasContent || keep.Content > 0) {
		keep.Undelivered = min(defaultUndeliveredRetention, keep.History)
	}
	if keep.Undelivered > keep.History {
		c.errorAt("keep.undelivered", "keep.undelivered cannot be longer than keep.history", "increase keep.history or reduce keep.undelivered")
	}
}
