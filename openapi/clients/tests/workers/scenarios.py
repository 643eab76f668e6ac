"""What every worker must do, in Go, Python and TypeScript, and the push too where it says so.

A scenario asserts order and outcomes, never speed. To show that a record does not wait for a call, it holds that call
until the record is done. stage.py also checks every call against its key and the concurrency.
"""

import asyncio
import itertools
import json
import random
import re
import signal
import time
from collections import Counter, defaultdict, namedtuple

from line import ForgetfulLine
from stage import Refusal

Scenario = namedtuple("Scenario", "play kinds on_gateway slow traefik")
SCENARIOS = {}
WORKERS = ["go", "python", "typescript"]
TURN = 10  # seconds after which a worker may return a busy partition


def scenario(*also, gateway=True, slow="with --all", traefik=False):
    """`also` adds "push" or "asyncio". `gateway` is False if Kafka lacks something, or is too slow for a lease.

    `slow` says when the three workers also play it on a slow stage: "always", "with --all" or "never".
    If it needs `traefik`, it is played only with --traefik.
    """

    def add(function):
        SCENARIOS[function.__name__] = Scenario(function, [*WORKERS, *also], gateway, slow, traefik)

    return add


class Handler:
    """Takes some seconds, refuses the keys in `failing`, and keeps calls with the keys in `held` until `release`."""

    def __init__(self, takes=0, failing=(), held=()):
        self.takes, self.failing, self.held, self.released = takes, set(failing), set(held), asyncio.Event()

    async def __call__(self, call):
        if call.key in self.held:
            await self.released.wait()
        await asyncio.sleep(self.takes)
        if call.key in self.failing:
            raise Refusal

    def release(self):
        self.released.set()


def same(got, want):
    assert got == want, f"got {str(got)[:300]}, want {str(want)[:300]}"


def once_and_in_order(s, records):
    """Just these records have succeeded, each once, and those of a key in their order."""
    same(sorted(s.done()), sorted(records))
    of_key = defaultdict(list)
    for record in s.done():
        of_key[record[0], s.keys[record] or record].append(record)
    for some in of_key.values():
        same(some, sorted(some))


def small_window(answer):
    """Makes the server announce as few ranges as a gateway, so that a window fills with 500 runs."""
    return answer.replace(b'"maxDoneRanges":10000', b'"maxDoneRanges":500  ')


def numbered(name, count):
    return [f"{name}{n}" for n in range(count)]


# Places and order


@scenario("push", "asyncio", slow="always")
async def all_places_are_used_across_partitions(s):
    await s.create(partitions=3)
    records = [record for p in range(3) for record in await s.append([None, "a", None, "b"], p)]
    program = await s.start(handler := Handler(held=[None, "a", "b"]), concurrency=10)
    await s.until("ten calls are under way", lambda: len(program.under_way) == 10)
    await asyncio.sleep(0.5)  # time for an eleventh
    handler.release()
    await s.reaches("4", "4", "4")
    once_and_in_order(s, records)


@scenario("asyncio", slow="never")
async def free_calls_are_filled_with_few_claims(s):
    """No call ends before all have begun, so the handler's speed gives no reason to claim several partitions."""
    calls, max_claims, claims = 32, 12, []

    async def note_claim(body):
        if b'"limit"' in body:
            claims.append(json.loads(body))

    await s.create(partitions=calls)
    for partition in range(calls):
        await s.append("a", partition)

    await s.start(handler := Handler(held="a"), s.line(hold=note_claim), concurrency=calls)
    await s.begins(list(s.keys))
    assert len(claims) <= max_claims, f"{len(claims)} claims for {calls} calls, want at most {max_claims}"

    # More records than the worker can start would be missing from other programs' share of a burst.
    widest = max(claims, key=lambda claim: claim.get("maxPartitions", 1))
    same(widest["limit"], widest["maxPartitions"])

    handler.release()
    await s.catches_up()
    once_and_in_order(s, s.keys)


