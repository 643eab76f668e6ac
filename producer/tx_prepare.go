package producer

import "context"

// This file lets a caller collect the records of several functions apart, and then combine those that fit into one
// transaction. Package consumer does that with the calls of a handler.

// A Destination is a partition to which a transaction appends.
type Destination struct {
	Topic     string
	Partition int
}

// A TxAppend describes the records that a transaction has for one destination.
type TxAppend struct {
	Destination
	Records       int
	PayloadBytes  int // of the keys, values and headers
	MaxBatchBytes int // the topic's limit on PayloadBytes, or 0 if it is not known
}

// Prepare makes tx an empty transaction, calls f to add the records, and returns f's error. It stores nothing, and tx
// accepts no more records afterwards. To store them, pass tx to [Tx.Merge] in a call of [Producer.Transact].
func (p *Producer) Prepare(ctx context.Context, tx *Tx, f func(*Tx) error) error {
	*tx = Tx{ctx: ctx, p: p}
	return tx.fill(f)
}

// LookupError returns the last error with which [Tx.Send] failed to choose a partition for a valid topic name, or nil.
// Call it only after [Producer.Prepare] has returned.
func (tx *Tx) LookupError() error { return tx.lookupErr }

// Appends sums up a prepared transaction's records by partition, in the order that they have in its request.
func (tx *Tx) Appends() (list []TxAppend) {
	index := map[topicPartition]int{}
	for k := range tx.records {
		r := &tx.records[k]
		i, ok := index[r.topicPartition]
		if !ok {
			i = len(list)
			index[r.topicPartition] = i
			list = append(list, TxAppend{
				Destination:   Destination{Topic: r.topic, Partition: r.partition},
				MaxBatchBytes: tx.p.cachedMaxBatchBytes(r.topic),
			})
		}

		list[i].Records++
		list[i].PayloadBytes += r.payloadBytes
	}
	return list
}

// Merge adds the records and commits of a prepared transaction. No other goroutine may use tx meanwhile.
func (tx *Tx) Merge(other *Tx) {
	tx.records = append(tx.records, other.records...)
	tx.commits = append(tx.commits, other.commits...)
}
