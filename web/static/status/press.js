// Makes one press of a button do one thing.

// A browser counts two taps as a double click only if they come within about 300 ms, which is faster than many fingers.
const doubleTapMs = 1000;
const doubleTapPixels = 40;

let lastTap = { x: 0, y: 0, at: -Infinity };

/**
 * Returns the props of a button that ignores the second click of a double click, the second tap of a double tap, and
 * the repeats of a held key. By the second click, another button may be under the pointer, such as that of the next row.
 * @param {() => unknown} [onpress] is not needed for a button that submits a form
 * @returns {{onpointerdown: (event: PointerEvent) => void, onclick: (event: MouseEvent) => void, onkeydown: (event: KeyboardEvent) => void}}
 */
export function singlePress(onpress) {
  let isTouched = false; // Safari does not say that in the click event

  return {
    onpointerdown(event) {
      isTouched = event.pointerType !== "mouse";
    },
    onclick(event) {
      const tap = isTouched && event.detail > 0 ? { x: event.clientX, y: event.clientY, at: event.timeStamp } : null;
      if (event.detail > 1 || (tap !== null && repeatsLastTap(tap))) {
        event.preventDefault();
        return;
      }

      lastTap = tap ?? lastTap;
      onpress?.();
    },
    onkeydown(event) {
      if (event.repeat && event.key === "Enter") {
        event.preventDefault();
      }
    },
  };
}

/**
 * @param {typeof lastTap} tap
 * @returns {boolean}
 */
function repeatsLastTap({ x, y, at }) {
  return at - lastTap.at < doubleTapMs && Math.hypot(x - lastTap.x, y - lastTap.y) < doubleTapPixels;
}
