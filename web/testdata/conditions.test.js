import assert from "node:assert/strict";
import { test } from "node:test";
import { parseSearch, quote } from "../static/status/conditions.js";

const selects = (text, contains, ...where) => assert.deepEqual(parseSearch(text, true), { selection: { contains, where } }, text);

test("lines of a mail log are texts", () => {
  for (const text of [
    "from=<anna@example.com>", "mail from <anna@example.com>", "from=anna@example.com", "from=<> size=512", "from <17@example.com>",
    "status=sent from=<anna@example.com>, to=<bert@example.com>", "public key <anna@example.com>", "a letter from Anna", "monkey=3",
  ]) {
    selects(text, text);
  }
  selects("from=<anna@example.com> key=mail", "from=<anna@example.com>", "key=mail");
});

test("quotes protect a text", () => {
  selects("msg=miss key=user:17", "msg=miss", "key=user:17");
  for (const [open, close] of ['""', "''", "“”", "„“", "‘’"]) {
    selects(`${open}msg=miss key=user:17${close}`, "msg=miss key=user:17");
  }
  selects('"key=a" key=b', "key=a", "key=b");
  selects('body:/line="a key=b" key=c', undefined, "body:/line=a key=b", "key=c");
  selects('" anna "', " anna ");
  assert.deepEqual(parseSearch('""', true), { selection: null });
});

test("other quotes are part of the text", () => {
  for (const text of ['"type":"refund"', '"type": "refund"', 'say "hello"', '"open', "O'Brien's", 'msg="no key=3 here"']) {
    selects(text, text);
  }
  selects("O'Brien key=O'Hara", "O'Brien", "key=O'Hara");
});

test("a text that the page has quoted is found as it stands", () => {
  for (const text of ["key=a", 'msg="a b" key=c', `it's "x" key=c`, '"cus_17"', "from=yesterday"]) {
    selects(quote(text), text);
  }
  assert.equal(quote(`" ' ” key=a`), undefined);
});

test("conditions and times", () => {
  selects("key = cus_17 body:/first name=Anna S*", undefined, "key=cus_17", "body:/first name=Anna S*");
  selects("key=<17@example.com> header:a=", undefined, "key=<17@example.com>", "header:a=");
  assert.equal(parseSearch("anna from=2026-01-02T03:04:05Z", true).selection.from, "2026-01-02T03:04:05.000Z");
  assert.equal(parseSearch("from=1,700", false).selection.from, "1700");
});

test("mistakes are named", () => {
  for (const [text, mistake] of [
    ["key!=a", /not supported/], ["body:/amount < 9", /not supported/], ["body:/amount<9", /not supported/], ["from>=12:30", /not supported/],
    ["from=yesterday", /enter a time/], ["from=17", /partition's page/], ["from=12:30 from=12:31", /only once/],
  ]) {
    assert.match(parseSearch(text, true).mistake, mistake, text);
  }
});
