// Creates and updates elements. Text is never parsed as markup.

// These hold values, names, commands and responses, which a browser that translates the page must leave alone.
const verbatimTags = new Set(["code", "pre", "samp"]);

/**
 * Creates an element. Props that start with "on" are listeners, the others are attributes. Children
 * are nodes, texts, or arrays of them. null, undefined and false are left out.
 */
export function h(tag, props, ...children) {
  return fill(document.createElement(tag), verbatimTags.has(tag) ? { translate: "no", ...props } : props, children);
}

/** Creates an SVG element. */
export function svg(tag, props, ...children) {
  return fill(document.createElementNS("http://www.w3.org/2000/svg", tag), props, children);
}

function fill(element, props, children) {
  for (const [name, value] of Object.entries(props ?? {})) {
    if (name.startsWith("on")) {
      element.addEventListener(name.slice(2), value);
    } else {
      setAttribute(element, name, value);
    }
  }
  element.append(...nodes(children));
  return element;
}

function nodes(children) {
  return children.flat(Infinity).filter((c) => c !== null && c !== undefined && c !== false);
}

/** Replaces the children of an element. */
export function replace(element, ...children) {
  element.replaceChildren(...nodes(children));
}

/** Sets the text of an element if it has changed, so that screen readers stay silent otherwise. */
export function setText(element, text) {
  if (element.textContent !== text) {
    element.textContent = text;
  }
}

/** Sets or removes an attribute if it has changed. */
export function setAttribute(element, name, value) {
  if (value === null || value === undefined || value === false) {
    element.removeAttribute(name);
  } else if (element.getAttribute(name) !== String(value === true ? "" : value)) {
    element.setAttribute(name, value === true ? "" : value);
  }
}

/**
 * Returns a function that shows items as the children of an element: show(items, keyOf). make(item)
 * returns {element, update(item)}. Items with the same key keep their element, and so their focus.
 */
export function keyed(parent, make) {
  let shown = new Map();
  return (items, keyOf) => {
    const next = new Map();
    for (const item of items) {
      const key = keyOf(item);
      const row = shown.get(key) ?? make(item);
      row.update?.(item);
      next.set(key, row);
    }
    // Remove old rows first. Otherwise all rows after them would be moved, which takes the focus out of a row.
    for (const [key, { element }] of shown) {
      if (!next.has(key)) {
        element.remove();
      }
    }
    shown = next;
    let at = 0;
    for (const { element } of next.values()) {
      if (parent.children[at] !== element) {
        parent.insertBefore(element, parent.children[at] ?? null);
      }
      at++;
    }
    while (parent.children.length > at) {
      parent.lastElementChild.remove();
    }
  };
}

/** Returns a text that can break before its slashes, so that a place such as body:/data/customer need not break in a word. */
export function breakable(text) {
  return text.split(/(?=\/)/).map((part, i) => [i > 0 && h("wbr"), part]);
}

/** Returns a list of names and values: facts(["Size"]) gives {element, set({Size: "1 KiB"}), relabel("Size", text)}. */
export function facts(names, props) {
  const values = Object.fromEntries(names.map((name) => [name, h("dd", { "data-fact": name }, "–")]));
  return {
    element: h("dl", { class: "facts", ...props }, names.map((name) => h("div", null, h("dt", null, name), values[name]))),
    relabel: (name, text) => setText(values[name].previousSibling, text),
    set(texts) {
      for (const [name, text] of Object.entries(texts)) {
        if (values[name].textContent !== text) {
          replace(values[name], breakable(text));
        }
      }
    },
  };
}

/** Returns a button that copies a text. */
export function copy(text, name = "Copy") {
  const button = h("button", {
    type: "button", class: "small-button",
    onclick() {
      // The Clipboard API works only with HTTPS or on localhost. Some browsers run the command only if something is
      // selected, but a textarea turns "\r\n" into "\n", so the listener supplies the exact text.
      const oncopy = (event) => {
        event.clipboardData.setData("text/plain", text);
        event.preventDefault();
      };
      const area = h("textarea", { class: "visually-hidden", oncopy }, text);
      button.after(area);
      area.select();
      const isCopied = document.execCommand("copy");
      area.remove();
      button.focus();
      setText(button, isCopied ? "Copied" : "Could not copy");
      setTimeout(() => setText(button, name), 1500);
    },
  }, name);
  return button;
}
