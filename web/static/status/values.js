// Turns keys and values into text. What JSON.parse returns is never shown, because it rounds numbers
// above 2^53.

/** Decodes base64. */
export function bytesOf(base64) {
  const text = atob(base64);
  const out = new Uint8Array(text.length);
  for (let i = 0; i < text.length; i++) {
    out[i] = text.charCodeAt(i);
  }
  return out;
}

/** Decodes UTF-8. Returns null for other bytes. */
export function textOf(bytes) {
  try {
    return new TextDecoder("utf-8", { fatal: true, ignoreBOM: true }).decode(bytes);
  } catch {
    return null;
  }
}

const token = /\s*(?:("(?:[^"\\\u0000-\u001f]|\\.)*")|(-?(?:0|[1-9]\d*)(?:\.\d+)?(?:[eE][+-]?\d+)?)|(true|false|null)|([[\]{}:,]))/y;

// Without these limits, a small value with 10,000 nested brackets would become 200 MB of spaces.
const deepest = 16; // levels; deeper ones stay on their line
const longest = 2 << 20; // characters

function isJSON(text) {
  try {
    JSON.parse(text);
    return true;
  } catch {
    return false;
  }
}

/**
 * Indents JSON, and changes nothing but the white space between its tokens. Returns null if the text
 * is not exactly one JSON value, or if the result would be too long.
 */
export function layOut(json) {
  if (json.length > longest || !isJSON(json)) {
    return null;
  }

  const open = [];
  let out = "";
  let empty = false; // right behind an opening bracket
  token.lastIndex = 0;
  const line = (inside = open.length) => (inside > deepest ? "" : `\n${"  ".repeat(open.length)}`);
  const end = json.trimEnd().length;
  while (token.lastIndex < end) {
    const m = out.length > longest ? null : token.exec(json);
    if (m === null) {
      return null;
    }
    const sign = m[4];
    const closes = sign === "}" || sign === "]";
    if (empty && !closes) {
      out += line();
    }
    if (sign === "{" || sign === "[") {
      open.push(sign);
      out += sign;
      empty = true;
      continue;
    }
    if (closes) {
      open.pop();
      out += empty ? sign : line(open.length + 1) + sign;
    } else if (sign === ",") {
      out += `,${line()}`;
    } else {
      out += sign === ":" ? ": " : m[1] ?? m[2] ?? m[3];
    }
    empty = false;
  }
  return json.slice(0, json.length - json.trimStart().length) + out + json.slice(end);
}
