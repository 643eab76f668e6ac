// The lines with which a worker's owner retries its dead letters.

import { copy, h } from "./dom.js";

// These are the tested examples of the manual and the clients' READMEs. TestRetryLinesAreTheTestedOnes keeps them equal.
const examples = {
  Go: `letters := map[string]producer.Stored{}
for letter, err := range p.Client().ReadTopic("orders-failed", producer.Read{Exact: true}).Records(ctx) {
	check(err)
	headers := map[string]string{}
	for _, header := range letter.Headers {
		headers[header.Name] = header.Value
	}
	if headers["oncelog-consumer"] == "billing" && headers["oncelog-omitted"] == "" {
		letters[headers["oncelog-origin"]] = letter
	}
}

var page producer.Page
for {
	list, err := p.Client().DeadLetters(ctx, "orders", "billing", page)
	check(err)
	for _, item := range list.Items {
		origin := fmt.Sprintf("orders/%d/%d", item.Partition, item.Offset)
		letter, found := letters[origin]
		if !found || item.Differs {
			fmt.Println("skipped", origin)
			continue
		}
		check(bill(ctx, []producer.Stored{letter}))
		_, err = p.Client().DismissDeadLetter(ctx, "orders", "billing", item.Partition, item.Offset)
		check(err)
	}
	if list.NextPageToken == nil {
		break
	}
	page.Token = *list.NextPageToken
}`,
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

// For a transform, these lines replace the call of the handler.
/** @type {Record<string, string>} */
const transformExamples = {
  Go: `id := fmt.Sprintf("%d/%d", *letter.Partition, letter.Offset)
letter.Topic, letter.Partition = "orders-billing-retry", nil
_, err = p.Append(ctx, letter.Record, id)
check(err)`,
  Python: `log.append("orders-billing-retry", letter.value, key=letter.key, headers=letter.headers,
           idempotency_key=f"{letter.partition}/{letter.offset}")`,
  TypeScript: `await log.append("orders-billing-retry", letter.value, {
  key: letter.key, headers: letter.headers, idempotencyKey: \`\${letter.partition}/\${letter.offset}\`,
});`,
};

/**
 * Returns the examples with the names of a consumer filled in, each folded away under its language.
 * @param {string} topic
 * @param {string} consumer
 * @param {string} deadLetterTopic
 * @returns {HTMLElement[]}
 */
export function retryLines(topic, consumer, deadLetterTopic) {
  const retryTopic = `${topic}-${consumer}-retry`;
  /** @type {Record<string, string>} names of topics and consumers have nothing that needs an escape */
  const names = {
    '"orders-failed"': `"${deadLetterTopic}"`, '"orders"': `"${topic}"`, "orders/": `${topic}/`, '"billing"': `"${consumer}"`, "bill(": "handle(",
    "orders-billing-retry": retryTopic,
  };
  const placeholder = /"orders-failed"|"orders"|orders\/|"billing"|bill\(|orders-billing-retry/g;

  function codeBlock(/** @type {string} */ example) {
    const lines = example.replace(placeholder, (found) => names[found]);
    return h("div", { class: "command" }, h("pre", { tabindex: "0" }, lines), copy(lines));
  }

  return Object.entries(examples).map(([language, example]) => h("details", { "data-language": language },
    h("summary", null, language),
    codeBlock(example),
    h("p", null,
      "If your handler sends its results through a transaction, create the topic ", h("code", null, retryTopic),
      ", and replace the line that calls ", h("code", null, "handle"), " with the lines below. ",
      "Run the code, and then run the fixed worker on that topic. Each result is stored once, even if you repeat either step. ",
      "If the code is interrupted, run it again before its idempotency keys expire."),
    codeBlock(transformExamples[language])));
}
