package event

// Digest is the hash of a message's content.
type Digest struct {
	Sum       [32]byte `json:"Sum"`
	Algorithm Hash     `json:"By"`
}

// Hash identifies the hash function of a digest.
type Hash uint8

// The numbers are part of the format. BLAKE3 takes a third of the time of SHA-256 on CPUs with wide vector
// instructions.
const (
	SHA256 Hash = 0
	BLAKE3 Hash = 1 // format version 6
)
