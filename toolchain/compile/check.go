package compile

import (
	"errors"
	"log/slog"

	"quorumta/config"
	"quorumta/config/strict"
)

// Check validates the parts of f that only their components can parse: retry rules, DSN templates, transports
// and filters. Configuration errors are strict.ConfigErrors.
func Check(f *config.File) error {
	var configErrs strict.ConfigErrors
	_, retryErr := Retry(f)
	_, dsnErr := DSN(f, slog.Default())
	_, transportErr := Transports(f)
	_, filterErr := Filters(f, slog.Default())
	for _, err := range []error{retryErr, dsnErr, transportErr, filterErr, CheckFIPS(f)} {
		var errs strict.ConfigErrors
		if err != nil && !errors.As(err, &errs) {
			return err
		}
		configErrs = append(configErrs, errs...)
	}
	if len(configErrs) > 0 {
		return configErrs
	}
	return nil
}