@scenario(gateway=False, slow="never")
async def partitions_claimed_together_are_released_early_in_a_burst(s):
    """Each partition always has a call, so none is released merely because it waits for the handler."""
    partitions, calls, call_time = range(8), 16, 0.2
    calls_in_a_turn = calls * TURN / call_time

    async def holders():
        return [partition["holder"] for partition in await s.partitions()]

    async def has_released():
        return await holders() != first_holders

    await s.create(partitions=len(partitions))
    await s.append_to_each(partitions)
    await s.start(handler := Handler(call_time, held=map(str, partitions)), concurrency=calls)
    await s.begins(list(s.keys))
    first_holders = await holders()

    for partition in partitions:
        await s.append([None] * 200, partition)
    handler.release()

    await s.until("a partition is released", has_released)
    assert len(s.calls) < calls_in_a_turn / 2, f"it took {len(s.calls)} calls, and a turn has {calls_in_a_turn:.0f}"


@scenario("asyncio", slow="always")
async def random_keys_failures_holes_and_lost_answers(s):
    chance = random.Random(1)
    await s.create()
    records = await s.append(chance.choice([None, *range(30)]) for _ in range(450))
    erased, bad, flaky = (set(chance.sample(records, 15)) for _ in range(3))
    if s.brokers:
        erased.clear()
    else:
        await s.erase(erased)

    async def handle(call):
        await asyncio.sleep(call.offset % 5 / 100)
        if call.record in bad or (call.record in flaky and call.attempt == 1):
            raise Refusal

    answers = itertools.count(1)
    lossy = s.line(change=lambda data: None if data.startswith(b"HTTP/") and next(answers) % 7 == 0 else data)
    await s.start(handle, lossy, dead_letter_topic=s.dead, max_attempts=2, retry_delay=0.01)
    await s.reaches("450")
    once_and_in_order(s, set(records) - erased - bad)
    same(s.attempts, {record: 1 + (record in bad | flaky) for record in set(records) - erased})
    same(sorted(letter["record"] for letter in await s.letters(len(bad - erased))), sorted(bad - erased))
    same(len((await s.ask("GET", f"{s.consumer}/dead-letters"))["items"]), len(bad - erased))


@scenario()
async def full_window_passes_no_record(s):
    await s.create()
    records = await s.append([*"ab" * 300, "last"])
    await s.start(handler := Handler(held="ab"), s.line(change=small_window))
    await s.begins(records[:2])
    await asyncio.sleep(1)
    same((sorted(s.begun()), await s.positions()), (records[:2], ["0"]))
    handler.release()
    await s.reaches("601")
    once_and_in_order(s, records)


@scenario("push")
async def new_consumer_starts_at_the_end_and_finds_new_partitions(s):
    await s.create()
    await s.append(["old"])
    await s.start(Handler(), start="latest")
    await s.reaches("1")
    await s.ask("PATCH", s.path, {"partitions": 2})
    records = await s.append("a") + await s.append("b", 1)
    await s.reaches("2", "1")
    once_and_in_order(s, records)


# No key waits for another


@scenario("push", "asyncio")
async def import_of_one_key_holds_up_no_other(s):
    """The import would take 40 minutes."""
    await s.create()
    imported = await s.append(["importer"] * 50_000)
    await s.append("abc")
    await s.start(Handler(takes=0.05))
    await s.does([(0, 50_000), (0, 50_001), (0, 50_002)])
    await s.does(imported[:20] + await s.append("abd"))
    of_import = [record for record in s.begun() if s.keys[record] == "importer"]
    same(of_import, imported[: len(of_import)])


@scenario("push")
async def key_that_fails_for_ever_holds_up_no_other(s):
    """More of its records wait than the window of 0.7 could hold, except on a gateway."""
    await s.create()
    records = await s.append(key for n in range(200 if s.brokers else 520) for key in ("bad", n % 50))
    await s.start(Handler(failing=["bad"]))
    await s.does(healthy := [record for record in records if s.keys[record] != "bad"])
    await s.does(later := await s.append("ac"))
    once_and_in_order(s, healthy + later)
    same({call.record for call in s.calls if call.key == "bad"}, {records[0]})


@scenario("push")
async def new_records_pass_a_burst_of_failing_ones(s):
    await s.create()
    failing, healthy = await s.append(numbered("bad", 400)), await s.append(numbered("good", 50))
    await s.start(Handler(takes=0.05, failing=numbered("bad", 400)))
    await s.does(healthy)
    last = max(n for n, call in enumerate(s.calls) if call.record in healthy)
    tried = set(s.begun()[:last]) & set(failing)
    assert failing[0] in tried and len(tried) < 300, f"{len(tried)} failing records came before the last healthy one"


