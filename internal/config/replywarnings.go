package config

import (
	"fmt"
	"regexp"
	"strconv"
)

// otherMTAVariable matches variables in the syntax of other MTAs: $client_address, $sender_host_address,
// $&{client_addr}.
var otherMTAVariable = regexp.MustCompile(`\$(?:[a-z]+_[a-z_]+|&\{?[a-z_]+\}?)`)

// replyWarnings warns about other MTAs' variables in the replies and added headers of policy rules, where they
// would appear unexpanded.
func (f *File) replyWarnings() []string {
	var out []string
	warn := func(path, text string) {
		if name := otherMTAVariable.FindString(text); name != "" {
			out = append(out, f.ErrorAt(path, fmt.Sprintf("%s looks like a variable from another MTA and will not be expanded; write expressions in the form ${client.ip}", name)).Error())
		}
	}
	for stage, rules := range map[string][]Rule{"policy.connect": f.Policy.Connect, "policy.rcpt": f.Policy.RCPT, "policy.content": f.Policy.Content} {
		for i, r := range rules {
			path := stage + "[" + strconv.Itoa(i) + "]"
			warn(path+".reply", r.Reply.Text)
			for j, field := range r.HeadersAdd {
				warn(path+".headers_add["+strconv.Itoa(j)+"]", field)
			}
		}
	}
	return out
}
