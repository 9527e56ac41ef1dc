package delivery

import (
	"testing"

	"quorumta/config"
	"quorumta/config/strict"
)

func TestDefaultsMatchConfiguration(t *testing.T) {
	declared := strict.WithDefaults(config.SMTPTransport{})
	got := Limits{}.withDefaults()
	if got.Messages != declared.Messages {
		t.Errorf("Messages = %v, but the configuration declares %v", got.Messages, declared.Messages)
	}
	if got.Recipients != declared.Recipients {
		t.Errorf("Recipients = %v, but the configuration declares %v", got.Recipients, declared.Recipients)
	}
}
