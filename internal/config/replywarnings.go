package config

import (
	"fmt"
	"regexp"
	"strconv"
)

// foreignVariable matches variables in the syntax of other MTAs: $client_address, $sender_host_address,
// $&{client_addr}.
var foreignVariable = regexp.MustCompile(`\$(?:[a-z]+_[a-z_]+|&\{?[a-z_]+\}?)`)

// replyWarnings warns about other MTAs' variables in the replies and added headers of policy rules, where they
// would appear unexpanded.
func (f *File) replyWarnings() []string {
	var out []string
	tell := func(path, text string) {
		if name := foreignVariable.FindString(text); name != "" {
			out = append(out, f.Fault(path, fmt.Sprintf("%s looks like a variable from another MTA and will not be expanded; write expressions in the form ${client.ip}", name)).Error())
		}
	}
	for stage, rules := range map[string][]Rule{"policy.connect": f.Policy.Connect, "policy.rcpt": f.Policy.RCPT, "policy.content": f.Policy.Content} {
		for i, r := range rules {
			path := stage + "[" + strconv.Itoa(i) + "]"
			tell(path+".reply", r.Reply.Text)
			for j, field := range r.HeadersAdd {
				tell(path+".headers_add["+strconv.Itoa(j)+"]", field)
			}
		}
	}
	return out
}
