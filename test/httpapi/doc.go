// Package httpapi tests the HTTP API for applications against the real binary.
package httpapi
