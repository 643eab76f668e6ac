"""Makes a scenario from a seed. The seed fixes the steps, but not their timing.

Some combinations are left out, because the manual promises too little for them. That keeps the oracle strict.
"""

import random
from dataclasses import replace

from proxy import REFUSALS, TEMPORARY_FAULTS
from steps import Create, Delete, Expire, Grow, LimitBatch, LimitBody, RollBack, Scenario, Snapshot, TakeOver, Write

MANY_PARTITIONS = 12  # all clients combine the batches of this many
BURST = 1300  # appends at once; more than any client has threads, connections or places in its shared requests
LOSSES = ["lose-response", "lose-response", "lose-request", "late", "502-after", "504-after", "504-late", "503"]


def random_scenario(seed):
    return Generator(seed).scenario()


class Generator:
    """Builds a scenario from episodes. Each is a method that returns a few steps.

    Wherever a choice is listed several times, it is that much more likely.
    """

    def __init__(self, seed):
        self.dice = random.Random(seed)
        self.settings = self.draw_settings()
        self.partitions = self.settings.partitions or self.settings.auto_create
        self.resumes = self.settings.producer == "resuming"

    def one_of(self, *choices):
        return self.dice.choice(choices)

    def draw_settings(self):
        partitions = self.one_of(1, 1, 2, 3, MANY_PARTITIONS, MANY_PARTITIONS, 20)
        is_wide = partitions >= MANY_PARTITIONS
        auto_create = self.one_of(0, 0, 0, 0, 1, 3)
        impatient = self.dice.random() < 0.3
        has_quota = self.dice.random() < 0.1 and not impatient  # its Retry-After is longer than such a client waits
        return Scenario(
            [],
            producer=self.one_of("unnamed", "unnamed", "unnamed", "unnamed", "named", "resuming"),
            impatient=impatient,
            topics=self.one_of(1, 2) if is_wide else self.one_of(1, 1, 1, 2),
            partitions=self.one_of(partitions, 0) if auto_create else partitions,
            batch_bytes=self.one_of(1 << 20, 1 << 20, 1000) if is_wide else self.one_of(1 << 20, 2000, 1000, 1000),
            auto_create=auto_create,
            quota=40 if has_quota else 0,
        )

    def scenario(self):
        # With only a few kinds of episodes, each kind is more likely to meet itself and the others.
        episodes = self.dice.choices(self.possible_episodes(), k=self.one_of(2, 3, 4))
        steps = self.one_of([], [self.write()], [self.write()])
        settings = self.settings
        if self.may_begin_without_topics() and self.dice.random() < 0.25:
            steps, settings = [self.write_that_creates_topics()], replace(settings, partitions=0)

        for _ in range(self.one_of(2, 3, 4)):
            steps += self.dice.choice(episodes)()
            if self.settings.producer != "unnamed" and self.dice.random() < 0.6:
                steps.append(replace(self.write(), then="close"))  # the producer may have stopped

        # These come last, because a cancelled append can arrive at any time, also in a topic that is created again.
        if not self.resumes:
            steps += [self.concurrent_appends() for _ in range(self.one_of(0, 1, 2))]
        if self.may_have_a_burst() and self.dice.random() < 0.05:
            steps.append(self.burst())
        return replace(settings, steps=steps)

    def may_begin_without_topics(self):
        """An import could not get past a missing topic, and a quota could refuse the request that creates it."""
        return not (self.resumes or self.settings.auto_create or self.settings.quota)

    def may_have_a_burst(self):
        return not (self.resumes or self.settings.impatient or self.settings.quota)

    def possible_episodes(self):
        episodes = [self.storm, self.storm, self.outage, self.refusal, self.growth]
        episodes += [self.expiry] * 2 if self.settings.producer == "unnamed" else [self.takeover]
        if self.partitions >= MANY_PARTITIONS:
            episodes += [self.combined_request] * 8
        if self.settings.impatient:
            episodes += [self.outage] * 8

        # An import repeats its input, so a lower limit or a topic with fewer partitions could make every run fail.
        if not self.resumes:
            episodes += [self.lower_limit, self.repeats_after_growth]
        # A request that an impatient client has given up can arrive at any time, also in a topic that is created again.
        if not self.resumes and not self.settings.impatient:
            episodes += [self.recreation, self.recreation, self.rollback, self.rollback]
        return episodes

    # Writes

    def write(self):
        if not self.resumes and self.dice.random() < 0.15:
            return self.append_or_transaction()

        records = self.one_of(1, 3, 12, 24, 24, 60)
        return Write(
            records,
            routing=self.one_of("keys", "keys", "one key", "partitions", "none"),
            size=self.one_of(10, 200, 200),
            large=self.some_positions(records, chance=0.25),
            senders=1 if self.resumes else self.one_of(1, 1, 2, 4),  # an import has the same order in every run
            waves=self.one_of(1, 1, 3),
            pause=self.one_of(0.005, 0.05),
            then=self.one_of(*["wait"] * 6, "flush", "flush", "close"),
        )

    def append_or_transaction(self):
        return Write(
            self.one_of(1, 3, 6),
            method=self.one_of("append", "transaction"),
            routing=self.one_of("keys", "partitions"),
            senders=self.one_of(1, 3),
        )

    def concurrent_appends(self):
        """Returns a write whose appends share requests, with faults, cancellations and perhaps an early close."""
        senders = self.one_of(4, 8) if self.settings.quota else self.one_of(4, 12, 24)
        records = senders * self.one_of(1, 3)
        close_after = self.one_of(0, 0, 0.003, 0.03)
        fault = self.one_of(self.one_of(*LOSSES), self.dice.choice([*TEMPORARY_FAULTS, *REFUSALS]))
        return Write(
            records,
            method="append",
            routing=self.one_of("keys", "partitions", "none"),
            large=self.some_positions(records, chance=0.3),
            repeats=self.repeated_positions(records),
            senders=senders,
            then="close" if close_after else "wait",
            cancelled=sorted(self.dice.sample(range(records), self.one_of(0, 1, records // 3))),
            cancel_after=self.one_of(0.0005, 0.003, 0.02),
            close_after=close_after,
            target=self.one_of("combined", "combined", "writes"),
            faults=[fault] * self.one_of(0, 1, 1, 3),
        )

    def burst(self):
        return Write(
            BURST,
            method="append",
            routing=self.one_of("keys", "partitions", "none"),
            repeats=self.repeated_positions(24),
            senders=BURST,
            target="combined",
            outage=self.one_of("", "not-ready", "refuse", *LOSSES),
            outage_seconds=2,
        )

    def write_that_creates_topics(self):
        """The second wave must succeed, although the client may still be looking the topics up for the first."""
        return Write(
            self.one_of(4, 8),
            method=self.one_of("send", "send", "append"),
            routing=self.one_of("keys", "partitions", "none"),
            senders=self.one_of(1, 2),
            waves=2,
            pause=self.one_of(0, 0.05),
            creates=self.settings.partitions,
            then=self.one_of("wait", "flush"),
            target="all",
            faults=["slow-response"] * self.one_of(0, 4),
        )

    def write_to_one_partition(self):
        """Returns a write with several batches for one partition, unless the topic allows large ones."""
        return replace(self.write(), method="send", records=self.one_of(12, 24), routing="one key", size=200)

    def write_to_many_partitions(self):
        """Returns a write with a small batch for each of many partitions."""
        records = self.partitions * self.settings.topics * self.one_of(1, 1, 2)
        return Write(
            records,
            routing=self.one_of("partitions", "partitions", "keys"),
            large=self.some_positions(records, chance=0.6),
            senders=1 if self.resumes else self.one_of(1, 1, 3),
            then=self.one_of("wait", "flush"),
            target="combined",
        )

    def some_positions(self, records, chance):
        """Chooses the large records of a write. An import has none, because it could never get past one."""
        if self.resumes or self.dice.random() > chance:
            return []
        return sorted({self.dice.randrange(records) for _ in range(self.one_of(1, 2))})

    def repeated_positions(self, records):
        return sorted(self.dice.sample(range(records), self.one_of(0, 1, records // 4)))

    def write_with_losses(self):
        if self.partitions >= MANY_PARTITIONS and self.dice.random() < 0.4:
            return replace(self.write_to_many_partitions(), faults=self.one_of([], [self.one_of(*LOSSES)]))

        write = self.one_of(self.write(), self.write_to_one_partition())
        return replace(write, faults=[self.one_of("twice", *LOSSES)] * self.one_of(1, 1, 2, 4))

    def around(self, *changes):
        """Lets an operator make changes before a write, or between two of its attempts."""
        return self.one_of(
            [*changes, self.write()],
            [*changes, self.write_with_losses()],
            [replace(self.write_with_losses(), meanwhile=list(changes))],
            [replace(self.write_with_losses(), meanwhile=list(changes))],
        )

    # Episodes

    def storm(self):
        faults = [self.one_of("pass", self.dice.choice(TEMPORARY_FAULTS)) for _ in range(self.one_of(4, 12, 24))]
        write = self.one_of(self.write(), self.write_to_one_partition())
        return [replace(write, target=self.one_of("writes", "writes", "all"), faults=faults)]

    def outage(self):
        """The later waves still have time left when an impatient client gives the first one up."""
        write = self.one_of(self.write(), self.write_to_one_partition())
        write = replace(write, waves=self.one_of(1, 2, 3), pause=self.one_of(0.15, 0.3))
        fault = self.one_of("refuse", *["504-after", "504-late"] * 2, *LOSSES)
        return [replace(write, target=self.one_of("writes", "writes", "writes", "all"), outage=fault)]

    def refusal(self):
        """A second refusal meets a producer with a new epoch, of which the server may not know yet."""
        faults = [*self.one_of([], [self.one_of(*LOSSES)]), self.dice.choice(REFUSALS)]
        return [replace(self.write(), faults=faults)] * self.one_of(1, 2)

    def combined_request(self):
        """The changes make the server refuse only some batches, of the request itself or when they are retried."""
        fault = self.one_of(self.dice.choice(TEMPORARY_FAULTS), self.one_of("200-after", "403-after", "403"))
        changes = self.one_of([], [Expire(one_in=3)], [] if self.resumes else [LimitBatch(1000)])
        return [replace(self.write_to_many_partitions(), faults=self.one_of([], [fault], [fault]), meanwhile=changes)]

    def expiry(self):
        return self.around(Expire(self.one_of(1, 1, 2)))

    def takeover(self):
        return [*self.around(TakeOver()), self.write()]

    def lower_limit(self):
        return self.around(self.one_of(LimitBody(1000), LimitBatch(1000)), *self.one_of([], [], [Expire()]))

    def growth(self):
        more = self.one_of(1, 4)
        self.partitions += more
        return self.around(Grow(more))

    def repeats_after_growth(self):
        """The originals are then in other partitions than their repeats would go to, also for a new client."""
        appends = Write(24, "append", self.one_of("keys", "keys", "none"), senders=self.one_of(4, 12))
        more = self.one_of(1, 4)
        self.partitions += more
        repeating = replace(appends, repeats=list(range(1, 24, 4)), target="combined")
        return [replace(appends, then=self.one_of("wait", "close")), Grow(more), repeating]

    def recreation(self):
        self.partitions = self.one_of(self.partitions, self.partitions, self.partitions // 2 + 1, self.partitions + 3)
        if self.dice.random() < 0.3:
            return [Delete(), self.write(), Create(self.partitions), self.write()]
        return [*self.around(Delete(), Create(self.partitions)), self.write()]

    def rollback(self):
        changes = self.one_of([], [self.write(), Expire()], [Grow(4)])
        return [Snapshot(), *changes, self.write(), *self.around(RollBack()), self.write()]
