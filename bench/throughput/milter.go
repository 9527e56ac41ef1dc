package throughput

import (
	"bufio"
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"strconv"
)

// The milter receives the whole message, replies only at its end, and adds one header: the minimum for a
// milter that modifies messages. It speaks libmilter protocol version 6.
const (
	milterVersion    = 6
	actionAddHeaders = 1
	// noReplyFlags tell the MTA to expect no reply to headers or to the commands from connect to body.
	noReplyFlags = 1<<7 | 0xff<<12
)

// startMilter starts the milter, which runs until Close.
func (s *CheckedSetup) startMilter() error {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return fmt.Errorf("open the milter's port: %w", err)
	}
	s.closers = append(s.closers, l.Close)
	s.Milter = l.Addr().String()
	go func() {
		for {
			c, err := l.Accept()
			if err != nil {
				return // closed
			}
			go func() {
				defer c.Close()
				_ = serveMilter(c) // the relay logs the failure
			}()
		}
	}()
	return nil
}

// serveMilter handles one milter connection from a relay. It accepts every message and adds a header with the size of
// its body.
func serveMilter(c net.Conn) error {
	r := bufio.NewReaderSize(c, 64<<10)
	bodySize := 0
	for {
		// A packet starts with a 4-byte length, which includes the command byte that follows.
		var head [5]byte
		if _, err := io.ReadFull(r, head[:]); err != nil {
			return err
		}
		dataLength := int(binary.BigEndian.Uint32(head[:])) - 1
		switch head[4] {
		case 'O': // option negotiation
			if err := negotiateMilter(c, r, dataLength); err != nil {
				return err
			}
			continue
		case 'B': // body chunk
			bodySize += dataLength
		case 'E': // end of message: reply with "add header" (h) and "continue" (c)
			field := "h" + milterHeader + "\x00" + strconv.Itoa(bodySize) + "\x00"
			resp := append(binary.BigEndian.AppendUint32(nil, uint32(len(field))), field...)
			if _, err := c.Write(append(resp, 0, 0, 0, 1, 'c')); err != nil {
				return err
			}
			bodySize = 0
		case 'A': // abort
			bodySize = 0
		case 'Q': // quit
			return nil
		}
		if _, err := r.Discard(dataLength); err != nil {
			return err
		}
	}
}

// negotiateMilter reads the MTA's n-byte option offer and replies with the milter's version, actions and protocol
// flags.
func negotiateMilter(c net.Conn, r io.Reader, n int) error {
	offer := make([]byte, n)
	if _, err := io.ReadFull(r, offer); err != nil {
		return err
	}
	// The offer has three 4-byte fields: version, actions and protocol flags.
	if n < 12 || binary.BigEndian.Uint32(offer[8:])&noReplyFlags != noReplyFlags {
		return fmt.Errorf("the relay requires a reply to every milter command")
	}
	// The length, 13, covers the command byte and the same three fields.
	resp := []byte{0, 0, 0, 13, 'O'}
	for _, v := range []uint32{milterVersion, actionAddHeaders, noReplyFlags} {
		resp = binary.BigEndian.AppendUint32(resp, v)
	}
	_, err := c.Write(resp)
	return err
}
