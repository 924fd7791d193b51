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

// sender sends a record and waits for its result.
type sender func(value []byte) error

func runDefaultProducer(given settings) {
	start := map[string]func(settings) sender{
		"franz-go": defaultFranz, "sarama": defaultSarama, "kafka-go": defaultKafkaGo,
	}
	send := start[given["library"]](given)
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		value := lines.Text()
		go func() {
			if err := send([]byte(value)); err != nil {
				say(map[string]any{"event": "failed", "value": value, "message": err.Error()})
			} else {
				say(map[string]any{"event": "delivered", "value": value})
			}
		}()
	}
}

func defaultFranz(given settings) sender {
	client, err := kgo.NewClient(kgo.SeedBrokers(given.brokers()...))
	must(err)
	return func(value []byte) error {
		record := &kgo.Record{Topic: given["topic"], Key: value, Value: value}
		return client.ProduceSync(context.Background(), record).FirstErr()
	}
}

func defaultSarama(given settings) sender {
	producer, err := sarama.NewSyncProducer(given.brokers(), nil)
	must(err)
	return func(value []byte) error {
		encoded := sarama.ByteEncoder(value)
		_, _, err := producer.SendMessage(
			&sarama.ProducerMessage{Topic: given["topic"], Key: encoded, Value: encoded},
		)
		return err
	}
}

func defaultKafkaGo(given settings) sender {
	writer := &kafka.Writer{Addr: kafka.TCP(given.brokers()...), Topic: given["topic"]}
	given.apply(map[string]func(){
		"RequiredAcks: RequireAll": func() { writer.RequiredAcks = kafka.RequireAll },
	})
	return func(value []byte) error {
		return writer.WriteMessages(context.Background(), kafka.Message{Key: value, Value: value})
	}
}
