// Makes every runtime send the same bytes for a header that is not ASCII.
import { byteString } from "./record.js";
const isASCII = (bytes) => bytes.every((byte) => byte < 0x80);
function isValidInHeader(value) {
    try {
        return new Headers({ probe: value }).has("probe");
    }
    catch {
        return false;
    }
}
/**
 * The standard fetch sends each character of a header as one byte, and refuses the characters that do not fit into one.
 * Cloudflare Workers accept them, because they send headers as UTF-8.
 *
 * An imitation of `Headers`, as in React Native, accepts them too, but only because it checks nothing, not even line breaks.
 */
const sendsHeadersAsUTF8 = () => isValidInHeader("\u0100") && !isValidInHeader("a\nb");
/**
 * Returns the string that makes fetch send the given UTF-8 in a header. With other bytes, an idempotency key would become
 * another key, and the server would store a retry from another runtime again.
 */
export function headerValue(utf8) {
    if (isASCII(utf8) || !sendsHeadersAsUTF8())
        return byteString(utf8);
    return new TextDecoder("utf-8", { ignoreBOM: true }).decode(utf8);
}
/**
 * Returns the preference that repeats an idempotency key in percent-encoding, or undefined if the key is ASCII. The server prefers
 * this copy, because Safari and some versions of Bun change a header that is not ASCII.
 */
export function keyPreference(utf8) {
    if (isASCII(utf8))
        return undefined;
    return `key=${Array.from(utf8, (byte) => `%${byte.toString(16).padStart(2, "0")}`).join("")}`;
}
