// Runs in the browser, and lists what is wrong with any view.

/** WCAG 2 §1.4.3. */
const CONTRAST = 4.5;

function luminance(colour) {
  const [red, green, blue] = colour.match(/[\d.]+/g).map(part => part / 255)
    .map(part => part <= 0.04045 ? part / 12.92 : ((part + 0.055) / 1.055) ** 2.4);
  return 0.2126 * red + 0.7152 * green + 0.0722 * blue;
}

function background(element) {
  const colour = getComputedStyle(element).backgroundColor;
  return colour.startsWith("rgb(") ? colour : background(element.parentElement);
}

function flaws() { // eslint-disable-line no-unused-vars
  const found = new Set();
  if (document.documentElement.scrollWidth > innerWidth) found.add("it scrolls sideways");
  if (document.querySelector("img:not(.brand img), body script")) found.add("text became markup");
  if (/\p{Bidi_Control}/u.test(document.body.textContent + document.title)) found.add("a raw mark of direction");
  const leak = document.body.innerText.match(/.{0,30}(\bundefined\b|\bNaN\b|\[object |Invalid Date).{0,30}/);
  if (leak) found.add(`a value is missing: ${leak[0]}`);
  for (const element of document.querySelectorAll("body *:not(svg, svg *, option)")) {
    if (!element.checkVisibility()) continue;
    const name = `${element.localName}.${element.className}`;
    if (element.matches(".table, dialog") && element.scrollWidth > element.clientWidth + 1) {
      found.add(`${name} is wider than its place: ${element.innerText.slice(0, 40)}`);
    }
    const label = element.innerText.trim() || element.ariaLabel || element.labels?.length;
    if (element.matches("a, button, input, select, textarea") && !label) found.add(`${name} has no name`);
    if (![...element.childNodes].some(node => node.nodeType === Node.TEXT_NODE)) continue;
    const [darker, lighter] = [getComputedStyle(element).color, background(element)].map(luminance)
      .sort((a, b) => a - b);
    if ((lighter + 0.05) / (darker + 0.05) < CONTRAST) found.add(`${name} has too little contrast`);
  }
  return [...found];
}
