package importcmd

import (
	"cmp"
	"context"
	"os"
	"os/exec"
	"os/user"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"time"

	"quorumta/migrate"
)

// queryTimeout limits one query to the old mail server.
const queryTimeout = 20 * time.Second

// finalReplyLine matches the last line of an SMTP reply.
var finalReplyLine = regexp.MustCompile(`(?m)^[245]\d\d [^\r\n]*`)

// queryOldServer asks the mail server that wrote a log line how it would handle that recipient now. No mail is sent.
func queryOldServer(ctx context.Context, r *migrate.LogRecipient) string {
	// These values are untrusted, and are used in command arguments and SMTP commands.
	if strings.HasPrefix(r.Sender, "-") || strings.HasPrefix(r.Original, "-") || strings.HasPrefix(r.IP, "-") ||
		strings.ContainsAny(r.Sender+r.Original+r.Helo+r.Name+r.Login+r.IP, "\r\n ") {
		return "not queried, because the address or client name is unsafe to pass to a command"
	}
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	switch r.Program {
	case "Exim":
		return eximReply(ctx, r)
	case "Postfix":
		return postfixReply(ctx, r)
	}
	return r.Program + " cannot be queried"
}

// eximReply returns Exim's routing result (-bt) for mail that was accepted, or its SMTP reply (-bh) for mail
// that was rejected.
func eximReply(ctx context.Context, r *migrate.LogRecipient) string {
	program, err := exec.LookPath("exim4")
	if err != nil {
		program, err = exec.LookPath("exim")
		if err != nil {
			return "Exim is not installed on this machine"
		}
	}
	if r.Rejection == "" {
		out, _ := exec.CommandContext(ctx, program, "-f", r.Sender, "-bt", r.Original).CombinedOutput()
		return strings.TrimSpace(string(out))
	}
	return probeRecipient(exec.CommandContext(ctx, program, "-bh", r.IP), "", r)
}

// postfixReply returns the reply of Postfix's smtpd for the logged client and recipient. smtpd applies its
// restrictions only when it runs as the Postfix user, and XCLIENT tells it who the client is. The services in
// master.cf must be running.
func postfixReply(ctx context.Context, r *migrate.LogRecipient) string {
	out, err := exec.CommandContext(ctx, "postconf", "-hx", "daemon_directory", "mail_owner").Output()
	settings := strings.Fields(string(out))
	if err != nil || len(settings) != 2 {
		return "Postfix is not installed on this machine"
	}
	owner, err := user.Lookup(settings[1])
	switch {
	case err != nil || os.Geteuid() != 0:
		return "querying Postfix requires root"
	case r.IP == "" || r.Service != "":
		return "Postfix can be queried only about network clients of its default smtpd service"
	}
	uid, _ := strconv.ParseUint(owner.Uid, 10, 32)
	gid, _ := strconv.ParseUint(owner.Gid, 10, 32)
	// A distinct syslog name keeps these rejections out of later comparisons.
	cmd := exec.CommandContext(ctx, settings[0]+"/smtpd", "-S", "-o", "smtpd_authorized_xclient_hosts=static:all", "-o", "syslog_name="+migrate.ProbeSyslogName)
	cmd.SysProcAttr = &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: uint32(uid), Gid: uint32(gid)}}
	address := r.IP
	if strings.Contains(address, ":") {
		address = "IPV6:" + address
	}
	return probeRecipient(cmd, "XCLIENT ADDR="+address+" NAME="+cmp.Or(r.Name, "[UNAVAILABLE]")+" LOGIN="+cmp.Or(r.Login, "[UNAVAILABLE]")+"\r\n", r)
}

// probeRecipient runs an SMTP dialogue up to RCPT on the standard input of cmd, starting with the commands in
// first. It returns the first negative reply, or else the reply to RCPT.
func probeRecipient(cmd *exec.Cmd, first string, r *migrate.LogRecipient) string {
	cmd.Stdin = strings.NewReader(first + "EHLO " + cmp.Or(r.Helo, r.Name, "localhost") + "\r\nMAIL FROM:<" +
		r.Sender + ">\r\nRCPT TO:<" + cmp.Or(r.Original, "postmaster") + ">\r\nQUIT\r\n")
	out, _ := cmd.Output() // the output shows whether it failed
	replies := finalReplyLine.FindAllString(string(out), -1)
	for _, line := range replies {
		if line[0] != '2' {
			return line
		}
	}
	// A complete dialogue ends with the replies to RCPT and to QUIT (221).
	if len(replies) < 2 || !strings.HasPrefix(replies[len(replies)-1], "221") {
		return "no reply; check that the old mail server is running"
	}
	return replies[len(replies)-2]
}
