package site

import (
	"testing"
	"time"

	"quorumta/config"
	"quorumta/config/strict"
)

func TestDefaultsMatchConfiguration(t *testing.T) {
	declared := strict.WithDefaults(config.SMTPTimeouts{})
	got := Options{}.withDefaults()
	if got.ConnectTimeout != time.Duration(declared.Connect) {
		t.Errorf("ConnectTimeout = %v, but the configuration declares %v", got.ConnectTimeout, time.Duration(declared.Connect))
	}
}