@scenario("push")
async def retries_take_half_of_the_places(s):
    await s.create(partitions=2)
    await s.append("abcd", 0), await s.append("abcd", 1)

    async def handle(call):
        if call.attempt > 1:
            await asyncio.Event().wait()
        if call.key != "healthy":
            raise Refusal

    program = await s.start(handle, concurrency=8)
    await s.until("four retries hang", lambda: sum(call.attempt > 1 for call in program.under_way) >= 4)
    await asyncio.sleep(2)  # the other four are due as well
    await s.does(await s.append(["healthy"] * 3))
    same(sum(call.attempt > 1 for call in s.calls), 4)


@scenario("push")
async def circuit_breaker_spares_a_broken_handler_and_lets_a_new_key_pass(s):
    await s.create()
    await s.append(range(300))
    began = time.monotonic()
    await s.start(Handler(failing=numbered("", 300)), concurrency=4, retry_delay=1)
    await s.until("the circuit breaker has let some attempts pass", lambda: len(s.calls) >= 16)
    [healthy] = await s.append(["healthy"])
    await s.does([healthy])
    before, seconds = s.begun().index(healthy), time.monotonic() - began
    assert before <= 10 + 2 * 4 + seconds, f"{before} attempts in {seconds:.0f} s"


@scenario()
async def full_window_gives_up_early_on_a_failing_key(s):
    """The first bad record gets all of its attempts, which take six seconds. Later ones do not."""
    await s.create()
    records = await s.append(key for n in range(515) for key in ("bad", n % 50))
    options = {"dead_letter_topic": s.dead, "max_attempts": 8, "retry_delay": 0.05}
    await s.start(Handler(failing=["bad"]), s.line(change=small_window), **options)
    await s.does(records[1::2])
    once_and_in_order(s, records[1::2])
    letters = [letter["record"] for letter in await s.letters(10)]
    same((letters, s.attempts[records[0]]), (records[::2][: len(letters)], 8))
    assert min(s.attempts[record] for record in letters) < 8, "every record got all of its attempts"


@scenario("push", "asyncio", slow="never")
async def failing_key_is_given_up_early_once_an_added_partition_waits_for_it(s):
    """The wait begins while the lease is held. Before and after it, each bad record gets all of its attempts."""

    async def handler(call):
        if call.record == before[3]:
            await is_waiting.wait()
        if call.key == "bad":
            raise Refusal

    is_waiting = asyncio.Event()
    await s.create()
    before = await s.append(["bad"] * 8)
    await s.start(handler, dead_letter_topic=s.dead, max_attempts=2, retry_delay=0.05)
    await s.until("the first record is retried", lambda: s.attempts[before[0]] == 2)
    await s.does(await s.append(["healthy"]))

    await s.ask("PATCH", s.path, {"partitions": 2})
    after = await s.append(["bad"])
    await s.begins([before[3]])
    moved = await s.append(["moved"], 1)
    await asyncio.sleep(1.1)  # an earlier lookup would still be used
    is_waiting.set()

    await s.does(moved)
    same([letter["record"] for letter in await s.letters(9)], before + after)
    same([s.attempts[record] for record in before[:3] + after], [2, 2, 2, 2])
    assert min(s.attempts[record] for record in before[3:]) == 1, "every record got all of its attempts"


@scenario("push", "asyncio")
async def slow_call_holds_up_only_its_key(s):
    """Another partition has work at the end of the turn, and then none."""
    await s.create(partitions=2)
    [slow, behind] = await s.append(["slow", "slow"])
    await s.start(handler := Handler(takes=0.5, held=["slow"]))
    await s.begins([slow])
    began = time.monotonic()

    async def keep_busy():
        for n in itertools.count():
            await s.append([n], 1)
            await asyncio.sleep(0.3)

    busy = s.background(keep_busy())
    while time.monotonic() < began + TURN + 3:
        await s.does(await s.append(["healthy"]))
    busy.cancel()
    await asyncio.sleep(2)
    await s.does(await s.append(["healthy"]))
    same((s.attempts[slow], s.attempts[behind]), (1, 0))
    handler.release()
    await s.catches_up()
    same(set(s.attempts.values()), {1})


