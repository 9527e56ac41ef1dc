package smtptest

import (
	"fmt"
	"strings"

	"github.com/emersion/go-smtp"
)

// ReplyError returns the error that makes the server send line, such as "550 5.1.1 User unknown". It panics unless
// line consists of a code, an enhanced status code and text.
func ReplyError(line string) error {
	var reply smtp.SMTPError
	status := &reply.EnhancedCode
	_, err := fmt.Sscanf(line, "%d %d.%d.%d", &reply.Code, &status[0], &status[1], &status[2])
	parts := strings.SplitN(line, " ", 3)
	if err != nil || len(parts) != 3 {
		panic(fmt.Sprintf("nexthop: malformed reply %q", line))
	}
	reply.Message = parts[2]
	return &reply
}

// RejectPrefix returns an OnRcpt function that sends the reply line to recipients that start with prefix.
func RejectPrefix(prefix, line string) func(Message, string) error {
	reply := ReplyError(line)
	return func(_ Message, to string) error {
		if strings.HasPrefix(to, prefix) {
			return reply
		}
		return nil
	}
}
