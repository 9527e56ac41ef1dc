package egress

// Convert configures the handling of messages with 8-bit content or overlong lines.
type Convert struct {
	EightBit  EightBit
	LongLines Lines
}

// EightBit is the policy for sending 8-bit content to a server without 8BITMIME (RFC 6152, section 3).
type EightBit string

// The EightBit policies. The default, "", is EightBitConvert.
const (
	// EightBitConvert converts the message to 7-bit, and fails it if that is impossible, as for signed parts.
	EightBitConvert EightBit = "convert"
	// EightBitTry converts the message if possible, and otherwise sends it unchanged.
	EightBitTry EightBit = "try"
	// EightBitLeave sends the message unchanged.
	EightBitLeave EightBit = "leave"
	// EightBitRefuse fails the message.
	EightBitRefuse EightBit = "refuse"
)

// Lines is the policy for lines longer than 998 octets (RFC 5321, section 4.5.3.1.6).
type Lines string

// The Lines policies. The default, "", is LinesRepair for unsigned mail from trusted clients, and otherwise
// LinesLeave.
const (
	LinesLeave  Lines = "leave"
	LinesRepair Lines = "repair"
	LinesRefuse Lines = "refuse"
)

// Conversion returns the conversion settings, or the defaults if cfg is nil.
func (cfg *Config) Conversion() Convert {
	if cfg == nil {
		return Convert{}
	}
	return cfg.Convert
}
