// A chat's backend around the guide's recipe. It is a process of its own, so that the test can kill it, and its model
// says what the test sends to that process.

import { createServer } from "node:http";
import { json } from "node:stream/consumers";
import { pipeline } from "node:stream/promises";
import { createUIMessageStreamResponse, streamText, toUIMessageStream } from "ai";
import { MockLanguageModelV4 } from "ai/test";
import { resumable, resume } from "./recipe.mjs";

const model = new MockLanguageModelV4({
  async doStream({ abortSignal }) {
    function start(parts) {
      abortSignal.addEventListener("abort", () => {
        parts.error(abortSignal.reason);
        process.send("aborted");
      });
      parts.enqueue({ type: "text-start", id: "1" });
      process.on("message", ({ say, fail, cut }) => {
        if (say) return parts.enqueue({ type: "text-delta", id: "1", delta: say });
        if (cut) return parts.error(new Error(cut));
        parts.enqueue(fail ? { type: "error", error: fail } : { type: "text-end", id: "1" });
        parts.enqueue({ type: "finish", finishReason: { unified: fail ? "error" : "stop" }, usage: { inputTokens: {}, outputTokens: {} } });
        parts.close();
      });
      process.send("asked");
    }
    return { stream: new ReadableStream({ start }) };
  },
});

async function ask({ id }) {
  const { abortSignal, consumeSseStream } = await resumable(`answer.${id}`);
  const { stream } = streamText({ model, prompt: "Hello", abortSignal });
  return createUIMessageStreamResponse({ stream: toUIMessageStream({ stream, onError: String }), consumeSseStream });
}

const server = createServer(async (request, response) => {
  const answer = request.method === "POST" ? await ask(await json(request)) : await resume(`answer.${request.url.split("/")[1]}`);
  response.writeHead(answer.status, Object.fromEntries(answer.headers));
  await pipeline(answer.body ?? [], response).catch(() => {}); // the page has gone, or the stream has failed
});
server.listen(0, "127.0.0.1", () => process.send(`http://127.0.0.1:${server.address().port}`));
