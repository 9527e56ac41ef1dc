package egress

// Conversion configures the handling of messages with 8-bit content or overlong lines.
type Conversion struct {
	EightBit  EightBitPolicy
	LongLines LongLinesPolicy
}

// EightBitPolicy is the policy for sending 8-bit content to a server without 8BITMIME (RFC 6152, section 3).
type EightBitPolicy string

// The EightBit policies. The default, "", is EightBitConvert.
const (
	// EightBitConvert converts the message to 7-bit, and fails it if that is impossible, as for signed parts.
	EightBitConvert EightBitPolicy = "convert"
	// EightBitTry converts the message if possible, and otherwise sends it unchanged.
	EightBitTry EightBitPolicy = "try"
	// EightBitLeave sends the message unchanged.
	EightBitLeave EightBitPolicy = "leave"
	// EightBitRefuse fails the message.
	EightBitRefuse EightBitPolicy = "refuse"
)

// LongLinesPolicy is the policy for lines longer than 998 octets (RFC 5321, section 4.5.3.1.6).
type LongLinesPolicy string

// The LongLinesPolicy policies. The default, "", is LinesRepair for unsigned mail from trusted clients, and otherwise
// LinesLeave.
const (
	LinesLeave  LongLinesPolicy = "leave"
	LinesRepair LongLinesPolicy = "repair"
	LinesRefuse LongLinesPolicy = "refuse"
)

// Conversion returns the conversion settings, or the defaults if cfg is nil.
func (cfg *Config) Conversion() Conversion {
	if cfg == nil {
		return Conversion{}
	}
	return cfg.Convert
}
