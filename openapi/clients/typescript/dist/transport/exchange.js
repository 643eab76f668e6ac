// Makes one HTTP request with the fetch of any runtime, and classifies its failure.
//
// Retries are left to server.ts, which calls `exchange` for each attempt, and passes what that throws to `unanswered`.
import { OncelogError } from "../errors.js";
import { onAbort, reasonOf } from "../runtime/abort.js";
import { isProcess } from "../runtime/process.js";
/** A request times out if the server sends nothing for this long. */
export const silenceMs = 30_000;
/** Returns a response with its whole body. It throws if the body is cut off, as if there had been no response. `send` is the fetch function. */
export async function exchange(send, url, init, { extraMs, signal }) {
    const controller = new AbortController();
    const unlisten = onAbort(signal, () => controller.abort(reasonOf(signal)));
    const giveUp = () => controller.abort(new Error("no answer in time"));
    let timer = setTimeout(giveUp, silenceMs + extraMs);
    try {
        // With the default for redirects, fetch would turn a POST into a GET.
        const answer = await send(url, { ...init, ...noCache(init), redirect: "manual", signal: controller.signal });
        const body = answer.body?.getReader?.();
        if (!body)
            return { answer, text: await answer.text() }; // node-fetch and React Native have no web streams
        const decoder = new TextDecoder();
        let text = "";
        for (let part = await body.read(); !part.done; part = await body.read()) {
            text += decoder.decode(part.value, { stream: true });
            clearTimeout(timer);
            timer = setTimeout(giveUp, silenceMs); // restart the timeout, because a whole response may take longer on a slow link
        }
        return { answer, text: text + decoder.decode() };
    }
    finally {
        unlisten();
        clearTimeout(timer);
    }
}
/** True in a page and in its workers, but not on a server that imitates a page in order to render it. */
export const usesBrowserFetch = () => !isProcess && "origin" in globalThis && "location" in globalThis;
let cacheOptionSupport;
/**
 * Finds out what the runtime does with the option `cache`. Cloudflare Workers with an older compatibility date refuse any request
 * that has it. React Native turns it into a query parameter, which the server refuses.
 */
function probeCacheOption() {
    if (typeof Request === "undefined")
        return "accepted";
    try {
        return String(new Request("http://localhost/", { cache: "no-store" }).url).includes("?") ? "changes-url" : "accepted";
    }
    catch {
        return "refused";
    }
}
/**
 * Returns the options that turn caching off. The fetch of Next.js caches responses unless it is told not to, so a read would
 * return old records. The HTTP caches of iOS and Android may do so too, and get a header instead of the option.
 *
 * A browser caches only GETs. For any other request, the option would just make Chromium repeat the CORS preflight.
 */
function noCache({ method, headers }) {
    if (method !== "GET" && usesBrowserFetch())
        return {};
    cacheOptionSupport ??= probeCacheOption();
    if (cacheOptionSupport === "changes-url")
        return { headers: { ...headers, "Cache-Control": "no-cache, no-store" } };
    return cacheOptionSupport === "accepted" ? { cache: "no-store" } : {};
}
/** Matches the name, code or message of an error that no retry can fix. In these cases, the request was not sent. */
const permanentFailures = [
    /\b[A-Z_]*CERT[A-Z_]*\b|UNABLE_TO_VERIFY_LEAF_SIGNATURE|invalid peer certificate/, // a certificate that is not trusted
    /ERR_SSL_(WRONG_VERSION_NUMBER|PACKET_LENGTH_TOO_LONG)|wrong version number|InvalidContentType|speak TLS/, // https to an http port
    /NotCapable|Requires net access|ERR_ACCESS_DENIED/, // the permissions of Deno and Node.js
    /bad port|Requests to port \d+ are blocked|unknown scheme|Url scheme|ERR_INVALID_(ARG_|URL)|UND_ERR_INVALID_ARG/, // fetch refuses the request
    /Illegal invocation|instance ?of AbortSignal/, // a fetch that belongs to another object or realm
    /within global scope|Too many subrequests/, // the rules of Cloudflare Workers
    /Proxy response \(407\)|proxy authentication required/i, // a proxy that wants a password
];
/** Matches the errors with which runtimes report that they could not connect, directly or through a proxy's tunnel. */
const connectionFailures = /when HTTP Tunneling|ECONNREFUSED|ENOTFOUND|EAI_AGAIN|UND_ERR_CONNECT_TIMEOUT|connect E(HOST|NET)UNREACH|ConnectionRefused|FailedToOpenSocket|tcp connect error|dns error/;
/** The failures to connect whose outcome is unknown only because a program's own transport may have tried before. */
export const doubtfulConnectionFailures = new WeakSet();
/** Recognises the error with which Next.js stops prerendering a page. The client must rethrow it unchanged. */
export const isFromNextJs = (error) => typeof Object(error).digest === "string";
/**
 * Converts what fetch has thrown into an "unreachable" error for the server at the URL `base`. The result says whether a retry can
 * help, and whether the request may have reached the server.
 *
 * If the transport `mayHaveRetried`, as a program's own can, a failed connection says nothing about its earlier attempts.
 */
export function unanswered(base, error, mayHaveRetried) {
    const thrown = Object(error);
    if (isFromNextJs(error))
        return error;
    // If a proxy refuses a tunnel, the fetch of Node.js wraps the reason in an error that says only "Request was cancelled".
    const cause = thrown.cause?.message === "Request was cancelled." ? (thrown.cause.cause ?? thrown.cause) : thrown.cause;
    // Some runtimes quote the URL, whose query may have a text that was searched for.
    const reason = String(cause?.message?.trim() || cause?.code || thrown.message || error).replace(/(:\/\/[^\s?]*)\?[^\s)]*/g, "$1");
    // Runtimes describe the cause in different fields, so the patterns search all of them. URLs are left out, because a name in one
    // could match by chance.
    const signs = `${thrown.name} ${thrown.code} ${cause?.code} ${reason.replace(/\w+:\/\/\S*/g, "")}`;
    const retryable = !permanentFailures.some((pattern) => pattern.test(signs));
    const hasFailedToConnect = connectionFailures.test(signs);
    const outcome = !retryable || (hasFailedToConnect && !mayHaveRetried) ? "not-applied" : "unknown";
    const failure = new OncelogError({ code: "unreachable", detail: `no answer from ${base}: ${reason}`, outcome, retryable });
    if (hasFailedToConnect && outcome === "unknown")
        doubtfulConnectionFailures.add(failure);
    return failure;
}
