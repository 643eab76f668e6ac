"use strict";
Object.defineProperty(exports, "__esModule", { value: true });
exports.jsonType = void 0;
exports.encode = encode;
exports.decode = decode;
exports.decodeCopy = decodeCopy;
exports.byteString = byteString;
exports.keyByteString = keyByteString;
exports.fromBase64 = fromBase64;
exports.fromByteString = fromByteString;
exports.route = route;
exports.partitionOf = partitionOf;
const errors_js_1 = require("./errors.js");
const json_js_1 = require("./json.js");
exports.jsonType = "application/json";
function encode(topic, value, options) {
    const { partition, headers, timestamp, contentType } = options;
    // The partition may be chosen after the caller has reused its buffer. bytesOf never returns a Buffer, whose slice does not copy.
    const key = bytesOf(options.key)?.slice() ?? options.key ?? undefined;
    if (key !== undefined && typeof key !== "string" && !(key instanceof Uint8Array)) {
        throw (0, errors_js_1.invalid)(`the record key must be a string or a Uint8Array, not ${typeof key}`);
    }
    if (partition !== undefined && !Number.isInteger(partition))
        throw (0, errors_js_1.invalid)("the partition must be an integer");
    if (timestamp !== undefined && timestamp !== null && typeof timestamp.getTime !== "function") {
        throw (0, errors_js_1.invalid)(`the timestamp must be a Date, not ${typeof timestamp}`);
    }
    if (Number.isNaN(timestamp?.getTime()))
        throw (0, errors_js_1.invalid)("the timestamp is an invalid Date");
    if (!headers && !timestamp && contentType === undefined && typeof key !== "object") {
        // join makes one string. A template would keep a tree of its parts, which slows the garbage collector down.
        const json = ["{", valueMember(value), key === undefined ? "" : `,"key":${JSON.stringify(key)}`, "}"].join("");
        return { topic, partition, key, json };
    }
    const pairs = headers && (Symbol.iterator in headers ? [...headers] : Object.entries(headers));
    const rest = JSON.stringify({
        ...(key instanceof Uint8Array ? { keyBase64: toBase64(key) } : { key }),
        headers: pairs?.map(headerOf),
        timestamp: timestamp ? encodeTimestamp(timestamp.getTime()) : undefined,
        contentType,
    });
    return { topic, partition, key, json: `{${valueMember(value)}${rest === "{}" ? "" : ","}${rest.slice(1)}` };
}
/** Returns a number, or text for a time in early 1970, whose ten digits the server would refuse as seconds. */
function encodeTimestamp(millis) {
    return millis >= 1e9 && millis < 1e10 ? new Date(millis).toISOString() : millis;
}
function headerOf(pair) {
    const rule = 'headers must be an object, such as { trace: "abc" }, or a list of pairs, such as [["trace", "abc"]]';
    if (typeof pair === "string" || !(Symbol.iterator in Object(pair)))
        throw (0, errors_js_1.invalid)(rule);
    const [name, value] = pair;
    if (Number.isNaN(value))
        throw (0, errors_js_1.invalid)(`the header ${name} is NaN; pass a string`);
    return { name, value };
}
function valueMember(value) {
    const bytes = bytesOf(value);
    if (bytes)
        return `"valueBase64":"${toBase64(bytes)}"`;
    // UTF-8 cannot express half an emoji, but a JSON string can.
    if (typeof value === "string" && !/\p{Surrogate}/u.test(value))
        return `"valueText":${JSON.stringify(value)}`;
    return `"value":${(0, json_js_1.stringify)(value)}`;
}
function decode(partition, record, raw = false) {
    const { offset, timestamp, key, keyBase64, valueText, valueBase64, contentType, headers } = record;
    const bytes = valueBase64 === undefined ? undefined : fromBase64(valueBase64);
    let value = record.value;
    let implied = value === null ? undefined : exports.jsonType;
    if (valueText !== undefined)
        [value, implied] = [fromText(valueText, contentType), "text/plain; charset=utf-8"];
    else if (value === undefined)
        [value, implied] = [bytes, "application/octet-stream"];
    const decoded = {
        partition,
        offset,
        timestamp: new Date(timestamp),
        key: keyBase64 === undefined ? (key ?? null) : fromBase64(keyBase64),
        value: value,
        headers: headers.map(({ name, value }) => [name, value]),
    };
    if (contentType !== undefined)
        decoded.contentType = contentType;
    // Programs that compare or print such records see only the members above.
    else if (implied)
        Object.defineProperty(decoded, "contentType", { value: implied, writable: true, configurable: true });
    if (raw && bytes)
        decoded.raw = bytes;
    return decoded;
}
/** Like `decode`, but the result shares nothing with `record`. A handler may change it, and a retry still gets what is stored. */
function decodeCopy(partition, record, raw = false) {
    const decoded = decode(partition, record, raw);
    if (decoded.value === record.value)
        decoded.value = (0, json_js_1.copyParsed)(record.value);
    return decoded;
}
/** The server returns JSON as text if strict parsers would refuse it, as with half an emoji. Ours does not. */
function fromText(text, contentType = "") {
    try {
        return /^application\/json\s*(;|$)/i.test(contentType) ? (0, json_js_1.parse)(text) : text;
    }
    catch {
        return text;
    }
}
/** Returns the bytes of binary data of any type. As JSON it would become `{}`. */
function bytesOf(value) {
    if (ArrayBuffer.isView(value))
        return new Uint8Array(value.buffer, value.byteOffset, value.byteLength);
    // In Jest, the buffers that Node.js makes are no instances of the test's ArrayBuffer.
    return value?.[Symbol.toStringTag] === "ArrayBuffer" ? new Uint8Array(value) : undefined;
}
/** Returns a string with one character for each byte, as btoa and headers take it. */
function byteString(bytes) {
    let text = "";
    for (let i = 0; i < bytes.length; i += 8192)
        text += Reflect.apply(String.fromCharCode, null, bytes.subarray(i, i + 8192));
    return text;
}
/** Returns a record key with one character for each byte, so that it is the same whether it was sent as text or as bytes. */
function keyByteString({ key, keyBase64 }) {
    if (keyBase64 !== undefined)
        return atob(keyBase64);
    if (typeof key !== "string")
        return undefined;
    return /\P{ASCII}/u.test(key) ? byteString(new TextEncoder().encode(key)) : key;
}
const toBase64 = (bytes) => btoa(byteString(bytes));
function fromBase64(base64) {
    return fromByteString(atob(base64));
}
function fromByteString(text) {
    const bytes = new Uint8Array(text.length);
    for (let i = 0; i < text.length; i++)
        bytes[i] = text.charCodeAt(i);
    return bytes;
}
/** Returns a record's partition: the given one, or that of its record key, or else one chosen by `otherwise`. */
function route({ partition, key }, partitions, otherwise) {
    if (partitions === 1)
        return partition ?? 0;
    return partition ?? (key === undefined ? otherwise() % partitions : partitionOf(key, partitions));
}
/** Returns a record key as UTF-8. For a short one, TextEncoder takes several times as long as a loop. */
function keyBytes(key) {
    return key.length <= 64 && !/\P{ASCII}/u.test(key) ? fromByteString(key) : new TextEncoder().encode(key);
}
/** Returns the partition for a record key, as Kafka's Java client (murmur2) and oncelog's other clients do. */
function partitionOf(key, partitions) {
    const data = typeof key === "string" ? keyBytes(key) : key;
    const m = 0x5bd1e995;
    const whole = data.length & ~3;
    let h = 0x9747b28c ^ data.length;
    for (let i = 0; i < whole; i += 4) {
        const k = Math.imul(data[i] | (data[i + 1] << 8) | (data[i + 2] << 16) | (data[i + 3] << 24), m);
        h = Math.imul(h, m) ^ Math.imul(k ^ (k >>> 24), m);
    }
    for (let i = whole; i < data.length; i++)
        h ^= data[i] << (8 * (i - whole));
    if (whole < data.length)
        h = Math.imul(h, m);
    h = Math.imul(h ^ (h >>> 13), m);
    return ((h ^ (h >>> 15)) & 0x7fffffff) % partitions;
}
