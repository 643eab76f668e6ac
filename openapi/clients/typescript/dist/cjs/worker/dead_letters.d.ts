import { type Outgoing } from "../record.js";
import { type Schemas, type Server } from "../server.js";
/**
 * Throws if the topic is missing, and warns if the worker could not write to it. The first dead letter may come months
 * after the start, and its refusal ends the worker.
 */
export declare function checkDeadLetterTopic(server: Server, topic: string, signal: AbortSignal): Promise<void>;
/**
 * Returns the forms of a letter, to be tried in order. Its headers say where it is from and why.
 * The first is a copy, byte for byte. A record that barely fits leaves no room for those headers, and would block its
 * partition for ever. So the second has only them and the record key, and the third is as short as can be.
 */
export declare function deadLetterVariants(topic: string, record: Schemas["StoredRecord"], origin: string, consumer: string, error: unknown): Outgoing[];
export declare function reasonOf(error: unknown, maxLength: number): string;
