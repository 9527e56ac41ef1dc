package smtpclient

import (
	"testing"
	"time"

	"quorumta/config"
	"quorumta/config/strict"
)

func TestDefaultsMatchConfiguration(t *testing.T) {
	declared := strict.WithDefaults(config.SMTPTimeouts{})
	got := Timeouts{}.withDefaults()
	want := Timeouts{
		Greeting: time.Duration(declared.Greeting),
		Hello:    time.Duration(declared.Hello),
		TLS:      time.Duration(declared.TLS),
		Mail:     time.Duration(declared.Mail),
		Rcpt:     time.Duration(declared.Rcpt),
		Data:     time.Duration(declared.Data),
		Block:    time.Duration(declared.Block),
		Dot:      time.Duration(declared.Dot),
		Quit:     got.Quit, // has no key
	}
	if got != want {
		t.Errorf("timeouts = %+v, but the configuration declares %+v", got, want)
	}
}
