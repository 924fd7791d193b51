// With role=worker, the program processes the jobs in `topic` as a member of the share group
// `group`, until it reads a line from standard input. It releases a job that ends in 7 on its first
// delivery, rejects a job that ends in 9, and accepts all others. Times are milliseconds since
// 1970.
//
//	{"event":"record","value":…,"count":…,"verdict":…,"since":…}
//	                                  `since` is the start of the last poll that returned nothing
//	{"event":"committed","at":…}      the broker accepted all acknowledgements since the last commit
//	{"event":"refused","message":…}   the commit failed, but the broker may have accepted some
//	{"event":"left"}
package main

import (
	"bufio"
	"context"
	"os"
	"strings"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

var statuses = map[string]kgo.AckStatus{
	"accept": kgo.AckAccept, "release": kgo.AckRelease, "reject": kgo.AckReject,
}

func runWorker(given settings) {
	var failure atomic.Pointer[error]
	client, err := kgo.NewClient(
		kgo.SeedBrokers(strings.Split(given["bootstrap"], ",")...),
		kgo.ClientID(given["client"]),
		kgo.ShareGroup(given["group"]),
		kgo.ConsumeTopics(given["topic"]),
		kgo.FetchMaxWait(500*time.Millisecond),
		kgo.AlwaysRetryEOF(),
		kgo.ShareAckCallback(func(_ *kgo.Client, results kgo.ShareAckResults) {
			for _, result := range results {
				if result.Err != nil {
					failure.Store(&result.Err)
				}
			}
		}),
	)
	must(err)
	var leaving atomic.Bool
	go func() {
		bufio.NewScanner(os.Stdin).Scan()
		leaving.Store(true)
	}()
	for since := int64(0); !leaving.Load(); {
		began := time.Now().UnixMilli()
		ctx, cancel := context.WithTimeout(context.Background(), 50*time.Millisecond)
		records := client.PollFetches(ctx).Records()
		cancel()
		if len(records) == 0 {
			since = began
			continue
		}
		for _, record := range records {
			job, count := string(record.Value), record.DeliveryCount()
			verdict := verdictOn(job, count)
			say(map[string]any{
				"event": "record", "value": job, "count": count, "verdict": verdict, "since": since,
			})
			record.Ack(statuses[verdict])
		}
		must(client.FlushAcks(context.Background()))
		if err := failure.Swap(nil); err != nil {
			say(map[string]any{"event": "refused", "message": (*err).Error()})
		} else {
			say(map[string]any{"event": "committed", "at": time.Now().UnixMilli()})
		}
	}
	client.Close()
	say(map[string]any{"event": "left"})
}

func verdictOn(job string, count int32) string {
	switch {
	case strings.HasSuffix(job, "7") && count == 1:
		return "release"
	case strings.HasSuffix(job, "9"):
		return "reject"
	}
	return "accept"
}
