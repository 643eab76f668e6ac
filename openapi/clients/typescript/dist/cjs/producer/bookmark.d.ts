/** The rule that chooses the partition of a record if the program has not given one. */
export interface Routing {
    /** The number of partitions over which keys are hashed. */
    hashOver: number;
    /** The partition for records without a key. If `hashOver` is 1, it gets the records with a key too. */
    defaultPartition: number;
}
export interface Bookmark {
    routing: Routing;
    /** It is undefined if the bookmark has no checksum that this client can compute. */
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
