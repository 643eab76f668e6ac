import type { components } from "./api.js";
type StoredRecordJSON = components["schemas"]["StoredRecord"];
export interface SendOptions {
    /** The record key. */
    key?: string | Uint8Array | null | undefined;
    /** Default: see `send`. */
    partition?: number;
    /** An object, or pairs such as a Headers, a Map or the headers of a stored record. */
    headers?: Record<string, string> | Iterable<readonly [string, string]>;
    /** Default: the time of arrival. */
    timestamp?: Date;
    /** The media type of the value. */
    contentType?: string | undefined;
}
export interface StoredRecord<T = unknown> {
    partition: number;
    offset: number;
    timestamp: Date;
    key: string | Uint8Array | null;
    value: T;
    /** Names may repeat. */
    headers: [name: string, value: string][];
    /** The media type of the value. Only a tombstone has none. It is enumerable if it was stored with the record. */
    contentType?: string;
    /** The value as it arrived, if it was read with `raw: true` and is no tombstone. */
    raw?: Uint8Array;
}
/** Where a record is stored. */
export interface Ack {
    partition: number;
    /** null for a duplicate that is so old that the server no longer knows its offset. */
    offset: number | null;
    /** An earlier attempt had already stored it. */
    duplicate: boolean;
    /** It counts as a duplicate, but the server could not compare it with the stored record, for example because that is deleted. */
    uncompared: boolean;
}
/** A record that is encoded once, so that each retry sends the same bytes. */
export interface Outgoing {
    topic: string;
    partition: number | undefined;
    key: string | Uint8Array | undefined;
    json: string;
    /** For a worker's result or letter, the partition of its cause. */
    home?: number;
    /** For a batch that ends with this record. */
    bookmark?: string;
}
export declare const jsonType = "application/json";
export declare function encode(topic: string, value: unknown, options: SendOptions): Outgoing;
export declare function decode<T>(partition: number, record: StoredRecordJSON, raw?: boolean): StoredRecord<T>;
/** Like `decode`, but the result shares nothing with `record`. A handler may change it, and a retry still gets what is stored. */
export declare function decodeCopy(partition: number, record: StoredRecordJSON, raw?: boolean): StoredRecord;
/** Returns a string with one character for each byte, as btoa and headers take it. */
export declare function byteString(bytes: Uint8Array): string;
/** Returns a record key with one character for each byte, so that it is the same whether it was sent as text or as bytes. */
export declare function keyByteString({ key, keyBase64 }: StoredRecordJSON): string | undefined;
export declare function fromBase64(base64: string): Uint8Array;
export declare function fromByteString(text: string): Uint8Array;
/** Returns a record's partition: the given one, or that of its record key, or else one chosen by `otherwise`. */
export declare function route({ partition, key }: Outgoing, partitions: number, otherwise: () => number): number;
/** Returns the partition for a record key, as Kafka's Java client (murmur2) and oncelog's other clients do. */
export declare function partitionOf(key: string | Uint8Array, partitions: number): number;
export {};