@scenario("push")
async def failing_record_in_a_backlog_starves_no_partition(s):
    """The backlog would take ten minutes."""
    await s.create(partitions=6)
    first, *_ = await s.append(["bad", *range(12_000)])
    await s.start(Handler(takes=0.2, failing=["bad"]), concurrency=4)
    await s.begins([first])
    await s.does([record for p in range(1, 6) for record in await s.append("a", p)])


@scenario("push", "asyncio", slow="always")
async def serial_failure_holds_up_only_its_partition(s):
    await s.create(partitions=2)
    bad, behind = await s.append(["bad", "a"])
    await s.start(handler := Handler(failing=["bad"]), concurrency=1, retry_delay=0.05)
    await s.until("it is tried again", lambda: s.attempts[bad] > 1)
    await s.does(other := await s.append("ab", 1))
    same(s.attempts[behind], 0)
    handler.failing.clear()
    await s.reaches("2", "2")
    same(s.done(), [*other, bad, behind])


# Dead letters, and records that go


@scenario("asyncio", slow="always")
async def serial_worker_makes_a_letter_and_goes_on(s):
    await s.create()
    first, bad, last = await s.append(["a", "bad", "b"])
    await s.start(Handler(failing=["bad"]), concurrency=1, dead_letter_topic=s.dead, max_attempts=3, retry_delay=0.01)
    await s.reaches("3")
    same(s.begun(), [first, bad, bad, bad, last])
    [letter] = await s.letters(1)
    same((letter["record"], letter["key"], letter["value"]), (bad, "bad", {"of": "bad"}))
    same(letter["headers"]["oncelog-consumer"], "c")
    assert "the scenario refuses it" in letter["headers"]["oncelog-error"], letter
    same(len((await s.ask("GET", f"{s.consumer}/dead-letters"))["items"]), 1)


async def forgotten_letters(s, concurrency):
    await s.create()
    records = await s.append(["a", *numbered("bad", 4), "b"])
    options = {"concurrency": concurrency, "dead_letter_topic": s.dead, "max_attempts": 1}
    worker = await s.start(Handler(failing=numbered("bad", 4)), ForgetfulLine(s.port, proxy_retries=False), **options)
    await s.reaches("6")
    same(sorted(letter["record"] for letter in await s.letters(4)), records[1:5])
    same(sorted(s.begun()), records)

    await worker.stop()
    same([record for record, _ in worker.logged_letters()], records[1:5])


@scenario(slow="never")
async def letters_are_stored_once_if_the_server_forgets_their_transaction(s):
    await forgotten_letters(s, concurrency=8)


@scenario(slow="never")
async def serial_letters_are_stored_once_if_the_server_forgets_their_transaction(s):
    await forgotten_letters(s, concurrency=1)


async def forgotten_results(s, proxy_retries):
    async def results():
        page = await s.ask("GET", f"/topics/{s.dead}/partitions/0/records?limit=10000")
        return sorted(record["value"]["of"] for record in page["records"])

    async def has_all_results():
        return len(await results()) >= len(records)  # Kafka shows a transaction a moment later

    await s.create(partitions=3)
    records = [record for p in range(3) for record in await s.append(numbered(f"{p}-", 5), p)]
    line = ForgetfulLine(s.port, proxy_retries)
    worker = await s.start(Handler(), line, concurrency=1, max_records=2, results=s.dead)
    await s.reaches("5", "5", "5")
    await s.until("all results are visible", has_all_results)
    await worker.stop()

    same(await results(), sorted(s.keys.values()))
    once_and_in_order(s, records)
    same(re.findall("could not commit|was fenced|not-applied", worker.log.read_text()), [])


@scenario(slow="never")
async def results_are_stored_once_if_the_server_forgets_their_transaction(s):
    await forgotten_results(s, proxy_retries=False)


@scenario(slow="never")
async def results_are_stored_once_if_a_proxy_retries_and_the_server_forgets(s):
    await forgotten_results(s, proxy_retries=True)


