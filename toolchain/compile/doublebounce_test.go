package compile

import (
	"testing"

	"quorumta/config"
	"quorumta/delivery/dsn"
	"quorumta/mail"
	"quorumta/queue/state"
)

func TestDoubleBounceIsOmittedOnlyForAnAnnouncedDeadLetter(t *testing.T) {
	for name, change := range map[string]func(*config.File, *state.Message){
		"announced":        func(*config.File, *state.Message) {},
		"default setting":  func(f *config.File, _ *state.Message) { f.DSN.DoubleBounce = "postmaster" },
		"no channel":       func(f *config.File, _ *state.Message) { f.Alerts.Channels = nil },
		"only a pager":     func(f *config.File, _ *state.Message) { f.Alerts.Channels[0].Severity = "critical" },
		"no retention":     func(f *config.File, _ *state.Message) { f.Keep.Undelivered = 0 },
		"client's message": func(_ *config.File, m *state.Message) { m.Accepted.Cause = "" },
	} {
		f := &config.File{Postmaster: config.Address{Local: "ops", Domain: "corp.example"}}
		f.DSN.DoubleBounce = "alert"
		f.Keep.Undelivered = 1
		f.Alerts.Channels = []config.AlertChannel{{Name: "chat"}}
		m := &state.Message{Recipients: make([]state.Recipient, 1)}
		m.Recipients[0].Address = mail.Address{Local: "noreply", Domain: "corp.example"}
		m.Accepted.Cause = "original"
		change(f, m)
		b, err := DSN(f, nil)
		if err != nil {
			t.Fatal(err)
		}
		if to := b.Addressee(dsn.Failure, m, 0, mail.Handling{}); to.IsNull() != (name == "announced") {
			t.Errorf("%s: the double bounce goes to %q", name, to)
		}
	}
}
