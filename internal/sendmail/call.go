package sendmail

import (
	"strings"
)

// Mode is what a call wants.
type Mode int

// The modes of a call.
const (
	Deliver Mode = iota
	Talk         // SMTP on standard input and output
	Verify       // say whether the addresses are taken
	List         // the queue
	Flush        // try what waits
	Aliases      // make their database, which there is none of
	Version      // say which program this is
	Ignore       // as Exim's -N: deliver nothing
	Operate      // Exim's -M: do something to messages of the queue
)

// Call is a command line.
type Call struct {
	Mode Mode
	// Detail is what follows the letter of List, Flush and Operate: "c" of -bpc, "Rexample.com"
	// of -qRexample.com, "rm" of -Mrm.
	Detail string
	// Arguments are recipients, as they are written.
	Arguments []string
	// InHeader: the recipients stand in the header.
	InHeader bool
	// Dots: a line with a dot alone is text, and does not end the message.
	Dots bool
	// Sender is given by -f; nil: who calls is it. Name is for people.
	Sender *string
	Name   string
	// Queued: the message waits in the queue for a while (-odq).
	Queued bool
	// Notify, Return and EnvelopeID are as submit.Message has them.
	Notify, Return, EnvelopeID string
	Verbose                    bool

	exim, uucp bool
}

// Exim reports whether the program was called as exim, and is to print what that does.
func (c *Call) Exim() bool { return c.exim }

// Parse reads a command line by the name of the program.
func Parse(name string, args []string) (*Call, error) {
	c := &Call{}
	switch name {
	case "mailq":
		c.Mode = List
	case "newaliases":
		return &Call{Mode: Aliases}, nil
	case "runq":
		c.Mode = Flush
	case "rmail":
		c.Dots, c.uucp = true, true
	case "exim", "exim4":
		c.exim = true
	}
	for len(args) > 0 && len(args[0]) > 1 && args[0][0] == '-' {
		word := args[0]
		if args = args[1:]; word == "--" {
			break
		}
		var err error
		if args, err = c.word(word[1:], args); err != nil {
			return nil, err
		}
	}
	c.Arguments = args
	return c, nil
}

// How options take their values: in the same word or the next one, in the same word alone, or
// not at all.
const (
	valued   = "ABbCDeFfhLMNOoprRVX"
	attached = "dq"
	alone    = "cEGIiJmnsTtUvx"
)

// word reads the options that stand in one word, and returns the arguments that are left.
func (c *Call) word(word string, args []string) ([]string, error) {
	for word != "" {
		option := word[0]
		word = word[1:]
		switch {
		case c.exim && option == 'N':
			c.Mode = Ignore
		case c.exim && (option == 'R' || option == 'S'):
			c.Mode, c.Detail = Flush, string(option)+word
			return args, nil
		case c.exim && option == 'M':
			c.Mode, c.Detail = Operate, word
			return args, nil
		case c.exim && option == 'E': // the id of a message may follow
			return args, nil
		case strings.IndexByte(alone, option) >= 0:
			c.flag(option)
		case strings.IndexByte(attached, option) >= 0:
			if option == 'q' && c.Mode == Deliver {
				c.Mode, c.Detail = Flush, word
			}
			return args, nil
		case strings.IndexByte(valued, option) < 0:
			return nil, Fail(Usage, "unknown option -%c", option)
		case word != "":
			return c.after(option, word, args)
		case len(args) == 0:
			return nil, Fail(Usage, "option -%c requires a value", option)
		default:
			return args[1:], c.value(option, args[0])
		}
	}
	return args, nil
}

func (c *Call) flag(option byte) {
	switch option {
	case 'i':
		c.Dots = true
	case 'I':
		c.Mode = Aliases
	case 't':
		c.InHeader = true
	case 'v':
		c.Verbose = true
	}
}

// withNext are values of Exim's -o that have one of their own in the next word. That of -oB is a
// number, and may be missing.
var withNext = map[string]bool{"A": true, "r": true, "s": true, "Ma": true, "Mai": true, "Mas": true, "Mi": true, "Mm": true, "Mr": true, "Ms": true, "Mt": true, "P": true, "X": true}

// after takes a value that stands in the option's word.
func (c *Call) after(option byte, value string, args []string) ([]string, error) {
	if c.exim && option == 'o' && len(args) > 0 && (withNext[value] || value == "B" && args[0] != "" && strings.Trim(args[0], "0123456789") == "") {
		args = args[1:]
	}
	return args, c.value(option, value)
}

// value takes what an option says. Files of configuration and logs, which -C, -X and -O name,
// are not opened: web applications hand on what strangers wrote.
func (c *Call) value(option byte, value string) error {
	switch option {
	case 'b':
		return c.mode(value)
	case 'F':
		c.Name = strings.Trim(value, `"`)
	case 'f', 'r':
		c.Sender = &value
	case 'o':
		if on, is := strings.CutPrefix(value, "i"); is { // -oi, -oitrue, -oiFalse
			c.Dots = on == "" || !strings.ContainsAny(on[:1], "FfNn0")
		}
		if strings.HasPrefix(value, "d") {
			c.Queued = value == "dq"
		}
	case 'O':
		name, on, _ := strings.Cut(value, "=")
		if strings.EqualFold(name, "IgnoreDots") {
			c.Dots = on == "" || strings.ContainsAny(on[:1], "TtYy1")
		}
	case 'N':
		return c.notify(value)
	case 'R':
		switch c.Return = strings.ToUpper(value); c.Return {
		case "FULL", "HDRS":
		default:
			return Fail(Usage, "invalid -R value %q: use full or hdrs", value)
		}
	case 'V':
		c.EnvelopeID = value
	}
	return nil
}

func (c *Call) notify(value string) error {
	c.Notify = strings.ToUpper(strings.ReplaceAll(value, " ", ""))
	for word := range strings.SplitSeq(c.Notify, ",") {
		switch word {
		case "SUCCESS", "FAILURE", "DELAY":
		case "NEVER":
			if c.Notify == word {
				continue
			}
			fallthrough
		default:
			return Fail(Usage, "invalid -N value %q: use never, or a list of success, failure and delay", value)
		}
	}
	return nil
}

// mode takes the value of -b.
func (c *Call) mode(value string) error {
	switch {
	case value == "m" || value == "a" || value == "nq" && c.exim:
		c.Mode = Deliver
	case value == "s":
		c.Mode = Talk
	case value == "i":
		c.Mode = Aliases
	case value == "v", value == "vs", value == "t" && c.exim:
		c.Mode = Verify
	case value == "V":
		c.Mode = Version
	case strings.HasPrefix(value, "p"):
		c.Mode, c.Detail = List, value[1:]
	case value == "P":
		c.Mode, c.Detail = List, "c"
	case value == "d" || value == "D":
		return Fail(Usage, "-b%s is not supported: start the node with \"quorumta serve\" or \"systemctl start quorumta\"", value)
	default:
		return Fail(Usage, "unknown option -b%s", value)
	}
	return nil
}
