package milter

import (
	"bufio"
	"encoding/binary"
	"fmt"
	"io"
	"strings"

	"quorumta/policy/filter"
)

// Commands to a milter (libmilter/mfdef.h, SMFIC).
const (
	cmdAbort        = 'A'
	cmdBody         = 'B'
	cmdConnect      = 'C'
	cmdMacro        = 'D'
	cmdEndOfMessage = 'E'
	cmdHelo         = 'H'
	cmdHeader       = 'L'
	cmdMail         = 'M'
	cmdEndOfHeader  = 'N'
	cmdNegotiate    = 'O'
	cmdQuit         = 'Q'
	cmdRcpt         = 'R'
	cmdData         = 'T'
	cmdUnknown      = 'U'
)

// Responses from a milter (SMFIR).
const (
	respAddRcpt     = '+'
	respAddRcptArgs = '2'
	respDelRcpt     = '-'
	respShutdown    = '4'
	respAccept      = 'a'
	respBody        = 'b'
	respContinue    = 'c'
	respDiscard     = 'd'
	respSender      = 'e'
	respFail        = 'f'
	respAddHeader   = 'h'
	respInsHeader   = 'i'
	respChgHeader   = 'm'
	respProgress    = 'p'
	respQuarantine  = 'q'
	respReject      = 'r'
	respSkip        = 's'
	respTempfail    = 't'
	respReply       = 'y'
)

// Protocol flags (SMFIP). A no flag omits a command, and a quiet flag omits its response.
const (
	noConnect = 1 << iota
	noHelo
	noMail
	noRcpt
	noBody
	noHeaders
	noEndOfHeader
	noReplyHeaders
	noUnknown
	noData
	maySkip
	wantsRejectedRcpt // the milter wants recipients that were rejected elsewhere
	noReplyConnect
	noReplyHelo
	noReplyMail
	noReplyRcpt
	noReplyData
	noReplyUnknown
	noReplyEndOfHeader
	noReplyBody
	leadingSpace // header values include the space after the colon

	// The milter accepts packets of 256 KiB or 1 MiB.
	maxData256K = 1 << 28
	maxData1M   = 1 << 29

	offeredProtocolFlags = 2*leadingSpace - 1 | maxData256K | maxData1M
	// offeredActions includes all actions (SMFIF): modifying the header, body, recipients and sender,
	// quarantining, and choosing macros.
	offeredActions  = 0x1ff
	protocolVersion = 6
)

// maxPacketBytes limits the size of a received packet.
const maxPacketBytes = 1 << 20

// maxDataBytes returns the largest payload for a milter with the given protocol flags. libmilter closes the
// connection on a larger one.
func maxDataBytes(protocolFlags uint32) int {
	switch {
	case protocolFlags&maxData1M != 0:
		return 1<<20 - 1
	case protocolFlags&maxData256K != 0:
		return 1<<18 - 1
	}
	return 1<<16 - 1
}

// wire reads and writes packets: a four-byte length, a command byte and data.
type wire struct {
	*filter.Conn
	in  *bufio.Reader
	out *bufio.Writer
}

// send buffers a command. The next flush reports any error.
func (w *wire) send(command byte, data ...string) {
	n := 1
	for _, d := range data {
		n += len(d)
	}
	_, _ = w.out.Write(append(binary.BigEndian.AppendUint32(nil, uint32(n)), command))
	for _, d := range data {
		_, _ = w.out.WriteString(d)
	}
}

// cString returns s terminated by NUL. Embedded NULs are removed, so that untrusted input cannot become two
// strings.
func cString(s string) string { return strings.ReplaceAll(s, "\x00", "") + "\x00" }

// receive flushes the output and reads the next response. Progress notifications are skipped and restart the
// timeout.
func (w *wire) receive() (response byte, data []byte, err error) {
	if err := w.out.Flush(); err != nil {
		return 0, nil, err
	}
	for response == 0 || response == respProgress {
		var head [5]byte
		if _, err := io.ReadFull(w.in, head[:]); err != nil {
			return 0, nil, explainEOF(err)
		}
		n := binary.BigEndian.Uint32(head[:])
		if n == 0 || n > maxPacketBytes {
			return 0, nil, w.ProtocolError(fmt.Sprintf("invalid packet length %d", n))
		}
		response = head[4]
		data = make([]byte, n-1)
		if _, err := io.ReadFull(w.in, data); err != nil {
			return 0, nil, explainEOF(err)
		}
		if response == respProgress {
			w.ResetTimeout()
		}
	}
	return response, data, nil
}

// explainEOF converts an EOF while a response is expected into a descriptive error.
func explainEOF(err error) error {
	if err == io.EOF || err == io.ErrUnexpectedEOF {
		return fmt.Errorf("the milter closed the connection: %w", io.ErrUnexpectedEOF)
	}
	return err
}

// splitCStrings splits packet data into its NUL-terminated strings.
func splitCStrings(data []byte) []string {
	return strings.Split(strings.TrimSuffix(string(data), "\x00"), "\x00")
}
