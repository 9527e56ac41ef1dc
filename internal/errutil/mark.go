package errutil

import "fmt"

// Mark returns an error that has the text of err, and in which errors.Is and errors.As find both err and mark, in
// that order. Neither may be nil.
func Mark(err, mark error) error {
	return fmt.Errorf("%w%.0w", err, mark) // a precision of zero omits the text
}
