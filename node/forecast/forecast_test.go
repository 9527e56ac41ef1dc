package forecast

import (
	"context"
	"errors"
	"io"
	"testing"
)

func waits(ctx context.Context) error {
	<-ctx.Done()
	return ctx.Err()
}

func TestAStepThatFailsEndsTheOthers(t *testing.T) {
	if err := runConcurrently(t.Context(), waits, func(context.Context) error { return io.ErrUnexpectedEOF }); !errors.Is(err, io.ErrUnexpectedEOF) {
		t.Errorf("it ends with %v", err)
	}
}

// The server of the request catches the panic; in a goroutine of the forecast it would end the node.
func TestAPanicComesToTheCaller(t *testing.T) {
	defer func() {
		if recover() == nil {
			t.Error("no panic has come")
		}
	}()
	_ = runConcurrently(t.Context(), waits, func(context.Context) error { panic("as told") })
}
