package inject

import (
	"encoding/binary"
	"errors"
	"fmt"

	"golang.org/x/sys/unix"
)

// Constants from linux/netfilter/nfnetlink_queue.h: NFNL_SUBSYS_QUEUE, NFQNL_MSG_*, NFQA_* and NF_*.
const (
	subsystem = 3 << 8

	msgPacket  = subsystem
	msgVerdict = subsystem | 1
	msgConfig  = subsystem | 2

	configCommand = 1 // u8 command, u8, be16 protocol family
	configParams  = 2 // be32 bytes to copy, u8 what to copy
	configLength  = 3 // be32 packets
	configMask    = 4 // be32 which flags are set
	configFlags   = 5 // be32 flags

	attrPacket  = 1  // be32 id, be16 protocol, u8 hook
	attrVerdict = 2  // be32 verdict, be32 id
	attrPayload = 10 // the packet's beginning

	commandBind = 1
	copyPacket  = 2
	copiedBytes = 4 // bytes: an IPv4 packet's length is in the last two

	flagGSO = 1 << 2 // NFQA_CFG_F_GSO

	verdictDrop, verdictAccept = 0, 1
)

// queueLength is the number of packets that may wait in the kernel.
const queueLength = 65536

// headerSize covers the netlink (16 bytes) and nfnetlink (4 bytes) headers.
const headerSize = 20

// nfQueue is a netfilter queue in the namespace where it was opened. It is not safe for concurrent use.
type nfQueue struct {
	fd     int
	number uint16
}

// openQueue binds a queue. If gso is true, GSO packets of up to 64 KB are queued unsegmented. Otherwise
// packets have their size on the wire.
func openQueue(number uint16, gso bool) (*nfQueue, error) {
	fd, err := unix.Socket(unix.AF_NETLINK, unix.SOCK_RAW|unix.SOCK_CLOEXEC, unix.NETLINK_NETFILTER)
	if err != nil {
		return nil, fmt.Errorf("netlink socket: %w", err)
	}
	q := &nfQueue{fd: fd, number: number}
	length := binary.BigEndian.AppendUint32(nil, queueLength)
	err = errors.Join(
		unix.Bind(fd, &unix.SockaddrNetlink{Family: unix.AF_NETLINK}),
		unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_RCVBUFFORCE, 8<<20),
		q.configure(netlinkAttribute{configCommand, []byte{commandBind, 0, 0, 0}}),
		q.configure(netlinkAttribute{configParams, []byte{0, 0, 0, copiedBytes, copyPacket}}),
		q.configure(netlinkAttribute{configLength, length}),
	)
	if err == nil && gso {
		err = q.configure(netlinkAttribute{configMask, []byte{0, 0, 0, flagGSO}}, netlinkAttribute{configFlags, []byte{0, 0, 0, flagGSO}})
	}
	if err != nil {
		q.close()
		return nil, err
	}
	return q, nil
}

func (q *nfQueue) close() { _ = unix.Close(q.fd) }

// netlinkAttribute is a netlink attribute.
type netlinkAttribute struct {
	kind  uint16
	value []byte
}

// configure sends a setting and waits for the kernel's acknowledgment.
func (q *nfQueue) configure(setting ...netlinkAttribute) error {
	if err := q.send(msgConfig, unix.NLM_F_ACK, setting...); err != nil {
		return err
	}
	b := make([]byte, 4096)
	n, _, err := unix.Recvfrom(q.fd, b, 0)
	if err != nil {
		return fmt.Errorf("read the reply to an NFQUEUE setting: %w", err)
	}
	// The acknowledgment is an NLMSG_ERROR message: a 16-byte header with the type at offset 4, then 0 or a negative errno.
	if n < 20 || binary.NativeEndian.Uint16(b[4:]) != unix.NLMSG_ERROR {
		return errors.New("cannot parse the reply to an NFQUEUE setting")
	}
	if code := int32(binary.NativeEndian.Uint32(b[16:])); code != 0 {
		return fmt.Errorf("the kernel rejected an NFQUEUE setting: %w", unix.Errno(-code))
	}
	return nil
}

// send sends a netlink message. Netlink fields use host byte order, and netfilter fields network byte order.
func (q *nfQueue) send(kind, flags uint16, attributes ...netlinkAttribute) error {
	b := make([]byte, 4, 64) // the length is filled in last
	b = binary.NativeEndian.AppendUint16(b, kind)
	b = binary.NativeEndian.AppendUint16(b, unix.NLM_F_REQUEST|flags)
	b = append(b, 0, 0, 0, 0, 0, 0, 0, 0) // sequence, port
	b = append(b, unix.AF_UNSPEC, 0)      // version 0
	b = binary.BigEndian.AppendUint16(b, q.number)
	for _, a := range attributes {
		b = binary.NativeEndian.AppendUint16(b, uint16(4+len(a.value)))
		b = binary.NativeEndian.AppendUint16(b, a.kind)
		b = append(b, a.value...)
		b = append(b, make([]byte, -len(a.value)&3)...)
	}
	binary.NativeEndian.PutUint32(b, uint32(len(b)))
	return unix.Sendto(q.fd, b, 0, &unix.SockaddrNetlink{Family: unix.AF_NETLINK})
}

// readPackets calls onPacket with the ID and length of each pending packet, without blocking.
func (q *nfQueue) readPackets(onPacket func(id uint32, size int)) {
	b := make([]byte, 4096)
	for {
		n, _, err := unix.Recvfrom(q.fd, b, unix.MSG_DONTWAIT)
		if err != nil {
			return // no more packets, or the socket buffer overflowed
		}
		for m := b[:n]; len(m) >= headerSize; {
			// A netlink message starts with its length (4 bytes) and type (2 bytes), and is padded to a multiple of 4.
			length := int(binary.NativeEndian.Uint32(m))
			if length < headerSize || length > len(m) {
				break
			}
			if binary.NativeEndian.Uint16(m[4:]) == msgPacket {
				if id, size, ok := parsePacket(m[headerSize:length]); ok {
					onPacket(id, size)
				}
			}
			m = m[min((length+3)&^3, len(m)):]
		}
	}
}

// parsePacket extracts a packet's ID and length from its attributes. Each netlink attribute has a length (2 bytes), a
// type (2 bytes, of which the top two bits are flags) and a value, padded to a multiple of 4 bytes.
func parsePacket(b []byte) (id uint32, size int, ok bool) {
	for len(b) >= 4 {
		length := int(binary.NativeEndian.Uint16(b))
		if length < 4 || length > len(b) {
			break
		}
		switch kind := binary.NativeEndian.Uint16(b[2:]) & 0x3fff; {
		case kind == attrPacket && length >= 8:
			id = binary.BigEndian.Uint32(b[4:])
			ok = true
		case kind == attrPayload && length >= 8:
			// The total length is at offset 2 of the IPv4 header.
			size = int(binary.BigEndian.Uint16(b[6:]))
		}
		b = b[min((length+3)&^3, len(b)):]
	}
	return id, size, ok
}

// verdict accepts or drops a packet. If the verdict cannot be sent, the packet is simply lost.
func (q *nfQueue) verdict(id uint32, accept bool) {
	v := uint32(verdictDrop)
	if accept {
		v = verdictAccept
	}
	value := binary.BigEndian.AppendUint32(nil, v)
	_ = q.send(msgVerdict, 0, netlinkAttribute{attrVerdict, binary.BigEndian.AppendUint32(value, id)})
}
