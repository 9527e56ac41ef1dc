package cli

import (
	"fmt"
	"strings"

	"quorumta/mail"
)

// PrintSelection prints on standard error how a bulk command has read its selection: the kind of items, in the plural,
// and the filters that they must all match.
func PrintSelection(s Streams, items string, filters []string) {
	if len(filters) == 0 {
		fmt.Fprintln(s.Err, "selecting all", items)
		return
	}
	fmt.Fprintf(s.Err, "selecting %s: %s\n", items, mail.Printable(strings.Join(filters, ", and ")))
}
