package rpc

import (
	"context"
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

// checkEcho sends value to a handler that returns it, and checks the bytes in both directions.
func checkEcho[T ~[]byte](t *testing.T, value T, wire string) {
	t.Helper()
	method := Method[T, T]("echo")
	handlers := Handlers{}
	method.Handle(handlers, func(ctx context.Context, request T) (T, error) {
		if Caller(ctx) != "n1" {
			t.Errorf("Caller() = %q, want n1", Caller(ctx))
		}
		return request, nil
	})
	send := func(ctx context.Context, _, name string, request []byte) ([]byte, error) {
		response, err := handlers[name](ctx, "n1", request)
		if string(request) != wire || string(response) != wire {
			t.Errorf("sent %q and received %q, want %q", request, response, wire)
		}
		return response, err
	}
	if got, err := method.Call(t.Context(), send, "n2", value); err != nil || !slices.Equal(got, value) {
		t.Errorf("Call() = %q, %v, want %q", got, err, value)
	}
}

func TestOnlyRawBypassesJSON(t *testing.T) {
	checkEcho(t, []byte("abc"), `"YWJj"`)
	checkEcho(t, Raw(nil), "")
	checkEcho(t, Raw(gzipMagic+"content"), gzipMagic+"content")
}

func TestCallAllReportsEachNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		send := func(ctx context.Context, node, _ string, request []byte) ([]byte, error) {
			switch node {
			case "hung":
				<-ctx.Done()
			case "old":
				return nil, ErrNoMethod
			case "garbled":
				return []byte("{"), nil
			}
			return request, ctx.Err()
		}
		results := Method[int, int]("echo").CallAll(t.Context(), send, []string{"hung", "old", "garbled", "healthy"}, time.Second, 7)
		if !errors.Is(results[0].Err, context.DeadlineExceeded) || !errors.Is(results[1].Err, ErrNoMethod) || results[2].Err == nil {
			t.Errorf("CallAll() = %v", results)
		}
		if got := Responses(results); len(got) != 1 || got["healthy"] != 7 {
			t.Errorf("Responses() = %v, want only that of the healthy node", got)
		}
	})
}
