package compile

import (
	"quorumta/config"
	"quorumta/config/strict"
	"quorumta/internal/textfile"
	"quorumta/sendapi/keys"
)

// KeyFileWarnings returns warnings about invalid lines in the API key file.
func KeyFileWarnings(f *config.File) []strict.Finding {
	if f.API.Keys == "" {
		return nil
	}
	text, err := textfile.Read(f.API.Keys)
	if err == nil {
		_, err = keys.Parse(text)
	}
	found := strict.FindingsOf(err)
	for i := range found {
		found[i].File = f.API.Keys
	}
	return found
}
