package snapshot

import "io"

// StreamableView is a snapshot of a state that can write itself as a stream.
type StreamableView interface {
	// WriteTo writes the whole stream.
	WriteTo(w io.Writer) (int64, error)
	// Close releases the view. It is called after WriteTo.
	Close()
}

// liveReader pipes a view's stream to a reader.
type liveReader struct {
	*io.PipeReader
	done chan struct{}
}

// NewLiveReader returns a reader of the view's stream, which is generated as it is read. Closing the reader closes the
// view.
func NewLiveReader(view StreamableView) io.ReadCloser {
	r, w := io.Pipe()
	l := &liveReader{PipeReader: r, done: make(chan struct{})}
	go func() {
		defer close(l.done)
		defer view.Close()
		_, err := view.WriteTo(w)
		w.CloseWithError(err)
	}()
	return l
}

// Close stops the writer and waits until the view is closed.
func (l *liveReader) Close() error {
	err := l.PipeReader.Close()
	<-l.done
	return err
}
