package main

import (
	"context"
	"errors"
	"strings"
	"sync"

	"github.com/IBM/sarama"
)

// saramaMember wraps a sarama ConsumerGroup. Consume is called again after each rebalance, and
// offsets are committed through the session of the current generation.
type saramaMember struct {
	group   sarama.ConsumerGroup
	topic   string
	lock    sync.Mutex
	session sarama.ConsumerGroupSession
	stop    context.CancelFunc
	stopped sync.WaitGroup
}

func startSarama(given settings) member {
	config := sarama.NewConfig()
	// Instance ids need version 2.3 or later. All other options keep their defaults.
	config.Version = sarama.V2_8_0_0
	config.ClientID = given["client"]
	config.Consumer.Group.InstanceId = given["instance"]
	config.Consumer.Group.Session.Timeout = given.duration("session_ms")
	config.Consumer.Group.Heartbeat.Interval = given.duration("heartbeat_ms")
	config.Consumer.Offsets.Initial = sarama.OffsetOldest
	config.Consumer.Offsets.AutoCommit.Enable = false
	config.Consumer.Return.Errors = given["errors"] == "all"
	if given["isolation"] == "read_committed" {
		config.Consumer.IsolationLevel = sarama.ReadCommitted
	}
	secureSarama(config, given)
	group, err := sarama.NewConsumerGroup(strings.Split(given["bootstrap"], ","), given["group"], config)
	must(err)
	go func() {
		for err := range group.Errors() {
			say(map[string]any{"event": "error", "message": err.Error()})
		}
	}()
	s := &saramaMember{group: group, topic: given["topic"]}
	var running context.Context
	running, s.stop = context.WithCancel(context.Background())
	s.stopped.Add(1)
	go s.consume(running)
	return s
}

func (s *saramaMember) consume(running context.Context) {
	defer s.stopped.Done()
	for running.Err() == nil {
		// Consume returns at every rebalance, and returns an error while there is no coordinator.
		err := s.group.Consume(running, []string{s.topic}, s)
		if errors.Is(err, sarama.ErrClosedConsumerGroup) {
			return
		}
	}
}

func (s *saramaMember) Setup(session sarama.ConsumerGroupSession) error {
	s.lock.Lock()
	defer s.lock.Unlock()
	s.session = session
	sayOwns(session.Claims()[s.topic])
	return nil
}

func (s *saramaMember) Cleanup(sarama.ConsumerGroupSession) error {
	s.lock.Lock()
	defer s.lock.Unlock()
	s.session = nil
	sayOwns(nil)
	return nil
}

func (s *saramaMember) ConsumeClaim(
	session sarama.ConsumerGroupSession, claim sarama.ConsumerGroupClaim,
) error {
	for record := range claim.Messages() {
		sayRecord(record.Partition, record.Offset, record.Value)
		session.MarkMessage(record, "")
	}
	return nil
}

func (s *saramaMember) commit() error {
	s.lock.Lock()
	defer s.lock.Unlock()
	if s.session == nil {
		return errors.New("between two generations")
	}
	s.session.Commit() // What is refused stays marked for the next one.
	return nil
}

// leave sends no LeaveGroup request for a static member, which is expected to return.
func (s *saramaMember) leave() {
	s.stop()
	s.stopped.Wait()
	must(s.group.Close())
}
