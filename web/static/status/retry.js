// The lines with which a worker's owner retries its dead letters.

import { copy, h } from "./dom.js";

// These are the tested examples of the clients' READMEs, and TestRetryLinesAreTheTestedOnes keeps them equal.
const examples = {
  Python: `letters = {}
for letter in log.read_topic("orders-failed"):
    headers = dict(letter.headers)
    if headers.get("oncelog-consumer") == "billing" and "oncelog-omitted" not in headers:
        letters[headers["oncelog-origin"]] = letter

for item in log.list_dead_letters("orders", "billing")["items"]:
    letter = letters.get(f"orders/{item['partition']}/{item['offset']}")
    if letter and not item.get("differs"):
        bill(letter)
        log.dismiss_dead_letter("orders", "billing", item["partition"], item["offset"])`,
  TypeScript: `const letters = new Map();
for await (const letter of log.readTopic("orders-failed")) {
  const headers = new Map(letter.headers);
  if (headers.get("oncelog-consumer") === "billing" && !headers.has("oncelog-omitted")) {
    letters.set(headers.get("oncelog-origin"), letter);
  }
}

for (const item of (await log.listDeadLetters("orders", "billing")).items) {
  const letter = letters.get(\`orders/\${item.partition}/\${item.offset}\`);
  if (!letter || item.differs) continue;
  await bill(letter);
  await log.dismissDeadLetter("orders", "billing", item);
}`,
};

/**
 * Returns the examples with the names of a consumer filled in, each folded away under its language.
 * @param {string} topic
 * @param {string} consumer
 * @param {string} deadLetterTopic
 * @returns {HTMLElement[]}
 */
export function retryLines(topic, consumer, deadLetterTopic) {
  /** @type {Record<string, string>} names of topics and consumers have nothing that needs an escape */
  const names = {
    '"orders-failed"': `"${deadLetterTopic}"`, '"orders"': `"${topic}"`, "orders/": `${topic}/`, '"billing"': `"${consumer}"`, "bill(": "handle(",
  };
  const placeholder = /"orders-failed"|"orders"|orders\/|"billing"|bill\(/g;
  return Object.entries(examples).map(([language, example]) => {
    const lines = example.replace(placeholder, (found) => names[found]);
    return h("details", { "data-language": language }, h("summary", null, language), h("div", { class: "command" }, h("pre", { tabindex: "0" }, lines), copy(lines)));
  });
}
