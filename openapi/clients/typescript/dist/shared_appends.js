// Lets concurrent appends share a request to POST /appends. What that request does not store, each caller sends again alone.
//
// There is one slot. The appends that a program makes together take it together, and an append that is alone goes on its partition's
// own route. Later appends wait, and share the next request. A request holds the slot until it ends, but for `maxHoldMs` at most. A
// slow or stalled request therefore delays nobody else for longer.
import { OncelogError } from "./errors.js";
import { AppendsRoute } from "./producer/combiner_route.js";
import { gather } from "./producer/gather.js";
import { isEdgeFunction } from "./runtime/edge.js";
import { isProcess } from "./runtime/process.js";
const maxHoldMs = 5;
const maxItems = 256;
/** In characters. A larger record goes alone. */
const maxRecordSize = 16 << 10;
const maxRequestSize = 128 << 10;
/**
 * Until the client knows whether appends can share, this many go alone at once. The rest of its first burst waits for the answer,
 * but for `maxDiscoveryMs` at most.
 */
const maxAloneDuringDiscovery = 16;
const maxDiscoveryMs = 1_000;
/**
 * With this preference, the server chooses the partition again, by the same hash but with the topic's current count. Programs that
 * know different counts thus still send a key to one partition.
 */
export const routeByKey = "partition=by-key";
/** Tells whether the client has chosen a record's partition by a hash, and not the program. */
export const isRoutedByKey = (record) => record.partition === undefined;
export class SharedAppends {
    #server;
    #route;
    /** True where one caller's request may carry the appends of others. In a page, an append that waits would be lost if the user left. */
    #runtimeCanShare = isProcess && !isEdgeFunction();
    #waiting = [];
    #inFlight = 0;
    /** Each request has its own object, so that a late one cannot free the slot for its successor. */
    #slot = { freeAt: 0 };
    #timer;
    #discoveryEndsAt;
    constructor(server) {
        this.#server = server;
        const isIdle = () => this.#inFlight === 0 && this.#waiting.length === 0;
        this.#route = new AppendsRoute(server, isIdle, () => this.#start());
    }
    /** Returns undefined if the append cannot share. */
    join(append) {
        // An empty key or a negative partition would get the whole request refused.
        const isFit = append.key.length > 0 && append.partition >= 0 && append.record.json.length <= maxRecordSize;
        if (!this.#runtimeCanShare || !isFit || this.#isRuledOut())
            return undefined;
        const started = new Promise((resolve) => {
            if (this.#waiting.push({ append, resolve }) === 1)
                this.#startSoon();
        });
        // This callback runs in the caller's asynchronous context, so a shared request carries the trace of its first append.
        return started.then((turn) => ("members" in turn ? this.#sendGroup(turn) : turn));
    }
    #isRuledOut() {
        return this.#server.takesKeyedItems === false || this.#route.isPaused || this.#server.dependsOnCaller;
    }
    #startSoon() {
        void gather(() => this.#waiting.length, Infinity).then(() => this.#start());
    }
    /** Starts as many of the waiting appends as may go now, and sets the timer for the rest. */
    #start() {
        clearTimeout(this.#timer);
        while (this.#waiting.length > 0) {
            // The route is probed only if appends overlap, so a lone caller never pays for that.
            const overlaps = this.#inFlight + this.#waiting.length > 1;
            const canShare = overlaps && this.#server.takesKeyedItems === true && !this.#isRuledOut() && this.#route.checkUsable();
            const delayMs = (canShare ? this.#slot.freeAt : this.#aloneAllowedAt()) - performance.now();
            if (delayMs > 0) {
                this.#timer = setTimeout(() => this.#start(), delayMs);
                return;
            }
            // The preference `routeByKey` applies to a whole request. Splitting only here keeps requests large if both kinds alternate.
            const taken = this.#take(canShare ? maxItems : 1);
            this.#takeSlot(taken.filter(({ append }) => isRoutedByKey(append.record)));
            this.#takeSlot(taken.filter(({ append }) => !isRoutedByKey(append.record)));
        }
    }
    /** Returns when the next append may go alone, while the route cannot be used. */
    #aloneAllowedAt() {
        if (this.#inFlight < maxAloneDuringDiscovery || this.#isRuledOut())
            return 0;
        this.#discoveryEndsAt ??= performance.now() + maxDiscoveryMs;
        return this.#discoveryEndsAt;
    }
    /** Takes the appends for one request, whose header Producer-Fence must be right for all of them. */
    #take(limit) {
        const fence = this.#waiting[0]?.append.fence?.value;
        let size = 0;
        const end = this.#waiting.findIndex(({ append }, i) => {
            size += append.record.json.length;
            return i === limit || size > maxRequestSize || append.fence?.value !== fence;
        });
        return this.#waiting.splice(0, end < 0 ? Infinity : end);
    }
    #takeSlot(members) {
        if (members.length === 0)
            return;
        const slot = { freeAt: performance.now() + maxHoldMs };
        this.#slot = slot;
        this.#inFlight++;
        const leave = () => {
            slot.freeAt = 0;
            this.#inFlight--;
            if (this.#waiting.length > 0)
                this.#startSoon();
        };
        members[0]?.resolve(members.length === 1 ? { leave } : { members, leave });
    }
    /** Sends a shared request, and gives the other appends their turns. Returns the turn of the first. */
    async #sendGroup({ members, leave }) {
        const [ownTurn = {}, ...turns] = await this.#post(members.map(({ append }) => append));
        for (const [i, turn] of turns.entries())
            members[i + 1]?.resolve(turn);
        leave();
        return ownTurn;
    }
    /** Makes one attempt, and returns what it means for each append. It never rejects. */
    async #post(appends) {
        const body = `{"appends":[${appends.map(encodeItem).join()}]}`;
        const prefer = appends.every(({ record }) => isRoutedByKey(record)) ? `partial-acks, ${routeByKey}` : "partial-acks";
        const request = { expectsField: "appends", deadline: 0, upload: true, isLimited: true, prefer, fence: appends[0]?.fence, body };
        const result = await this.#server.attempt("POST", "/appends", request);
        if ("error" in result) {
            // The server's refusal of some items, such as a reused key, is no reason to stop sharing.
            const isFromServer = result.error instanceof OncelogError && result.error.problem !== undefined;
            if (!isFromServer)
                this.#route.noteFailure(result.error);
            return turnsAfterFailure(appends, result);
        }
        const acks = matchAcks(appends, result.answer.appends);
        if (acks)
            this.#route.noteSuccess();
        else
            this.#route.noteFailure(undefined);
        return acks?.map((ack) => ({ ack })) ?? appends.map(() => ({ mayBeStored: true }));
    }
}
let decoder;
function encodeItem({ record, partition, key }) {
    decoder ??= new TextDecoder("utf-8", { ignoreBOM: true });
    const target = `"topic":${JSON.stringify(record.topic)},"partition":${partition}`;
    return `{${target},"idempotencyKey":${JSON.stringify(decoder.decode(key))},"records":[${record.json}]}`;
}
/**
 * Returns the acknowledgement of each append, unless they do not all fit. Only their order says whose they are. The partition does
 * not, because the server may have chosen another, and a duplicate names that of its original.
 */
