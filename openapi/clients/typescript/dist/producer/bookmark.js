// Formats and parses a producer's bookmark. That is a short text which a producer with the option `resume` sends with each batch,
// and which the server stores. The next run (resume.ts) reads it to route keys in the same way, and to check that its input has not
// changed. It has a version, the routing, and a checksum of the partition's records so far:
//
//   json1 hash=4 crc=1a2b3c4d         keys are hashed over 4 partitions
//   json1 partition=2 crc=1a2b3c4d    all records go to partition 2
//
// The Python client writes the same. The Go client's version is "go1", which has the same routing but another
// checksum. Later releases must read this format and compute the same checksum, so tests/bookmarks.json pins both.
const format = /^(json1|go1) (?:hash=([1-9]\d{0,8})|partition=(\d{1,9}))(?: crc=([0-9a-f]{8}))?$/;
export function formatBookmark({ hashOver, defaultPartition }, checksum) {
    const routing = defaultPartition > 0 ? `partition=${defaultPartition}` : `hash=${hashOver}`;
    return `json1 ${routing} crc=${checksum.toString(16).padStart(8, "0")}`;
}
/** Returns undefined for a text that does not tell the routing, such as a program's own bookmark. */
export function parseBookmark(text) {
    const match = format.exec(text);
    if (!match)
        return undefined;
    const [, version, hashOver = 1, partition = 0, crc] = match;
    const routing = { hashOver: Number(hashOver), defaultPartition: Number(partition) };
    return { routing, checksum: crc && version === "json1" ? Number.parseInt(crc, 16) : undefined };
}
/** The CRC-32 remainder of each byte. Browsers have no built-in function for this checksum. */
const remainders = Int32Array.from({ length: 256 }, (_, byte) => {
    let remainder = byte;
    for (let bit = 0; bit < 8; bit++)
        remainder = (remainder >>> 1) ^ (remainder & 1 ? 0xedb88320 : 0);
    return remainder;
});
const addByte = (crc, byte) => (crc >>> 8) ^ (remainders[(crc ^ byte) & 0xff] ?? 0);
/**
 * Continues a CRC-32 with a record as it is sent: its value, key, headers, explicit timestamp and content type. JSON
 * delimits each field and each record, so bytes that move from one to the next change the checksum.
 */
export function addToChecksum(checksum, recordJSON) {
    let crc = ~checksum;
    // ASCII is its own UTF-8, and encoding a small record would take longer than its checksum.
    let at = 0;
    for (; at < recordJSON.length && recordJSON.charCodeAt(at) < 0x80; at++) {
        crc = addByte(crc, recordJSON.charCodeAt(at));
    }
    if (at < recordJSON.length) {
        for (const byte of new TextEncoder().encode(recordJSON.slice(at)))
            crc = addByte(crc, byte);
    }
    return ~crc >>> 0;
}
