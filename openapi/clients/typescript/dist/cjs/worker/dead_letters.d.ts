import { type Outgoing } from "../record.js";
import { type Schemas, type Server } from "../server.js";
/**
 * Throws if the topic is missing, and warns if the worker could not write to it. The first dead letter may come months
 * after the start, and its refusal ends the worker.
 */
export declare function checkDeadLetterTopic(server: Server, topic: string, signal: AbortSignal): Promise<void>;
/**
 * Returns three variants of a record's dead letter, to be tried in order. Their headers say where the record is from, and why it
 * has failed.
 *
 * The first variant has the record's key, value and headers. A record near the size limit leaves no space for the added headers,
 * and would block its partition forever. So the second variant has only those headers and the record key, and the third is as short
 * as possible.
 */
export declare function deadLetterVariants(topic: string, record: Schemas["StoredRecord"], origin: string, consumer: string, error: unknown): Outgoing[];
/**
 * Returns an error as a short text. Lone surrogates, which the cut can leave behind and UTF-8 cannot encode, become question
 * marks.
 */
export declare function reasonOf(error: unknown, maxLength: number): string;
