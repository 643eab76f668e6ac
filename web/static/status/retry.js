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
  const retryTopic = `${topic}-${consumer}-retry`.slice(-maxTopicName);

  function retryCommand(/** @type {string} */ target) {
    const separator = target.startsWith("-") ? "=" : " "; // As a separate word, such a name would be taken for a flag.
    return commandLine("dead-letters retry", `--to${separator}${target} --all`, topic, consumer);
  }

  return [
    commandBlock(retryCommand(topic)),
    h("details", null,
      h("summary", null, "If the topic has other consumers"),
      h("p", null, "They would get the records twice, so use a retry topic instead, and run the worker on ", h("code", null, retryTopic), " too."),
      commandBlock(commandLine("topic create", "", retryTopic), retryCommand(retryTopic))),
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
