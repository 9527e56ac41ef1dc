package delivery

import (
	"testing"

	"quorumta/config"
	"quorumta/config/strict"
)

func TestDefaultsMatchConfiguration(t *testing.T) {
	declared := strict.WithDefaults(config.SMTPTransport{})
	got := Limits{}.withDefaults()
	if got.MessagesPerConnection != declared.MaxMessages {
		t.Errorf("Messages = %v, but the configuration declares %v", got.MessagesPerConnection, declared.MaxMessages)
	}
	if got.RecipientsPerTransaction != declared.MaxRecipients {
		t.Errorf("Recipients = %v, but the configuration declares %v", got.RecipientsPerTransaction, declared.MaxRecipients)
	}
}
