package milter

import (
	"bufio"
	"encoding/binary"
	"fmt"
	"io"
	"strings"

	"quorumta/internal/policy/filter"
)

// The commands that a milter gets (libmilter/mfdef.h, SMFIC).
const (
	cmdAbort   = 'A'
	cmdBody    = 'B'
	cmdConnect = 'C'
	cmdMacro   = 'D'
	cmdEnd     = 'E'
	cmdHelo    = 'H'
	cmdHeader  = 'L'
	cmdMail    = 'M'
	cmdHeadEnd = 'N'
	cmdOffer   = 'O'
	cmdQuit    = 'Q'
	cmdRcpt    = 'R'
	cmdData    = 'T'
	cmdUnknown = 'U'
)

// The answers that a milter gives (SMFIR).
const (
	sayAddRcpt     = '+'
	sayAddRcptArgs = '2'
	sayDelRcpt     = '-'
	sayShutdown    = '4'
	sayAccept      = 'a'
	sayBody        = 'b'
	sayContinue    = 'c'
	sayDiscard     = 'd'
	saySender      = 'e'
	sayFail        = 'f'
	sayAddHeader   = 'h'
	sayInsHeader   = 'i'
	sayChgHeader   = 'm'
	sayProgress    = 'p'
	sayQuarantine  = 'q'
	sayReject      = 'r'
	saySkip        = 's'
	sayTempfail    = 't'
	sayReply       = 'y'
)

// What a milter can do without (SMFIP): the lower ones are commands, the others answers.
const (
	noConnect = 1 << iota
	noHelo
	noMail
	noRcpt
	noBody
	noHeaders
	noHeadEnd
	quietHeaders
	noUnknown
	noData
	maySkip
	refusedRcpt // it wants to know of recipients whom others refuse
	quietConnect
	quietHelo
	quietMail
	quietRcpt
	quietData
	quietUnknown
	quietHeadEnd
	quietBody
	leadingBlank // values of fields have the blank behind the colon

	// It takes packets of 256 KiB and of 1 MiB.
	takes256K = 1 << 28
	takes1M   = 1 << 29

	offeredSteps = 2*leadingBlank - 1 | takes256K | takes1M
	// offeredActions are all that there are (SMFIF): changes of header, body, recipients and
	// sender, quarantine, and a choice of macros.
	offeredActions = 0x1ff
	version        = 6
)

// mostPacket is the largest packet that is read, in octets.
const mostPacket = 1 << 20

// mostData is how much data a packet may have for a milter that has agreed on these steps:
// libmilter ends the connection where it gets more.
func mostData(steps uint32) int {
	switch {
	case steps&takes1M != 0:
		return 1<<20 - 1
	case steps&takes256K != 0:
		return 1<<18 - 1
	}
	return 1<<16 - 1
}

// wire writes and reads packets: the length in four octets, the command, and data.
type wire struct {
	*filter.Conn
	in  *bufio.Reader
	out *bufio.Writer
}

// send writes a command. Errors are those of the next flush.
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

// text is a string as a packet has it. One that strangers have said never becomes two.
func text(s string) string { return strings.ReplaceAll(s, "\x00", "") + "\x00" }

// receive reads the next answer. That the milter is still busy is none, and gives it more
// time.
func (w *wire) receive() (answer byte, data []byte, err error) {
	if err := w.out.Flush(); err != nil {
		return 0, nil, err
	}
	for answer == 0 || answer == sayProgress {
		var head [5]byte
		if _, err := io.ReadFull(w.in, head[:]); err != nil {
			return 0, nil, cutOff(err)
		}
		n := binary.BigEndian.Uint32(head[:])
		if n == 0 || n > mostPacket {
			return 0, nil, w.Nonsense(fmt.Sprintf("invalid packet length %d", n))
		}
		answer, data = head[4], make([]byte, n-1)
		if _, err := io.ReadFull(w.in, data); err != nil {
			return 0, nil, cutOff(err)
		}
		if answer == sayProgress {
			w.Busy()
		}
	}
	return answer, data, nil
}

// cutOff is what the end of a connection means while an answer is missing.
func cutOff(err error) error {
	if err == io.EOF || err == io.ErrUnexpectedEOF {
		return fmt.Errorf("the milter closed the connection: %w", io.ErrUnexpectedEOF)
	}
	return err
}

// texts are the strings of a packet.
func texts(data []byte) []string {
	return strings.Split(strings.TrimSuffix(string(data), "\x00"), "\x00")
}
