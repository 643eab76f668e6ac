// Parses the server's address and the client's credentials. It opens no connection.
//
// Both often come from an environment variable or a file, so the quotes and other syntax of a .env file are removed. No error here
// may show a password or a token.
/** Returns the URL without its password, so that errors can show it, and the value of the header Authorization. */
export function connect(address, token = "") {
    const url = locate(address);
    const login = url.username || url.password ? `${url.username}:${url.password}` : "";
    url.username = "";
    url.password = "";
    // A login in the URL is percent-encoded. Decode it to one character for each byte, as btoa expects.
    const basic = login && `Basic ${btoa(login.replace(/%([0-9a-f]{2})/gi, (_, hex) => String.fromCharCode(parseInt(hex, 16))))}`;
    const bearer = readToken(token ?? "");
    return { base: url.href.replace(/\/$/, ""), authorization: bearer ? `Bearer ${bearer}` : basic };
}
/** Matches an address without a scheme whose first part can only be a host: it has a dot, a port or a login, or is localhost. */
const plainlyHost = /^(localhost(\/|$)|[^/\\.?#][^/\\?#]*[.:@])/i;
/**
 * Parses the server's address. An address without a scheme usually begins with a host, as in "127.0.0.1:8080". But "/log" is a
 * path, and in a web page so is "api/log". If a path were mistaken for a host, the token would go to the owner of that name.
 */
function locate(address) {
    const bare = typeof address === "string" ? unquote(address).replace(/[\t\r\n]/g, "") : "";
    const page = globalThis.location?.href;
    const hasScheme = /^[a-z][\w+.-]*:\/\//i.test(bare);
    // In a page, an address is relative unless it plainly begins with a host. Elsewhere, it is relative only if it begins with a
    // slash, a backslash or a dot, and is not of the form //host.
    const relative = !hasScheme && bare !== "" && (page ? !plainlyHost.test(bare) : /^(?!\/\/[^/\\])[/\\.]/.test(bare));
    if (relative && !page)
        throw new TypeError('the server\'s URL is only a path; outside a page it needs a host, as in "http://127.0.0.1:8080"');
    try {
        // Refuse a malformed "http:" prefix. The URL parser would skip an empty host, or mistake the scheme for the host.
        if (!/^https?:(?!\d|\/\/[^/\\])/i.test(bare))
            return relative ? new URL(bare, page) : new URL(hasScheme ? bare : `http://${bare}`);
    }
    catch { } // the parser's own error would show the password
    throw new TypeError("the server's URL is not valid");
}
/** Returns the token in a text or in the bytes of a file, or "" if there is none. */
export function readToken(token) {
    const text = unwrap((typeof token === "string" ? token : decodeFile(token)).trim()); // trim also removes a byte order mark
    if (text.includes("\0"))
        throw new TypeError("the token seems to be from a UTF-16 file; pass the file's bytes instead of its text");
    // fetch would refuse such a token too, but its error would show the token.
    if (/[^!-~]/.test(text)) {
        const advice = "if you pass a .env file, the file must set only one token";
        throw new TypeError(`the token contains a space, a line break or a character that is not ASCII; ${advice}`);
    }
    if (text === "" && typeof token !== "string")
        console.warn("oncelog: the token file is empty");
    // This is only a warning, because a proxy's token may really look like that.
    if (looksCopied.test(text))
        console.warn("oncelog: the token begins with a quote, # or NAME=; these characters are sent as part of the token");
    return text;
}
/** Matches a line of a .env file, or its value alone, that has a JWT or a token that the server has issued. */
const envLine = /^(?:(?:export\s+)?\w+\s*=\s*)?(["']?)\s*(oncelog_[\w-]+|eyJ[\w-]+\.[\w-]+\.[\w-]+)\s*\1(?:\s+#.*)?$/;
/** Matches a token that still begins with the syntax of a .env file: a quote, a # or NAME=. */
const looksCopied = /^(["'#]|[A-Z_][A-Z0-9_]*=[^=])/;
/** Returns a token without the comments, name and quotes that it has in a .env file. Other text stays as it is. */
function unwrap(text) {
    const [line = "", ...more] = text.split(/\s*[\r\n]\s*/).filter((each) => !each.startsWith("#"));
    const token = more.length === 0 ? envLine.exec(line)?.[2] : undefined;
    return token ?? (unquote(text) === "" ? "" : text); // a pair of empty quotes is a variable that is not set
}
/** Removes the white space and the quotes that `docker run --env-file` leaves around a value. */
const unquote = (text) => text.trim().replace(/^(["'])(.*)\1$/s, "$2").trim();
/** Decodes a token file. It may be UTF-16 with a byte order mark, because PowerShell writes that. */
function decodeFile(bytes) {
    return new TextDecoder(bytes[0] === 0xff ? "utf-16le" : bytes[0] === 0xfe ? "utf-16be" : "utf-8").decode(bytes);
}
