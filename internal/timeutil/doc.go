// Package timeutil parses durations, and provides aligned tickers and a sleep that a context can cancel.
package timeutil
