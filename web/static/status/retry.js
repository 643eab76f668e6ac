// The commands that retry a worker's dead letters.

import { copy, h } from "./dom.js";
import { commandLine, withURL } from "./prose.js";

const maxTopicName = 249;

/**
 * Returns the steps that retry a consumer's dead letters, with its names filled in.
 * @param {string} topic
 * @param {string} consumer
 * @returns {HTMLElement[]}
 */
export function retrySteps(topic, consumer) {
  const suffix = `-${consumer}-retry`.slice(-maxTopicName);
  const retryTopic = `${topic}${suffix}`.slice(-maxTopicName);

  function retryCommand(/** @type {string} */ target) {
    const separator = target.startsWith("-") ? "=" : " "; // As a separate word, such a name would be taken for a flag.
    return commandLine("dead-letters retry", `--to${separator}${target} --all`, topic, consumer);
  }

  if (topic.endsWith(suffix)) { // The letters come from the consumer's retry topic, which needs no other.
    return [commandBlock(retryCommand(topic))];
  }

  return [
    commandBlock(commandLine("topic create", "", retryTopic), retryCommand(retryTopic)),
    h("p", null, "Skip the first command if that topic exists. Afterwards, run the worker on ", h("code", null, retryTopic), " too, under the same consumer name."),
    h("details", null,
      h("summary", null, "Retry in the original topic instead"),
      h("p", null, "The records are then in ", h("code", null, topic), " twice. This suits only a topic that has no other consumer, and that nobody replays, exports or relays."),
      commandBlock(retryCommand(topic))),
  ];
}

/**
 * Returns command lines for this server, with a button that copies them.
 * @param {...string} lines
 * @returns {HTMLElement}
 */
function commandBlock(...lines) {
  const text = lines.map((line) => withURL(line)).join("\n");
  return h("div", { class: "command" }, h("pre", { tabindex: "0" }, text), copy(text));
}
