// Recognises edge functions, such as Cloudflare Workers.

/**
 * True in an edge function, even if it imitates a process. There, a request that is still in flight when its invocation ends never
 * settles. If the program keeps its client, the calls of later invocations must therefore not wait for that request.
 */
export function isEdgeFunction(): boolean {
  const host = globalThis as { navigator?: { userAgent?: string } };
  return "EdgeRuntime" in globalThis || host.navigator?.userAgent === "Cloudflare-Workers";
}
