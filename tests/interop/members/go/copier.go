// With role=copier, the program is a consume-transform-produce service that uses franz-go. It
// writes each record of `topic` in upper case to the same partition of `output`, until it is
// killed.
//
// `client` names its group and its transactional id. Every tenth transaction is aborted on purpose.
package main

import (
	"bytes"
	"context"
	"errors"
	"strings"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// franz-go abandons a request when it picks the same dead broker twice in a row, and a session must
// not be used after End has failed. Any other error stops the program.
func runCopier(given settings) {
	for {
		err := copyInSession(given)
		if !errors.Is(err, syscall.ECONNREFUSED) {
			must(err)
		}
		say(map[string]any{"event": "new session", "message": err.Error()})
	}
}

func copyInSession(given settings) error {
	session, err := kgo.NewGroupTransactSession(
		kgo.SeedBrokers(strings.Split(given["bootstrap"], ",")...),
		kgo.TransactionalID(given["client"]),
		kgo.ConsumerGroup(given["client"]),
		kgo.ConsumeTopics(given["topic"]),
		kgo.FetchIsolationLevel(kgo.ReadCommitted()),
		kgo.FetchMaxWait(500*time.Millisecond),
		kgo.DefaultProduceTopic(given["output"]),
		kgo.RecordPartitioner(kgo.ManualPartitioner()),
		// Otherwise the client assumes that a broker that dies during the first request requires SASL.
		kgo.AlwaysRetryEOF(),
	)
	must(err)
	defer session.Close()
	ctx := context.Background()
	for count := 1; ; count++ {
		fetches := session.PollFetches(ctx)
		if err := session.Begin(); err != nil {
			return err
		}
		sent := kgo.AbortingFirstErrPromise(session.Client())
		fetches.EachRecord(func(read *kgo.Record) {
			record := &kgo.Record{Partition: read.Partition, Value: bytes.ToUpper(read.Value)}
			session.Produce(ctx, record, sent.Promise())
		})
		failure := sent.Err()
		if failure != nil {
			say(map[string]any{"event": "refused", "message": failure.Error()})
		}
		if _, err := session.End(ctx, failure == nil && count%10 != 0); err != nil {
			return err
		}
	}
}
