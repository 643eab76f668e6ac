// Tells whether the global fetch is the runtime's own.
//
// A mock, a framework or the program may have replaced it, even before this module was loaded. Only the function's source text shows
// that. A fetch that is not recognised counts as replaced, which is always safe.

/** Whose the global fetch is. */
type FetchKind = "node" | "other runtime" | "replaced";

let last: { fetch: unknown; kind: FetchKind } = { fetch: undefined, kind: "replaced" };

export function kindOfGlobalFetch(): FetchKind {
  const { fetch } = globalThis;
  if (fetch !== last.fetch) last = { fetch, kind: kindOf(fetch) };
  return last.kind;
}

function kindOf(send: unknown): FetchKind {
  if (typeof send !== "function") return "replaced";

  const source = Function.prototype.toString.call(send);
  if (/internal\/deps\/undici|lazyUndici\(/.test(source)) return "node";

  const isNative = send.name === "fetch" && /^function fetch\(\) \{\s*\[native code\]/.test(source); // a bound function has another name
  const isDenos = "Deno" in globalThis && /lazyFetch\(|Failed to execute 'fetch'/.test(source);
  return isNative || isDenos ? "other runtime" : "replaced";
}
