// With role=default_producer, the program is a producer that has its library's default settings.
//
// Arguments: library, bootstrap and topic. Each line of input is the key and the value of a record,
// which the program sends without waiting for the earlier ones. It reports the library's verdict:
//
//	{"event":"delivered","value":…}
//	{"event":"failed","value":…,"message":…}
//
// The program never repeats a send, and never replaces its producer. For kafka-go, the argument
// producer can give the manual's setting, as in copier.go.
package main

import (
	"bufio"
	"context"
	"os"

	"github.com/IBM/sarama"
	"github.com/segmentio/kafka-go"
	"github.com/twmb/franz-go/pkg/kgo"
)

// sender starts to send a record, and calls `done` with its result.
type sender func(value []byte, done func(error))

func runDefaultProducer(given settings) {
	start := map[string]func(settings) sender{
		"franz-go": defaultFranz, "sarama": defaultSarama, "kafka-go": defaultKafkaGo,
	}
	send := start[given["library"]](given)
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		value := lines.Text()
		send([]byte(value), func(err error) {
			if err != nil {
				say(map[string]any{"event": "failed", "value": value, "message": err.Error()})
			} else {
				say(map[string]any{"event": "delivered", "value": value})
			}
		})
	}
}

func defaultFranz(given settings) sender {
	client, err := kgo.NewClient(kgo.SeedBrokers(given.brokers()...))
	must(err)
	return func(value []byte, done func(error)) {
		record := &kgo.Record{Topic: given["topic"], Key: value, Value: value}
		client.Produce(context.Background(), record, func(_ *kgo.Record, err error) { done(err) })
	}
}

func defaultSarama(given settings) sender {
	producer, err := sarama.NewSyncProducer(given.brokers(), nil)
	must(err)
	return func(value []byte, done func(error)) {
		encoded := sarama.ByteEncoder(value)
		message := &sarama.ProducerMessage{Topic: given["topic"], Key: encoded, Value: encoded}
		go func() {
			_, _, err := producer.SendMessage(message)
			done(err)
		}()
	}
}

func defaultKafkaGo(given settings) sender {
	writer := &kafka.Writer{Addr: kafka.TCP(given.brokers()...), Topic: given["topic"]}
	given.apply(map[string]func(){
		"RequiredAcks: RequireAll": func() { writer.RequiredAcks = kafka.RequireAll },
	})
	return func(value []byte, done func(error)) {
		message := kafka.Message{Key: value, Value: value}
		go func() { done(writer.WriteMessages(context.Background(), message)) }()
	}
}
