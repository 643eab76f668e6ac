import type { OncelogError } from "../errors.js";
import type { ProducerId } from "./producer_id.js";
/** Returns how many of a producer's records the partition has in an epoch, or undefined if the refusal does not tell. */
export declare function countKeptRecords({ code, problem }: OncelogError, epoch: number, inKafka: boolean): number | undefined;
/** Warns once for each producer id, however many partitions are affected. */
export declare function reportLoss({ claim }: ProducerId, topic: string, partition: number, records: number): void;
