import { OncelogError } from "./errors.js";
import type { Identities } from "./identities.js";
import { type Ack, type Outgoing } from "./record.js";
import { type Server } from "./server.js";
import type { Shape } from "./topics.js";
/** Routes the records of one run, and decides which of them are stored already. */
export declare class Resumer {
    #private;
    constructor(server: Server, ids: Identities, name: string, checked: boolean);
    /** Learns, once, what earlier runs have stored. Throws "unsupported" if that is to be checked, but cannot be. */
    load(): Promise<void>;
    /** Returns the shape that a topic had at its first record, or undefined if it has had none. */
    peek(topic: string): Shape | undefined;
    /** Forgets a topic that the program has closed or deleted. A new one of that name has nothing to skip. */
    forgetTopic(topic: string): void;
    /**
     * Takes the next record of the input, after `load`. For a new record, it sets the partition and the bookmark, and
     * returns undefined. Any other record must not be sent, and gets its outcome.
     */
    accept(record: Outgoing, shape: Shape): Ack | OncelogError | undefined;
    /** Throws if the input has ended before the last stored record, in one topic or in any. */
    checkComplete(topic?: string): Promise<void>;
    /** Call it when the program has been told how its import has ended. */
    cancelExitWarning(): void;
}
