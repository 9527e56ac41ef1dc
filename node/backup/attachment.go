package backup

import (
	"io"

	"quorumta/cluster/store/backup"
)

// settingsAttachment is an attachment that starts with a node's settings. files may be nil.
type settingsAttachment struct {
	settings []byte
	files    backup.Source
}

// Size implements backup.Source.
func (a settingsAttachment) Size() (size int64, err error) {
	if a.files != nil {
		size, err = a.files.Size()
	}
	return size + int64(len(a.settings)), err
}

// WriteTo implements backup.Source.
func (a settingsAttachment) WriteTo(w io.Writer) (int64, error) {
	n, err := w.Write(a.settings)
	if err != nil || a.files == nil {
		return int64(n), err
	}
	filesBytes, err := a.files.WriteTo(w)
	return int64(n) + filesBytes, err
}
