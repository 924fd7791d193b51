package main

import (
	"context"
	"errors"
	"io"

	"github.com/segmentio/kafka-go"
)

// kafkaGoMember wraps a kafka-go Reader, which does not reveal its assignment. It only reads.
type kafkaGoMember struct{ reader *kafka.Reader }

func startKafkaGo(given settings) member {
	config := kafka.ReaderConfig{
		Brokers:           given.brokers(),
		GroupID:           given["group"],
		Topic:             given["topic"],
		Dialer:            &kafka.Dialer{ClientID: given["client"]},
		SessionTimeout:    given.duration("session_ms"),
		HeartbeatInterval: given.duration("heartbeat_ms"),
	}
	if given["isolation"] == "read_committed" {
		config.IsolationLevel = kafka.ReadCommitted
	}
	k := kafkaGoMember{kafka.NewReader(config)}
	go k.consume()
	return k
}

func (k kafkaGoMember) consume() {
	for {
		record, err := k.reader.FetchMessage(context.Background())
		switch {
		case err == nil:
			sayRecord(int32(record.Partition), record.Offset, record.Value)
		case errors.Is(err, io.EOF): // The reader has been closed.
			return
		default:
			say(map[string]any{"event": "error", "message": err.Error()})
		}
	}
}

func (kafkaGoMember) commit() error { return errors.ErrUnsupported }

func (k kafkaGoMember) leave() { must(k.reader.Close()) }
