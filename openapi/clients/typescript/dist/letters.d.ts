import { type Outgoing } from "./record.js";
import type { Schemas } from "./server.js";
/**
 * Returns the forms of a letter, to be tried in order. Its headers say where it is from and why.
 * The first is a copy, byte for byte. A record that barely fits leaves no room for those headers, and would block its
 * partition for ever. So the second has only them and the record key, and the third is as short as can be.
 */
export declare function deadLetters(topic: string, record: Schemas["StoredRecord"], origin: string, consumer: string, error: unknown): Outgoing[];
