// Package sequence implements the sequence check of an idempotent producer. Given a batch's producer epoch
// and base sequence, and the state that a partition keeps for that producer, the check decides whether to
// append the batch, acknowledge it as a duplicate, or reject it.
//
// Start reading at [Check] in sequence.go. state.go holds the producer state with its last five batches, and
// encode.go holds the state's binary format.
//
// The check is a pure function that uses no disk, clock or lock. [Check] takes a [State] and an [Attempt] and
// returns a [Verdict]. [State.Apply] and [State.Expire] return a new state and leave the old one unchanged. A
// storage engine can therefore keep the old state until its commit has succeeded, and a rejected batch cannot
// change anything.
//
// This package is an implementation detail of oncelog, and can change in any release.
//
// # The rules
//
// In the tables, the first matching row applies. The "window" holds the producer's last five batches, and a
// "remembered range" is the exact sequence range of one of them. "next" is the sequence that the partition
// expects, "first" is the base sequence of the oldest batch in the window, and "last" is the last sequence of
// the incoming batch, BaseSeq + Count − 1.
//
//	state                attempt                              verdict
//	nothing known        BaseSeq = 0                          Append
//	nothing known        BaseSeq > 0                          OutOfOrder, 0 expected        (D1)
//	expired (tombstone)  Epoch ≤ the tombstone's              Expired                       (D6)
//	expired (tombstone)  higher epoch, BaseSeq = 0            Append
//	expired (tombstone)  higher epoch, BaseSeq > 0            OutOfOrder, 0 expected
//	known                lower epoch                          Fenced
//	known                higher epoch, BaseSeq = 0            Append, a new window begins
//	known                higher epoch, BaseSeq > 0            OutOfOrder, 0 expected
//	known, same epoch    BaseSeq = next                       Append
//	known, same epoch    BaseSeq > next                       OutOfOrder, next expected
//	known, same epoch    last ≥ next                          Overlap                       (D10)
//	known, same epoch    a remembered range, same digest      Duplicate
//	known, same epoch    a remembered range, other digest     Reused                        (D3)
//	known, same epoch    BaseSeq < first                      Forgotten: a duplicate whose
//	                                                          offsets are gone              (D2)
//	known, same epoch    anything else                        Overlap                       (D10)
//
// # Named producers
//
// A named producer gets a new epoch each time a program claims its name, much like a transactional ID in
// Kafka. Only the most recently claimed epoch may write. Sequences continue across epochs instead of
// restarting at 0, and the state never expires. "mine" is the first sequence that the incoming batch's epoch
// has written itself.
//
//	state of a name      attempt                              verdict
//	any                  Epoch ≠ the claimed one              Fenced
//	nothing known        BaseSeq = 0                          Append
//	nothing known        BaseSeq > 0                          OutOfOrder, 0 expected
//	known                BaseSeq = next                       Append
//	known                BaseSeq > next                       OutOfOrder, next expected
//	known                last ≥ next                          Overlap
//	known                a remembered range, same digest      Duplicate
//	known                a remembered range, other digest     Reused
//	known                mine ≤ BaseSeq < first               Forgotten
//	known                anything else                        Overlap
//
// # Fenced batches
//
// A fenced batch may be the retry of a batch that was stored before its epoch was replaced. The window keeps
// the previous epoch's batches while they are among the last five, and the verdict reports those as
// [Applied]. Any other batch within the sequences that its epoch had stored has the outcome [Unknown]. For
// still older epochs, the state records neither how far they got nor which batches they wrote.
//
// # Differences from Kafka
//
// The rules follow Kafka's (KIP-98, KIP-360, ProducerAppendInfo). Deliberate differences are marked in the
// first table:
//   - D1: An unknown producer must start at sequence 0. Kafka lets it start anywhere, which permanently loses
//     a first batch that a later one has overtaken (KAFKA-15591).
//   - D2: A retry that is older than the window is still a duplicate. Kafka recognises duplicates only among
//     the last five batches.
//   - D3: Payload digests are compared. Kafka compares no payload, so a producer that uses a sequence twice
//     silently loses the second record (franz-go issue 1217).
//   - D6: An expired producer leaves a tombstone, so that a late retry is rejected instead of stored again.
//   - D10: A batch that overlaps stored sequences without being a retry has its own verdict, distinct from
//     OutOfOrder.
//
// In addition, Kafka's sequences wrap at 2³¹. Here, sequences and epochs never wrap. They go up to 2⁵³−1, the
// largest integer that every JSON parser represents exactly.
package sequence
