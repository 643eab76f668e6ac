/** Where the records go that have no explicit partition. */
export interface Routing {
    /** The number of partitions over which keys are hashed. */
    hashOver: number;
    /** For records without a key, and for all if `hashOver` is 1. */
    defaultPartition: number;
}
export interface Bookmark {
    routing: Routing;
    /** undefined if it has none that this client can compute. */
    checksum: number | undefined;
}
export declare function formatBookmark({ hashOver, defaultPartition }: Routing, checksum: number): string;
/** Returns undefined for a text that does not tell the routing, such as a program's own bookmark. */
export declare function parseBookmark(text: string): Bookmark | undefined;
/**
 * Continues a CRC-32 with a record as it is sent: its value, key, headers, explicit timestamp and content type. JSON
 * delimits each field and each record, so bytes that move from one to the next change the checksum.
 */
export declare function addToChecksum(checksum: number, recordJSON: string): number;