@scenario(gateway=False)
async def closed_dead_letter_topic_ends_the_worker_after_the_other_calls(s):
    await s.create()
    records = await s.append(["bad", "a"])

    async def handle(call):
        await s.begins(records)
        if call.key == "bad":
            await s.ask("POST", f"/topics/{s.dead}/close")
            raise Refusal
        await s.until("the other call has failed", lambda: any(other.outcome for other in s.calls))
        await asyncio.sleep(0.5)

    worker = await s.start(handle, dead_letter_topic=s.dead, max_attempts=1)
    await worker.ends(1)
    assert "closed" in worker.log.read_text(), "the error does not name its cause"
    same((await s.positions(), await s.holders()), (["0 1"], []))


async def result_topic_goes(s, method, suffix=""):
    results = f"{s.topic}-results"
    await s.create()
    await s.ask("PUT", f"/topics/{results}", {"partitions": 1})
    options = {"concurrency": 1, "dead_letter_topic": s.dead, "max_attempts": 2, "retry_delay": 0.01}
    worker = await s.start(Handler(), results=results, **options)
    await s.append("a")
    await s.reaches("1")

    await s.ask(method, f"/topics/{results}{suffix}")
    late = await s.append("bc")
    await s.reaches("3")
    await worker.stop()

    letters = await s.letters(2)
    same([letter["record"] for letter in letters], late)
    assert results in letters[0]["headers"]["oncelog-error"], f"the error does not name the topic: {letters[0]}"


@scenario(gateway=False)
async def result_for_a_deleted_topic_becomes_a_letter(s):
    await result_topic_goes(s, "DELETE")


@scenario(gateway=False)
async def result_for_a_closed_topic_becomes_a_letter(s):
    await result_topic_goes(s, "POST", "/close")


async def erased_records(s, concurrency, attempts):
    await s.create()
    records = await s.append(["hole", "bad", "a", "hole"])
    await s.erase([records[0], records[3]])

    async def handle(call):
        if call.key == "bad":
            await s.erase([call.record])
            await asyncio.sleep(1.1)  # a worker may use a page for a second
            raise Refusal

    options = {"dead_letter_topic": s.dead, "max_attempts": attempts, "retry_delay": 0.01}
    await s.ask("POST", f"{s.path}/close")
    worker = await s.start(handle, concurrency=concurrency, **options)
    await worker.ends()
    same((sorted(s.begun()), await s.letters(), await s.positions()), (records[1:3], [], ["4"]))


@scenario(gateway=False)
async def record_erased_during_its_last_attempt_gets_no_letter(s):
    await erased_records(s, concurrency=4, attempts=1)


@scenario(gateway=False)
async def serial_record_erased_during_its_last_attempt_gets_no_letter(s):
    await erased_records(s, concurrency=1, attempts=1)


@scenario(gateway=False)
async def serial_record_erased_after_a_failure_is_not_tried_again(s):
    await erased_records(s, concurrency=1, attempts=2)


@scenario(gateway=False, slow="always")
async def records_that_go_while_they_wait_are_skipped_and_reported(s):
    await s.create()
    records = await s.append("a" * 700)
    worker = await s.start(handler := Handler(held="a"))
    await s.begins(records[:1])
    await s.erase([records[698]])
    await s.ask("DELETE", f"{s.path}/partitions/0/records?before=697")
    await s.ask("POST", f"{s.path}/close")
    await asyncio.sleep(1.1)  # a worker may use a page for a second
    worker.may_end()
    handler.release()
    await worker.ends()
    same(([offset for _, offset in s.begun()], worker.trimmed), ([0, 697, 699], 696))


# Stops


async def stop_during_calls(s, concurrency):
    await s.create()
    records = (await s.append(range(10)))[:concurrency]
    worker = await s.start(handler := Handler(held=numbered("", 10)), concurrency=concurrency, lease=9)
    await s.begins(records)
    worker.signal(signal.SIGTERM)
    same((await s.ask("POST", f"{s.consumer}/claim", {"member": "rival", "waitMs": 11_000}))["claims"], [])
    handler.release()
    await worker.ends()
    same((sorted(s.begun()), await s.positions(), await s.holders()), (records, [str(concurrency)], []))


@scenario("asyncio", gateway=False)
async def stop_keeps_the_lease_until_the_calls_are_committed(s):
    await stop_during_calls(s, concurrency=3)


@scenario("asyncio", gateway=False)
async def serial_stop_keeps_the_lease_until_the_call_is_committed(s):
    await stop_during_calls(s, concurrency=1)


