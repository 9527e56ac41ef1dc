package site

import (
	"testing"
	"time"

	"quorumta/internal/config/egress"
	"quorumta/internal/config/strict"
)

func TestDefaultsMatchConfiguration(t *testing.T) {
	declared := strict.WithDefaults(egress.Timeouts{})
	got := Options{}.withDefaults()
	if got.ConnectTimeout != time.Duration(declared.Connect) {
		t.Errorf("ConnectTimeout = %v, but the configuration declares %v", got.ConnectTimeout, time.Duration(declared.Connect))
	}
}
