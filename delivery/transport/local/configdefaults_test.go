package local

import (
	"slices"
	"testing"
	"time"

	"quorumta/config/strict"
	"quorumta/config/value"
)

func TestDefaultsMatchConfiguration(t *testing.T) {
	declared := strict.WithDefaults(value.Pipe{})
	got := NewPipe(PipeOptions{}).o
	if got.Timeout != time.Duration(declared.Timeout) {
		t.Errorf("Timeout = %v, but the configuration declares %v", got.Timeout, time.Duration(declared.Timeout))
	}
	if got.MaxOutputBytes != int(declared.MaxOutput) {
		t.Errorf("Output = %v, but the configuration declares %v", got.MaxOutputBytes, int(declared.MaxOutput))
	}
	if !slices.Equal(got.TemporaryStatuses, declared.TemporaryExitCodes) {
		t.Errorf("Temporary = %v, but the configuration declares %v", got.TemporaryStatuses, declared.TemporaryExitCodes)
	}
	if got.MaxProcesses != declared.MaxProcesses {
		t.Errorf("Processes = %v, but the configuration declares %v", got.MaxProcesses, declared.MaxProcesses)
	}
}
