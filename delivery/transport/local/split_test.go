package local

import (
	"slices"
	"strings"
	"testing"

	"quorumta/mail"
	"quorumta/policy"
)

func TestSplitCommand(t *testing.T) {
	for line, want := range map[string][]string{
		"/bin/vacation":                     {"/bin/vacation"},
		" /bin/vacation  -a \tanna ":        {"/bin/vacation", "-a", "anna"},
		`/bin/x 'a "b" \' "c 'd' \"\\" $e;`: {"/bin/x", `a "b" \`, `c 'd' "\`, "$e;"},
		`/bin/x ""`:                         {"/bin/x", ""},
		"":                                  nil, "vacation": nil, "/bin/x 'a": nil, `/bin/x "a\`: nil,
	} {
		if got, err := splitCommand(line); !slices.Equal(got, want) || (err == nil) != (want != nil) {
			t.Errorf("splitCommand(%s) = %q, %v, want %q", line, got, err, want)
		}
	}
}

func TestAliasSuppliesCommand(t *testing.T) {
	m := pipeMessage("x\r\n")
	o := PipeOptions{Spool: t.TempDir()}
	for line, want := range map[string]string{
		`/bin/sh -c "echo got $1; exit 67" sh 'a b'`: "554 5.1.1 the command exited with status 67 (EX_NOUSER):\ngot a b", "": "451 4.3.5",
	} {
		m.Content = strings.NewReader("x\r\n")
		m.Source = pipeSource{facts: policy.Input{Rcpt: mail.Address{Local: "a", Domain: "b"}, Data: line}}
		if res, err := pipeSend(t, t.Context(), o, m); err != nil || !strings.HasPrefix(res.FinalOf(0).String(), want) {
			t.Errorf("alias %s: Send() = %+v, %v, want %q", line, res, err, want)
		}
	}
}
