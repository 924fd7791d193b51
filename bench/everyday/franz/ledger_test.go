package main

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
)

func TestDuplicateRecordDoesNotHideLostRecord(t *testing.T) {
	book := newLedger(true)
	var records []*kgo.Record
	for range 3 {
		records = append(records, &kgo.Record{Headers: []kgo.RecordHeader{{Value: book.stamp()}}})
		book.acknowledged.Add(1)
	}
	book.read([]*kgo.Record{records[0], records[1], records[1], {}})
	if got := book.outcome(true); got.Unread != 1 || got.Surplus != 2 {
		t.Errorf("expected one unread, one duplicate and one unknown record, got %+v", got)
	}
}
