/**
 * Write to and read from oncelog, a log that never stores a record twice, even after retries.
 * A value is a string, a Uint8Array, or anything that can be JSON. When you read it, it has the same type.
 */
export type { PushChanges, PushSettings, RecordPosition, SourceChanges, SourceSettings, StoryQuery, TopicSettings } from "./admin.js";
/** The types of the whole HTTP API, for example for `createClient<paths>()` of openapi-fetch. */
export type { components, paths } from "./api.js";
export { Client, type ClientOptions } from "./client.js";
export type { EachAck } from "./each_ack.js";
export { OncelogError } from "./errors.js";
export type { Place } from "./producer/producer_id.js";
export type { ReadOptions, ReadTopicOptions, Start, TopicReader } from "./reader.js";
export type { Ack, SendOptions, StoredRecord } from "./record.js";
export type { SearchOptions, Where } from "./selection.js";
export type { ServerOptions } from "./server.js";
export type { WorkOptions } from "./worker/job.js";
export type { AppendEachOptions, AppendOptions, Transaction } from "./transaction.js";
