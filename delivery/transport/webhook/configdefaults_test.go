package webhook

import (
	"testing"
	"time"

	"quorumta/config/strict"
	"quorumta/config/value"
)

func TestDefaultsMatchConfiguration(t *testing.T) {
	declared := strict.WithDefaults(value.HTTP{})
	got := New(Options{}).o
	if got.Timeout != time.Duration(declared.Timeout) {
		t.Errorf("Timeout = %v, but the configuration declares %v", got.Timeout, time.Duration(declared.Timeout))
	}
}
