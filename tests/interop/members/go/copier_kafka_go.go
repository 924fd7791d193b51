// The copier of copier.go, written with kafka-go, whose Writer has no transactions.
package main

import (
	"bytes"
	"context"
	"errors"
	"time"

	"github.com/segmentio/kafka-go"
)

const kafkaGoBatchTime = 200 * time.Millisecond

func copyWithKafkaGo(running context.Context, given settings) {
	writer := &kafka.Writer{
		Addr:         kafka.TCP(given.brokers()...),
		Topic:        given["output"],
		Transport:    &kafka.Transport{ClientID: given["client"]},
		Balancer:     kafka.BalancerFunc(func(each kafka.Message, _ ...int) int { return each.Partition }),
		BatchTimeout: 10 * time.Millisecond,
	}
	config := kafka.ReaderConfig{
		Brokers:        given.brokers(),
		GroupID:        given["group"],
		Topic:          given["topic"],
		SessionTimeout: given.duration("session_ms"),
		MaxWait:        time.Second,
	}
	given.apply(map[string]func(){
		"RequiredAcks: RequireAll":      func() { writer.RequiredAcks = kafka.RequireAll },
		"IsolationLevel: ReadCommitted": func() { config.IsolationLevel = kafka.ReadCommitted },
	})
	reader := kafka.NewReader(config)
	for running.Err() == nil {
		batch := fetchBatch(reader)
		if len(batch) == 0 {
			continue
		}
		var copies []kafka.Message
		for _, read := range batch {
			copies = append(copies, kafka.Message{Partition: read.Partition, Value: bytes.ToUpper(read.Value)})
		}
		must(writer.WriteMessages(context.Background(), copies...))
		given.work()
		if err := reader.CommitMessages(running, batch...); err != nil {
			say(map[string]any{"event": "refused", "message": err.Error()})
		}
	}
	must(reader.Close())
}

func fetchBatch(reader *kafka.Reader) (batch []kafka.Message) {
	collecting, cancel := context.WithTimeout(context.Background(), kafkaGoBatchTime)
	defer cancel()
	for {
		read, err := reader.FetchMessage(collecting)
		if errors.Is(err, context.DeadlineExceeded) {
			return batch
		}
		must(err)
		batch = append(batch, read)
	}
}
