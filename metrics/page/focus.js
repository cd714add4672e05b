// Keeps the keyboard's position when an update removes or hides the focused element.

let focused = null, ancestors = [];

document.addEventListener('focusin', ({target}) => {
  focused = target;
  ancestors = [];
  for (let parent = focused.parentElement; parent; parent = parent.parentElement) ancestors.push(parent);
});

/** Returns the focusable group or the section heading that is nearest to the lost element. */
function replacement() {
  return ancestors.map((parent) => (parent.matches('[tabindex]') ? parent : parent.querySelector('h1, h2')))
      .find((element) => element?.checkVisibility());
}

new MutationObserver(() => {
  const isElsewhere = document.activeElement !== focused && document.activeElement !== document.body;
  if (focused === null || isElsewhere || focused.checkVisibility()) return;
  replacement()?.focus({preventScroll: true});
}).observe(document.body, {subtree: true, childList: true, attributeFilter: ['hidden']});
