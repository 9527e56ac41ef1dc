package goroutine

import (
	"bytes"
	"errors"
	"log/slog"
	"strings"
	"testing"
)

func TestReport(t *testing.T) {
	var output bytes.Buffer
	log := slog.New(slog.NewTextHandler(&output, nil))
	work := func(f func()) (err error) {
		defer func() { err = ReportPanic(log, "a test", recover()) }()
		f()
		return nil
	}
	if err := work(func() {}); err != nil || output.Len() > 0 {
		t.Errorf("Report() without a panic = %v with log %s, want nil and no log", err, &output)
	}
	var e *PanicError
	if err := work(func() { panic("bad") }); !errors.As(err, &e) || e.Panic != "bad" {
		t.Errorf("Report() = %v, want an *Error with the panic value", err)
	}
	if s := output.String(); !strings.Contains(s, "a test") || !strings.Contains(s, "TestReport") {
		t.Errorf("the log lacks the operation or the stack:\n%s", s)
	}
}