@scenario()
async def stop_behind_a_failing_key_repeats_nothing(s):
    """There are more ranges than 0.7 could store, except on a gateway. A serial worker then goes on."""
    await s.create()
    records = await s.append(key for n in range(100 if s.brokers else 520) for key in ("bad", n % 50))
    worker = await s.start(Handler(failing=["bad"]))
    await s.does(records[1::2])
    await worker.stop()
    same(await s.positions(), ["0 " + ",".join(str(offset) for _, offset in records[1::2])])
    await s.start(Handler(), concurrency=1)
    await s.does([records[40]])
    same(s.done()[len(records) // 2 :][:21], records[:41:2])


@scenario()
async def serial_crash_repeats_at_most_max_records(s):
    """The program has the same name after the crash, so it does not wait for its old lease."""
    await s.create()
    records = await s.append([*"a" * 150, "fatal", *"a" * 50])
    options = {"concurrency": 1, "max_records": 20, "member": "one", "lease": 3600}
    worker = await s.start(Handler(held=["fatal"]), **options)
    await s.begins([records[150]])
    await worker.kill()
    await s.start(Handler(), **options)
    await s.reaches("201")
    again = s.begun()[151:]
    same((s.begun()[:151], again), (records[:151], records[again[0][1] :]))
    assert 150 - 20 <= again[0][1] <= 150, f"it has gone on at {again[0]}"


# Seeks, and leases that are lost


@scenario("asyncio")
async def after_a_seek_back_old_calls_block_only_their_keys(s):
    await s.create()
    slow, other = await s.append(["slow", "other"])
    worker = await s.start(handler := Handler(held=["slow"]), lease=9)
    await s.reaches("0 1")
    await s.seek(0)
    await s.until("the other key comes again", lambda: s.done() == [other, other])
    await s.does(await s.append(["new"]))
    same(s.attempts[slow], 1)
    handler.release()
    await s.reaches("3")
    same(s.attempts[slow], 2)
    assert worker.lost, "the worker has not reported the lost lease"


@scenario()
async def after_a_seek_past_a_hanging_call_other_keys_go_on(s):
    await s.create()
    hanging, _, behind = await s.append(["hanging", "a", "hanging"])
    await s.start(handler := Handler(held=["hanging"]), lease=9)
    await s.reaches("0 1")
    await s.seek(1)
    await s.append("ab")
    await s.reaches("2 3-4")
    same(s.attempts[behind], 0)
    handler.release()
    await s.reaches("5")
    same((s.attempts[hanging], s.attempts[behind]), (1, 1))


@scenario(gateway=False)
async def deleted_consumer_is_a_lost_lease(s):
    await s.create()
    first, *_ = await s.append(range(2000))
    await s.start(Handler(takes=0.1), concurrency=2)
    for deletions in range(8):  # the deletion meets the worker at different points
        await s.until("it begins again", lambda deletions=deletions: s.done().count(first) > deletions)
        await asyncio.sleep(deletions * 0.03)
        await s.ask("DELETE", s.consumer)
    await s.until("it begins again", lambda: s.done().count(first) > 8)


@scenario(gateway=False)
async def topic_that_is_created_anew_begins_at_its_start(s):
    await s.create()
    old = await s.append([*"ab", *range(600)])
    worker = await s.start(handler := Handler(held="ab"), concurrency=2)
    await s.begins(old[:2])
    worker.may_end()  # with an error, if it looks while there is no topic
    await s.ask("DELETE", s.path)
    await s.create()
    new = await s.append(["new"] * 700)
    handler.release()
    await s.until("it gets to the new topic", lambda: worker.reading.done() or s.calls[-1].key == "new")
    if worker.reading.done():
        await worker.ends(1)
        await s.start(handler, concurrency=2)
    await s.until("it gets on", lambda: sum(call.key == "new" for call in s.calls) >= 30)
    begun = [call.record for call in s.calls if call.key == "new"]
    same(begun, new[: len(begun)])


@scenario(gateway=False, slow="never")
async def lone_worker_keeps_its_work_through_an_outage(s):
    """The server stands still for longer than the lease. The worker must not take the partition from itself."""
    await s.create()
    await s.start(handler := Handler(held=["slow", "quick"]), lease=3)
    for _ in range(3):
        await s.begins(await s.append(["slow", "quick"]))
        s.server.send_signal(signal.SIGSTOP)
        await asyncio.sleep(3.5)
        s.server.send_signal(signal.SIGCONT)
        await asyncio.sleep(1)
        handler.release()
        await s.catches_up()
        handler.released.clear()
    same(set(s.attempts.values()), {1})


# Several programs


@scenario()
async def second_program_gets_a_share_of_a_busy_topic(s):
    """Alone, the first program would take two and a half minutes."""
    await s.create(partitions=2)
    records = [record for p in range(2) for record in await s.append(numbered("k", 8) * 38, p)]
    first = await s.start(handler := Handler(takes=1), concurrency=4)
    await s.until("the first has worked on both partitions", lambda: len({p for p, _ in s.begun()}) == 2)
    second = await s.start(handler, concurrency=4)
    await s.until("the second gets work", lambda: s.calls[-1].program is second or second.under_way)
    handler.takes = 0
    if not s.brokers:
        first.may_end(), second.may_end()
        await s.ask("POST", f"{s.path}/close")
        await first.ends(), await second.ends()
    await s.catches_up()
    once_and_in_order(s, records)


@scenario(slow="always")
async def serial_worker_in_a_slow_call_leaves_other_partitions_to_others(s):
    """Its handler was quick before, so it may have claimed all of them."""
    await s.create(partitions=4)
    await s.start(handler := Handler(held=["slow"]), concurrency=1)
    for _ in range(5):
        await s.does([record for p in range(4) for record in await s.append("ab", p)])
    await s.catches_up()
    await s.begins(await s.append(["slow"]))
    await s.start(handler, concurrency=1)
    await s.does([record for p in range(1, 4) for record in await s.append("a", p)])
    handler.release()
    await s.catches_up()
    once_and_in_order(s, s.keys)


@scenario()
async def partition_of_a_dead_program_goes_to_another(s):
    await s.create()
    slow, _ = await s.append(["slow", "other"])
    first = await s.start(Handler(held=["slow"]), lease=15 if s.brokers else 6)
    await s.reaches("0 1")
    await s.start(Handler())
    await first.kill()
    await s.reaches("2")
    same(s.begun()[2:], [slow])


@scenario("asyncio")
async def two_programs_share_a_topic_through_kills_and_stops(s):
    chance, handler = random.Random(1), Handler(takes=0.02, failing=["bad"])
    options = {"dead_letter_topic": s.dead, "max_attempts": 3, "retry_delay": 0.05, "lease": 30 if s.brokers else 10}

    async def begin_round():
        """Appends records, and returns them once the workers are in the middle of them."""
        added, enough = set(), chance.randrange(15, 80)
        for p in range(2):
            keys = [f"k{chance.randrange(24)}" for _ in range(80)]
            added.update(await s.append([*keys[:3], "bad", *keys[3:]], p))
        await s.until("the round is under way", lambda: len(added.intersection(s.done())) >= enough)
        return added

    await s.create(partitions=2)
    workers = {name: await s.start(handler, member=name, **options) for name in "ab"}
    for names, server in ("a", False), ("", True), ("b", False), ("a", True), ("ab", False):
        await begin_round()
        await asyncio.gather(*(workers[name].kill() for name in names))
        if server:
            await s.kill_server(), await s.start_server()
        workers |= {name: await s.start(handler, member=name, **options) for name in names}
    await s.catches_up()

    stopped_in = set()
    for _ in range(2):
        stopped_in |= await begin_round()
        await asyncio.gather(*(worker.stop() for worker in workers.values()))
        workers = {name: await s.start(handler, member=name, **options) for name in workers}
    await s.catches_up()

    # A record comes only when the one before it with its key has succeeded, or has been tried if it is bad.
    before, last, through = {}, {}, {None}
    for record, key in sorted(s.keys.items()):
        before[record], last[record[0], key] = last.get((record[0], key)), record
    for call in s.calls:
        assert before[call.record] in through, f"{call.record} came before {before[call.record]} was done"
        if call.outcome:
            through.add(call.record)
    same(s.keys.keys() - through, set())
    same([record for record, calls in Counter(s.done()).items() if calls > 1 and record in stopped_in], [])
    bad = sorted(record for record, key in s.keys.items() if key == "bad")
    same(sorted(letter["record"] for letter in await s.letters(len(bad))), bad)
