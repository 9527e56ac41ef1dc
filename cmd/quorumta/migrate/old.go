package migrate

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

	"quorumta/internal/config/migrate/logs"
)

// questionTime bounds a question to the old program.
const questionTime = 20 * time.Second

// reply is the last line of one in a dialogue.
var reply = regexp.MustCompile(`(?m)^[245]\d\d [^\r\n]*`)

// oldReply is what the program that wrote a line of the log says today of its recipient. No mail is sent.
func oldReply(ctx context.Context, r *logs.Recipient) string {
	// Strangers write these, and they become arguments and commands.
	if strings.HasPrefix(r.Sender, "-") || strings.HasPrefix(r.Original, "-") || strings.HasPrefix(r.IP, "-") ||
		strings.ContainsAny(r.Sender+r.Original+r.Helo+r.Name+r.Login+r.IP, "\r\n ") {
		return "not queried, because the address or client name is unsafe to pass to a command"
	}
	ctx, cancel := context.WithTimeout(ctx, questionTime)
	defer cancel()
	switch r.Program {
	case "Exim":
		return eximReply(ctx, r)
	case "Postfix":
		return postfixReply(ctx, r)
	}
	return r.Program + " cannot be queried"
}

// eximReply is Exim's reply to the client and, for mail that it takes, where that goes.
func eximReply(ctx context.Context, r *logs.Recipient) string {
	program, err := exec.LookPath("exim4")
	if err != nil {
		if program, err = exec.LookPath("exim"); err != nil {
			return "Exim is not installed on this machine"
		}
	}
	if r.Refused == "" {
		out, _ := exec.CommandContext(ctx, program, "-f", r.Sender, "-bt", r.Original).CombinedOutput()
		return strings.TrimSpace(string(out))
	}
	return dialogue(exec.CommandContext(ctx, program, "-bh", r.IP), "", r)
}

// postfixReply is the reply of Postfix's SMTP server. That judges a client only if it runs as Postfix's
// own user, and XCLIENT tells it who the client is. The services of master.cf have to run.
func postfixReply(ctx context.Context, r *logs.Recipient) string {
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
	// Its refusals must not count as a client's in tomorrow's log.
	cmd := exec.CommandContext(ctx, settings[0]+"/smtpd", "-S", "-o", "smtpd_authorized_xclient_hosts=static:all", "-o", "syslog_name="+logs.Asked)
	cmd.SysProcAttr = &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: uint32(uid), Gid: uint32(gid)}}
	address := r.IP
	if strings.Contains(address, ":") {
		address = "IPV6:" + address
	}
	return dialogue(cmd, "XCLIENT ADDR="+address+" NAME="+cmp.Or(r.Name, "[UNAVAILABLE]")+" LOGIN="+cmp.Or(r.Login, "[UNAVAILABLE]")+"\r\n", r)
}

// dialogue offers a recipient to a server that reads its standard input, and returns the first refusal,
// or the reply to RCPT.
func dialogue(cmd *exec.Cmd, first string, r *logs.Recipient) string {
	cmd.Stdin = strings.NewReader(first + "EHLO " + cmp.Or(r.Helo, r.Name, "localhost") + "\r\nMAIL FROM:<" + r.Sender + ">\r\nRCPT TO:<" + cmp.Or(r.Original, "postmaster") + ">\r\nQUIT\r\n")
	out, _ := cmd.Output() // what it has printed tells whether it failed
	replies := reply.FindAllString(string(out), -1)
	for _, line := range replies {
		if line[0] != '2' {
			return line
		}
	}
	if len(replies) < 2 || !strings.HasPrefix(replies[len(replies)-1], "221") {
		return "no reply; check that the old mail server is running"
	}
	return replies[len(replies)-2]
}
