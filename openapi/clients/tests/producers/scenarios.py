"""Short scenarios that every run plays: the bugs that random ones have found, and cases that few of those reach."""

from dataclasses import replace

from random_scenarios import BURST
from steps import Create, Delete, Expire, Grow, LimitBatch, LimitBody, RollBack, Scenario, Snapshot, TakeOver, Write


def _too_large_after_a_combined_request(fault):
    write = Write(records=20, routing="partitions", size=1500, target="combined")
    return Scenario([replace(write, faults=[fault], meanwhile=[LimitBatch(1000)])], partitions=20)


SCENARIOS = {
    # Each append must pause by itself, and not behind the pauses of the others.
    "burst_meets_a_short_outage": Scenario(
        [Write(records=BURST, method="append", senders=BURST, target="combined", outage="not-ready", outage_seconds=5)],
    ),
    # The acknowledgement of a repeat names another partition than its request, and that must not affect the others.
    "shared_appends_repeat_some_after_growth": Scenario(
        [
            Write(records=12, method="append", then="close"),
            Grow(3),
            Write(records=48, method="append", repeats=list(range(1, 48, 4)), senders=16, target="combined"),
        ],
    ),
    "appends_follow_added_partitions_at_once": Scenario(
        [Write(method="append"), Grow(3), Write(records=16, method="append", senders=4)],
    ),
    "sends_follow_added_partitions_at_once": Scenario([Write(), Grow(3), Write(records=24, then="close")]),
    "transactions_follow_added_partitions_at_once": Scenario(
        [Write(method="transaction"), Grow(3), Write(records=6, method="transaction")],
    ),
    # The records of several old partitions meet in one new partition, where they must be in the order of their sends.
    "sends_follow_a_topic_with_fewer_partitions": Scenario(
        [Write(records=24), Delete(), Create(2), Write(records=200, size=200, waves=4, pause=0.002, then="flush")],
        partitions=12,
        batch_bytes=1000,
    ),
    "sends_without_keys_follow_a_topic_with_fewer_partitions": Scenario(
        [Write(routing="none"), Delete(), Create(1), Write(records=24, routing="none", size=200)],
        partitions=20,
        batch_bytes=1000,
    ),
    # The first batch is stored with the old count, so its retry is a duplicate. Only those behind it are routed again.
    "partitions_are_added_after_a_lost_response": Scenario(
        [
            Write(),
            Write(records=60, routing="one key", size=200, waves=3, faults=["lose-response"], meanwhile=[Grow(4)]),
        ],
        batch_bytes=1000,
    ),
    "partitions_are_added_before_a_combined_request": Scenario(
        [Write(records=48, senders=3, target="combined", faults=["lose-request"], meanwhile=[Grow(1)])],
        topics=2,
        partitions=12,
    ),
    # The failure of the first record is still unread when the second is sent.
    "topic_is_created_after_a_failed_send": Scenario(
        [Write(records=2, waves=2, pause=0, creates=1, then="flush")],
        partitions=0,
    ),
    # The server has already told the first lookup that the topic is missing, but the response is still on its way.
    "topic_is_created_during_a_lookup": Scenario(
        [Write(records=4, senders=2, waves=2, creates=1, target="all", faults=["slow-response"] * 4)],
        partitions=0,
    ),
    # The refusal of the retry proves that the record is not stored, whatever became of the first request.
    "expiry_and_a_503": Scenario([Write(), Expire(), Write(faults=["503"])]),
    # The first request has stored the record. The retry is too large, so its refusal says nothing about that.
    "too_large_after_a_lost_response": Scenario(
        [Write(), Write(large=[0], faults=["lose-response"], meanwhile=[LimitBody(1000)])],
    ),
    # The server then has no state for the producer, just as if the producer had never stored anything.
    "too_large_after_a_lost_response_and_expiry": Scenario(
        [Write(), Write(large=[0], faults=["lose-response"], meanwhile=[LimitBody(1000), Expire()])],
    ),
    "first_batch_too_large_after_a_lost_response_and_expiry": Scenario(
        [Write(large=[0], faults=["lose-response"], meanwhile=[LimitBody(1000), Expire()])],
    ),
    # The last batch is refused under its partition's id, and then under the id that the other partition has got since.
    "rollback_with_two_ids": Scenario(
        [
            Write(records=2, routing="partitions"),
            Snapshot(),
            Write(records=2, routing="partitions"),
            Expire(),
            Write(routing="partitions"),
            RollBack(),
            Write(routing="partitions"),
        ],
        partitions=2,
    ),
    # The topic keeps its id, but the client must believe the lower count.
    "rollback_to_fewer_partitions": Scenario(
        [Snapshot(), Grow(4), Write(records=16), RollBack(), Write(records=16), Write(records=16)],
        partitions=4,
    ),
    # The server does not create a deleted topic at once, so the count of --auto-create-topics must not route keys.
    "keys_in_a_topic_that_returns": Scenario(
        [Delete(), Write(), Create(8), Write(records=16)],
        partitions=8,
        auto_create=1,
    ),
    "named_producer_warns_that_it_has_stopped": Scenario([Write(), TakeOver(), Write(), Write()], producer="named"),
    # The batches behind one that is given up are stored, so new sequence numbers would store them twice.
    "stored_batches_are_given_up": Scenario(
        [Write(), Write(records=24, size=200, waves=2, pause=0.3, outage="504-after")],
        impatient=True,
        batch_bytes=1000,
    ),
    # The same, but they are stored only after the server has said that the first is missing.
    "batches_arrive_after_they_are_given_up": Scenario(
        [Write(), Write(records=24, size=200, waves=2, pause=0.3, outage="504-late")],
        impatient=True,
        batch_bytes=1000,
    ),
    # Only a higher epoch keeps the late request from storing its record behind the later ones.
    "record_arrives_after_later_ones": Scenario([Write(outage="late"), Write(), Write()], impatient=True),
    # The server's last sequence number is high enough for the lost batch, but belongs to the epoch before the refusal.
    "first_batch_of_an_epoch_is_lost_and_too_large": Scenario(
        [
            Write(records=3),
            Write(large=[0], faults=["lose-request"], meanwhile=[LimitBatch(2000)]),
            Write(large=[0], faults=["lose-request"]),
        ],
    ),
    # The response has acknowledgements for only some batches, and both topics have each partition number.
    "combined_request_is_partly_refused": Scenario(
        [Write(records=24, routing="partitions", target="combined", meanwhile=[Expire(one_in=5)])],
        topics=2,
        partitions=12,
    ),
    # Later batches of each partition are in flight while its combined request meets one fault after another.
    "batches_in_flight_behind_combined_requests": Scenario(
        [
            Write(
                records=240,
                routing="partitions",
                size=200,
                waves=3,
                pause=0.005,
                target="combined",
                faults=["lose-response", "late", "502-after", "slow-request", "twice", "lose-request"],
            ),
        ],
        partitions=12,
        batch_bytes=1000,
    ),
    # A lone retry must find the idempotency key that the shared request has stored.
    "shared_appends_lose_their_response": Scenario(
        [Write(records=48, method="append", senders=16, target="combined", faults=["lose-response"])],
        partitions=3,
    ),
    # Only the order of the acknowledgements says which appends they belong to.
    "shared_appends_are_partly_refused": Scenario(
        [Write(records=48, method="append", senders=16, large=[4, 10, 22, 40], target="combined")],
        batch_bytes=1000,
    ),
    "shared_appends_are_cancelled_and_closed": Scenario(
        [
            Write(
                records=48,
                method="append",
                senders=16,
                then="close",
                cancelled=[3, 9, 15, 21],
                close_after=0.05,
                target="combined",
                faults=["slow-response", "lose-response"],
            ),
        ],
    ),
    "appends_are_cancelled_between_attempts": Scenario(
        [Write(records=4, method="append", senders=4, cancelled=[1, 2], cancel_after=0.2, outage="lose-request")],
    ),
    # The combined request has stored the batches. A client retries them after a pause, or sends them alone at once.
    "too_large_after_a_combined_request_and_a_reset": _too_large_after_a_combined_request("lose-response"),
    "too_large_after_a_combined_request_and_a_502": _too_large_after_a_combined_request("502-after"),
    "too_large_after_a_combined_request_and_a_403": _too_large_after_a_combined_request("403-after"),
}
