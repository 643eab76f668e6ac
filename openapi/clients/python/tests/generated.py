"""The script that every generated client runs, here with the package oncelog_api that
openapi-generator makes."""

import datetime
import gzip
import sys

import oncelog_api
from oncelog_api import AppendRecord, AppendRequest, Header, Outcome, ProblemCode


def problem_of(error: oncelog_api.ApiException) -> oncelog_api.Problem:
    assert isinstance(error.data, oncelog_api.Problem), error
    return error.data


def main(url: str, topic: str, token: str) -> None:
    with oncelog_api.ApiClient(oncelog_api.Configuration(host=url)) as stranger:
        try:
            oncelog_api.TopicsApi(stranger).create_topic(oncelog_api.CreateTopicRequest(name=topic))
            raise AssertionError("a stranger has created a topic")
        except oncelog_api.exceptions.UnauthorizedException as error:
            assert problem_of(error).code is ProblemCode.UNAUTHENTICATED
    with oncelog_api.ApiClient(oncelog_api.Configuration(host=url, access_token=token)) as client:
        run(client, topic)
    print("python: all steps done")


def run(client: oncelog_api.ApiClient, topic: str) -> None:
    topics = oncelog_api.TopicsApi(client)
    producers = oncelog_api.ProducersApi(client)
    records = oncelog_api.RecordsApi(client)
    snapshots = oncelog_api.SnapshotsApi(client)

    created = topics.create_topic(oncelog_api.CreateTopicRequest(name=topic, partitions=1))
    assert created.name == topic

    producer = producers.allocate_producer(prefer="random-id")

    batch = AppendRequest(
        pid=producer.pid,
        epoch=producer.epoch,
        base_seq=0,
        records=[
            AppendRecord(key="a", value={"n": 1}, headers=[Header(name="trace", value="1")]),
            AppendRecord(value_text="two", timestamp=datetime.datetime.now(datetime.timezone.utc)),
            AppendRecord(key="a", value=None),
        ],
    )
    first = records.append_batch(topic, 0, batch, prefer="wait=0")
    assert not first.duplicate
    assert (first.base_offset, first.last_offset, first.next_seq) == (0, 2, 3)

    again = records.append_batch(topic, 0, batch, prefer="wait=0")
    assert again.duplicate
    again.duplicate = False
    assert again == first, again

    batch.base_seq = 5
    try:
        records.append_batch(topic, 0, batch, prefer="wait=0")
        raise AssertionError("a batch after a gap was stored")
    except oncelog_api.exceptions.ConflictException as error:
        gap = problem_of(error)
    assert gap.code is ProblemCode.OUT_OF_ORDER_SEQUENCE
    assert gap.outcome is Outcome.NOT_APPLIED
    assert gap.retryable and gap.status == 409
    assert gap.expected_seq == 3

    read = records.read_records(topic, 0, offset=0, limit=10)
    assert read.high_watermark == 3
    assert [r.value or r.value_text for r in read.records] == [{"n": 1}, "two", None]
    assert read.records[0].headers == [Header(name="trace", value="1")]

    lines = records.export_ndjson(topic, until="2999-01-01T00:00:00Z")
    assert lines.count(b"\n") == 3, lines
    assert gzip.decompress(records.export_ndjson_gzip(topic)) == lines
    assert records.export_csv(topic, escape="spreadsheet").startswith("\ufeffpartition,")

    page = producers.list_partition_producers(topic, 0)
    assert [(p.pid, p.last_seq) for p in page.items] == [(producer.pid, 2)]
    counters = page.items[0].counters
    assert (counters.accepted, counters.duplicate, counters.out_of_order) == (1, 1, 1)
    assert producer.pid in [p.pid for p in producers.list_producers().items]

    taken = snapshots.take_snapshots(oncelog_api.SnapshotRequest(topic=topic, partition=0))
    snapshot = taken.items[0]
    assert snapshot.reason is oncelog_api.SnapshotReason.REQUEST
    verified = snapshots.verify_snapshot(topic, 0, snapshot.offset)
    assert verified.match and verified.differences == []

    item = oncelog_api.AppendsItem(
        topic=topic, partition=0, pid=producer.pid, epoch=producer.epoch, base_seq=0, records=batch.records
    )
    acks = records.append_batches(oncelog_api.AppendsRequest(appends=[item])).appends
    assert [(ack.duplicate, ack.next_seq) for ack in acks] == [(True, 3)], acks

    topics.delete_topic(topic)
    try:
        topics.describe_topic(topic)
        raise AssertionError("a deleted topic is there")
    except oncelog_api.exceptions.NotFoundException as error:
        assert problem_of(error).code is ProblemCode.UNKNOWN_TOPIC


if __name__ == "__main__":
    main(*sys.argv[1:])
