package node

import (
	"context"
	"log/slog"
	"sync"

	"quorumta/config"
	"quorumta/mail"
	"quorumta/queue/state"
	"quorumta/telemetry"
	"quorumta/telemetry/logsink"
	"quorumta/telemetry/maillog"
)

// logOptions configures openLog. All fields are required.
type logOptions struct {
	File    *config.File
	Version string
	Level   slog.Leveler
	// History returns a message's history. It is not called before the queue has reported an event.
	History func(mail.MessageID) []state.Record
}

// nodeLog holds a node's log output and telemetry.
type nodeLog struct {
	Telemetry *telemetry.Telemetry

	sink logsink.Sink // nil means standard error
	// mailLog writes the log in Exim or Postfix format. It is nil for the native formats.
	mailLog *maillog.Log
}

// openLog opens the log output and starts telemetry.
func openLog(ctx context.Context, o logOptions) (*nodeLog, error) {
	l := &nodeLog{}
	f := o.File
	t := telemetry.Options{
		Service: "quorumta", Version: o.Version, Node: f.Node,
		LogFormat: f.Log.Format, LogLevel: o.Level, LogPriorityPrefix: logsink.NeedsPriority(f.Log.To),
	}
	if f.Log.Format == maillog.Exim || f.Log.Format == maillog.Postfix {
		l.mailLog = maillog.New(maillog.Options{
			Format: f.Log.Format, Host: f.Hostname, OmitPrefix: t.LogPriorityPrefix, Level: o.Level, History: o.History,
			OnDropped: func(events int64) { l.Telemetry.CountLostLines(events) },
		})
		t.LogHandler = func(emit func(slog.Level, []byte), o *slog.HandlerOptions) slog.Handler {
			return l.mailLog.Handler(emit, o)
		}
	}
	var err error
	l.sink, err = logsink.Open(f.Log.To, logsink.Options{Host: f.Hostname, Tagged: l.mailLog != nil})
	if err != nil {
		return nil, err
	}
	if l.sink != nil {
		t.LogTo = l.sink
	}
	l.Telemetry, err = telemetry.Start(ctx, t)
	return l, err
}

// Recorder returns the function that logs mail events; nil if there is no mail log.
func (l *nodeLog) Recorder() func([]state.Record, []mail.MessageID) {
	if l.mailLog == nil {
		return nil
	}
	return l.mailLog.Add
}

// Run writes the mail log, if there is one, and follows the name of a syslog server, until ctx ends.
func (l *nodeLog) Run(ctx context.Context) error {
	var following sync.WaitGroup
	defer following.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	if to, ok := l.sink.(logsink.Follower); ok {
		following.Go(func() { to.Follow(ctx) })
	}
	if l.mailLog == nil {
		<-ctx.Done()
		return nil
	}
	return l.mailLog.Run(ctx)
}

// Reopen reopens the log file after rotation, or checks the address of a syslog server.
func (l *nodeLog) Reopen() {
	if l.sink != nil {
		l.sink.Reopen()
	}
}