function matchAcks(appends, responses) {
    if (!Array.isArray(responses) || responses.length !== appends.length)
        return undefined;
    const fits = ({ record }, i) => responses[i]?.topic === record.topic;
    return appends.every(fits) ? responses.map(ackOf) : undefined;
}
export function ackOf({ partition, baseOffset, duplicate, uncompared }) {
    return { partition, offset: baseOffset, duplicate, uncompared: Boolean(uncompared) };
}
/** Returns each append's share of a failed request. The server lists the items that it has refused or stored. */
function turnsAfterFailure(appends, { error, retryAfterMs }) {
    if (!(error instanceof OncelogError))
        return appends.map(() => ({ mayBeStored: true }));
    const refused = new Set(Array.isArray(error.problem?.errors) ? error.problem.errors.map((item) => item?.pointer) : []);
    const isRefused = (i) => refused.has(`/appends/${i}`);
    const others = appends.filter((_, i) => !isRefused(i));
    const acks = matchAcks(others, error.problem?.acks);
    // A proxy's 413 proves nothing here: it may have replaced the body of the server's 413 for one item.
    const storedNothing = error.outcome === "not-applied" && error.code !== "foreign-answer";
    return appends.map((_, i) => {
        const ack = isRefused(i) ? undefined : acks?.shift();
        if (ack)
            return { ack };
        // A final error may be about another item, so the append's own request has to show what is wrong with it, if anything.
        const mayBeStored = !storedNothing && !isRefused(i);
        if (!error.retryable)
            return { mayBeStored };
        return { firstAttempt: { error: errorOfItem(error, mayBeStored ? "unknown" : "not-applied"), retryAfterMs } };
    });
}
/** Copies a request's error without what it says of the other items. Each append needs its own, because retries modify it. */
function errorOfItem({ code, message, retryable, status, problem }, outcome) {
    const ownProblem = problem && { ...problem, outcome };
    delete ownProblem?.acks;
    delete ownProblem?.errors;
    return new OncelogError({ code, message, outcome, retryable }, status, ownProblem);
}
