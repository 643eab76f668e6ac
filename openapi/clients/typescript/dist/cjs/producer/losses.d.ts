import type { OncelogError } from "../errors.js";
import type { ProducerId } from "./producer_id.js";
/**
 * Returns how many of a producer's records in `epoch` the partition still has, according to the error with which the server has
 * refused a batch. Returns undefined if the error does not tell. `inKafka` is true if the server stores its records in Kafka.
 */
export declare function countKeptRecords({ code, problem }: OncelogError, epoch: number, inKafka: boolean): number | undefined;
/** Warns once for each producer id, however many partitions are affected. */
export declare function reportLoss({ claim }: ProducerId, topic: string, partition: number, records: number): void;
