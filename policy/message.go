package policy

import (
	"time"

	"cel.dev/cel-go/cel"
	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/common/types/ref"
	"cel.dev/cel-go/common/types/traits"
	"cel.dev/cel-go/interpreter"

	"quorumta/mail"
)

// MessageInput holds the variables of expressions that select queued messages: sender (also sender.local and
// sender.domain), recipients and domains (of the recipients still queued), size, age, state, tries and
// subject.
type MessageInput struct {
	Sender mail.Address
	// Recipients lists the recipients that are still queued.
	Recipients []mail.Address
	// AllRecipients and AllDomains, unless they are 0, are what size() returns for the two lists. They are set if
	// Recipients has only some of the queued recipients.
	AllRecipients, AllDomains int
	// Size is the content size in bytes.
	Size int64
	// Age is the time since acceptance, as in age > duration("4h").
	Age time.Duration
	// State is "due", "deferred", "held" or "in_flight".
	State string
	// Attempts is the highest number of attempts among the queued recipients.
	Attempts uint32
	Subject  string
}

// MessageCondition is a compiled expression over MessageInput, safe for
// concurrent use.
type MessageCondition struct{ condition *Condition }

// MessageCondition compiles an expression that selects messages. The empty expression selects all. Errors are
// as for Condition.
func (e *Env) MessageCondition(expr string) (*MessageCondition, error) {
	c, err := e.messages.compileCondition(expr, nil)
	if err != nil {
		return nil, err
	}
	return &MessageCondition{c}, nil
}

// Eval evaluates the condition. Callers must never treat an error as false.
func (c *MessageCondition) Eval(f *MessageInput) (bool, error) {
	return c.condition.eval((*messageActivation)(f))
}

// messageVariables lists the variables that messageActivation resolves.
var messageVariables = []variable{
	{"sender", cel.StringType},
	{"sender.local", cel.StringType},
	{"sender.domain", cel.StringType},
	{"sender.address", cel.StringType},
	{"recipients", cel.ListType(cel.StringType)},
	{"domains", cel.ListType(cel.StringType)},
	{"size", cel.IntType},
	{"age", cel.DurationType},
	{"state", cel.StringType},
	{"tries", cel.IntType},
	{"subject", cel.StringType},
}

type messageActivation MessageInput

// ResolveName implements interpreter.Activation.
func (f *messageActivation) ResolveName(name string) (any, bool) {
	switch name {
	case "sender", "sender.local", "sender.domain", "sender.address":
		return addressPart(f.Sender, name), true
	case "recipients":
		return f.distinctList(f.AllRecipients, mail.Address.String), true
	case "domains":
		return f.distinctList(f.AllDomains, func(a mail.Address) string { return a.Domain }), true
	case "size":
		return types.Int(f.Size), true
	case "age":
		return types.Duration{Duration: f.Age}, true
	case "state":
		return types.String(f.State), true
	case "tries":
		return types.Int(f.Attempts), true
	case "subject":
		return types.String(f.Subject), true
	}
	return nil, false
}

// Parent implements interpreter.Activation.
func (f *messageActivation) Parent() interpreter.Activation { return nil }

// distinctList applies text to each recipient and returns the distinct results as a CEL list. Unless size
// is 0, the list reports that size.
func (f *messageActivation) distinctList(size int, text func(mail.Address) string) any {
	seen := make(map[string]bool, len(f.Recipients))
	var out []string
	for _, a := range f.Recipients {
		if s := text(a); !seen[s] {
			seen[s] = true
			out = append(out, s)
		}
	}
	list := types.NewStringList(types.DefaultTypeAdapter, out)
	if size == 0 {
		return list
	}
	return partialList{list, size}
}

// partialList holds some elements of a list, and has the size of the whole list.
type partialList struct {
	traits.Lister
	size int
}

// Size implements traits.Sizer.
func (l partialList) Size() ref.Val { return types.Int(l.size) }

// Fold implements traits.Foldable, so that a macro visits only the elements that are present.
func (l partialList) Fold(f traits.Folder) { types.ToFoldableList(l.Lister).Fold(f) }
