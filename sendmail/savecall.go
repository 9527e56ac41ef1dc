//go:build cgo

package sendmail

import "C" // links savecall.c, whose constructor runs before the Go runtime
