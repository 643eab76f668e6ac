// Makes one press of a button do one thing.

/**
 * Returns the props of a button that ignores the second click of a double click, and the repeats of a held key. By the
 * second click, another button may be under the pointer, such as that of the next row.
 * @param {() => unknown} [onpress] is not needed for a button that submits a form
 * @returns {{onclick: (event: MouseEvent) => void, onkeydown: (event: KeyboardEvent) => void}}
 */
export function singlePress(onpress) {
  return {
    onclick(event) {
      if (event.detail > 1) {
        event.preventDefault();
        return;
      }
      onpress?.();
    },
    onkeydown(event) {
      if (event.repeat && event.key === "Enter") {
        event.preventDefault();
      }
    },
  };
}
