// A chart over time: lines or stacked bars, with marks, a tooltip, and a range to drag.

import { fill, h, svg } from "./dom.js";
import { compact, count } from "./format.js";

/**
 * @typedef {object} Series
 * @property {string} name
 * @property {string} tone `good`, `warn`, `bad`, `info`, `plain` or `other`
 * @property {(number | null)[]} values one for each time; null leaves a gap
 * @property {boolean} [line] a line, also among bars
 * @property {boolean} [dashed] a line for a limit or a plan
 */
/** @typedef {{time: number, until?: number, letter: string, tone: string, text: string}} Mark */
/**
 * @typedef {object} Data
 * @property {number[]} times the start of each period, in milliseconds, evenly spaced
 * @property {number} step the length of a period
 * @property {Series[]} series
 * @property {Mark[]} [marks]
 * @property {string} [empty] said if there is no value above 0
 */
/**
 * @typedef {object} Options
 * @property {string} label for a screen reader
 * @property {boolean} [bars] stacked bars instead of lines
 * @property {number} [height]
 * @property {(value: number) => string} [format] of the values
 * @property {(time: number) => string} [formatTime] for an axis that is no clock, such as "day 3"
 * @property {(since: number, until: number) => unknown} [onRange] a range was dragged
 */

const [MINUTE, HOUR, DAY] = [60000, 3600000, 86400000];
const TICKS = [1, 2, 5, 10, 15, 30, 60, 120, 180, 360, 720, 1440, 2880, 7200, 14400, 43200, 129600]
  .map(minutes => minutes * MINUTE);
const EDGE = { left: 46, right: 8, top: 24, bottom: 22 };
const MARK_WIDTH = 18;
const MARKS_IN_TIP = 5;
const CLOCK = new Intl.DateTimeFormat("en", { hour: "2-digit", minute: "2-digit", hourCycle: "h23" });
const DATE = new Intl.DateTimeFormat("en", { month: "short", day: "numeric" });
// The days of the statistics are those of UTC.
const UTC_DATE = new Intl.DateTimeFormat("en", { month: "short", day: "numeric", timeZone: "UTC" });

/**
 * The least of 1, 2, 5, 10, 20 … that is at least `value`.
 * @param {number} value
 */
function round(value) {
  const power = 10 ** Math.floor(Math.log10(value));
  return power * ([1, 2, 5].find(factor => factor * power >= value) ?? 10);
}

export class Chart {
  /**
   * Put `element` into the view once, and call `set` with each answer.
   * @param {Options} options
   */
  constructor(options) {
    this.options = options;
    /** @type {Data} */
    this.data = { times: [], step: MINUTE, series: [] };
    /** @type {Set<string>} */
    this.hidden = new Set();
    /** The period under the pointer, and the one at which a drag began; -1: none. */
    this.at = this.anchor = -1;
    this.slot = 1;
    this.height = options.height ?? 220;
    this.picture = svg("svg", { height: this.height, "aria-hidden": true });
    this.cursor = svg("rect.cursor", { y: EDGE.top, height: this.height - EDGE.top - EDGE.bottom });
    this.tip = h("div.tip", { role: "status" });
    this.legend = h("div.legend");
    this.plot = h("div.plot", { tabindex: 0, role: "application",
      "aria-label": `${options.label}. The arrow keys read the values.` }, this.picture, this.tip);
    this.element = h("div.chart", this.plot, this.legend);
    this.listen();
    new ResizeObserver(() => this.draw()).observe(this.plot);
  }

  /** @param {Data} data */
  set(data) {
    const names = String(data.series.map(({ name }) => name));
    if (names !== String(this.data.series.map(({ name }) => name))) {
      this.hidden.clear();
      fill(this.legend, data.series.length > 1 && data.series.map(series => this.key(series)));
    }
    this.data = data;
    this.draw();
    return this;
  }

  /**
   * A button that hides a series.
   * @param {Series} series
   */
  key({ name, tone }) {
    const made = h("button", { type: "button", "aria-pressed": true, onclick: () => {
      const isShown = this.hidden.delete(name);
      if (!isShown) this.hidden.add(name);
      made.setAttribute("aria-pressed", String(isShown));
      this.draw();
    } }, h(`i.swatch.${tone}`), name);
    return made;
  }

  get shown() {
    return this.data.series.filter(({ name }) => !this.hidden.has(name));
  }

  /** @param {number} time */
  x(time) {
    const { times, step } = this.data;
    return EDGE.left + this.slot * Math.max(0, Math.min(times.length, (time - times[0]) / step));
  }

  draw() {
    const { times, series, empty } = this.data;
    const width = this.plot.clientWidth;
    if (!width) return;
    this.slot = (width - EDGE.left - EDGE.right) / Math.max(1, times.length);
    const bars = this.shown.filter(one => this.options.bars && !one.line && !one.dashed);
    const lines = this.shown.filter(one => !bars.includes(one));
    const most = Math.max(0, ...lines.flatMap(one => one.values.map(Number)),
      ...times.map((_, at) => bars.reduce((sum, one) => sum + Number(one.values[at]), 0)));
    const isWhole = series.every(one => one.values.every(value => Number.isInteger(value ?? 0)));
    const unit = Math.max(isWhole ? 1 : 0, round((most || 1) / 4));
    const levels = Math.max(1, Math.ceil(most / unit));
    const floor = this.height - EDGE.bottom;
    /** @param {number} value */
    const y = value => floor - (floor - EDGE.top) * value / (levels * unit);
    const format = this.options.format ?? compact;
    fill(this.picture,
      Array.from({ length: levels + 1 }, (_, level) => [
        svg("path.grid", { d: `M${EDGE.left} ${Math.round(y(level * unit)) + 0.5}H${width - EDGE.right}` }),
        (most > 0 || level === 0) && svg("text",
          { x: EDGE.left - 8, y: y(level * unit) + 4, "text-anchor": "end" }, format(level * unit))]),
      times.length > 0 && [this.axis(width), this.marks(floor)], this.cursor,
      this.bars(bars, y), lines.map(one => [this.line(one, y), this.dots(one, y)]),
      !most && empty && svg("text.nothing", { x: "50%", y: "50%", "text-anchor": "middle" }, empty));
    this.point(this.at);
  }

  /** @param {number} width */
  axis(width) {
    const { times, step } = this.data;
    const least = Math.max(step, 76 * step / this.slot);
    /** @param {number} x @param {string} text */
    const label = (x, text) =>
      x < width - 20 && svg("text", { x, y: this.height - 4, "text-anchor": "middle" }, text);
    const { formatTime = step >= DAY ? UTC_DATE.format : undefined } = this.options;
    if (formatTime) {
      return times.map((time, at) =>
        at % Math.ceil(least / step) === 0 && label(this.x(time + step / 2), formatTime(time)));
    }
    const gap = TICKS.find(one => one >= least) ?? least;
    const shift = new Date(times[0]).getTimezoneOffset() * MINUTE;
    const labels = [];
    const end = times[0] + times.length * step;
    for (let local = Math.ceil((times[0] - shift) / gap) * gap; local + shift < end; local += gap) {
      labels.push(label(this.x(local + shift), (local % DAY ? CLOCK : DATE).format(local + shift)));
    }
    return labels;
  }

  /** @param {Series[]} all @param {(value: number) => number} y */
  bars(all, y) {
    const gap = this.slot > 3 ? Math.max(1, this.slot / 5) : 0;
    const tops = this.data.times.map(() => y(0));
    return all.map(({ tone, values }) => svg(`path.bars.${tone}`, { d: values.map((value, at) => {
      if (!value) return "";
      // One failure among a million deliveries can still be seen.
      const height = Math.max(1, y(0) - y(value));
      tops[at] -= height;
      return `M${EDGE.left + at * this.slot + gap / 2} ${tops[at]}h${this.slot - gap}v${height}h${gap - this.slot}z`;
    }).join("") }));
  }

  /**
   * A value without neighbours, which would make no line.
   * @param {Series} series
   * @param {(value: number) => number} y
   */
  dots({ tone, values }, y) {
    return !this.options.bars && values.map((value, at) =>
      value !== null && (values[at - 1] ?? values[at + 1] ?? null) === null
      && svg(`circle.bars.${tone}`, { cx: EDGE.left + (at + 0.5) * this.slot, cy: y(value), r: 3 }));
  }

  /** @param {Series} series @param {(value: number) => number} y */
  line({ tone, values, dashed }, y) {
    return svg(`path.line.${tone}.${dashed ? "dashed" : ""}`, { d: values.map((value, at) => {
      // Among bars, a level above each: a slope would suggest values between the periods.
      if (this.options.bars) {
        return value ? `${values[at - 1] ? "L" : "M"}${EDGE.left + at * this.slot} ${y(value)}h${this.slot}` : "";
      }
      const start = (values[at - 1] ?? null) === null ? "M" : "L";
      return value === null ? "" : `${start}${EDGE.left + (at + 0.5) * this.slot} ${y(value)}`;
    }).join("") });
  }

  /**
   * Marks that would cover each other share one flag, with their number.
   * @param {number} floor
   */
  marks(floor) {
    const { times, step } = this.data;
    const marks = this.marksWithin(times[0], times[0] + times.length * step);
    /** @type {Mark[][]} */
    const flags = [];
    for (const mark of marks) {
      const last = flags[flags.length - 1];
      if (last && this.x(mark.time) - this.x(last[0].time) < MARK_WIDTH) last.push(mark);
      else flags.push([mark]);
    }
    const spans = [...new Set(marks.map(mark => mark.tone))].map(tone => svg(`path.span.${tone}`, {
      d: marks.map(({ time, until, tone: own }) => until && own === tone
        ? `M${this.x(time)} ${EDGE.top}H${this.x(until)}V${floor}H${this.x(time)}z` : "").join("") }));
    return [spans, flags.map(([first, ...more]) => svg(
      `g.mark.${more.every(one => one.tone === first.tone) ? first.tone : "plain"}`,
      { transform: `translate(${Math.round(this.x(first.time)) - 0.5})` },
      svg("path", { d: `M0 18V${floor}` }), svg("rect", { x: -8, y: 2, width: 16, height: 16, rx: 4 }),
      svg("text", { y: 14, "text-anchor": "middle" },
        more.length > 8 ? "+" : more.length ? more.length + 1 : first.letter)))];
  }

  /** @param {number} since @param {number} until */
  marksWithin(since, until) {
    return (this.data.marks ?? []).filter(mark => mark.time < until && (mark.until ?? mark.time) >= since)
      .sort((a, b) => a.time - b.time);
  }

  /**
   * Shows the values of a period.
   * @param {number} at
   */
  point(at) {
    const { times, step } = this.data;
    this.at = at = Math.min(at, times.length - 1);
    const [first, last] = this.range;
    this.cursor.setAttribute("x", String(EDGE.left + first * this.slot));
    this.cursor.setAttribute("width", String(at < 0 ? 0 : (last - first + 1) * this.slot));
    if (at < 0) return fill(this.tip);
    const { format = count, formatTime } = this.options;
    const time = times[at];
    // As far as a flag reaches, so that pointing at one shows its marks.
    const reach = Math.max(0, MARK_WIDTH / 2 / this.slot - 0.5) * step;
    const marks = this.marksWithin(time - reach, time + step + reach);
    const title = formatTime?.(time) ?? (step >= DAY ? `${UTC_DATE.format(time)} (UTC)`
      : `${DATE.format(time)}, ${CLOCK.format(time)}${step >= HOUR ? `–${CLOCK.format(time + step)}` : ""}`);
    fill(this.tip, h("b", title),
      this.shown.map(({ name, tone, values }) => h("p", h(`i.swatch.${tone}`), name,
        h("b", values[at] === null ? "–" : format(Number(values[at]))))),
      marks.slice(0, MARKS_IN_TIP).map(mark => h("small", `${CLOCK.format(mark.time)} ${mark.text}`)),
      marks.length > MARKS_IN_TIP && h("small", `and ${marks.length - MARKS_IN_TIP} more`));
    const [x, room] = [this.x(time), this.plot.clientWidth - this.tip.offsetWidth];
    const left = x + this.slot + 12 <= room ? x + this.slot + 12 : x - 12 - this.tip.offsetWidth;
    this.tip.style.left = `${Math.max(0, left)}px`;
  }

  /** The first and the last period that are selected. */
  get range() {
    return [this.anchor < 0 ? this.at : this.anchor, this.at].sort((a, b) => a - b);
  }

  endDrag() {
    const [[first, last], { times, step }] = [this.range, this.data];
    this.anchor = -1;
    if (first < 0 || last === first) return this.point(this.at);
    this.point(-1);
    this.options.onRange?.(times[first], times[last] + step);
  }

  listen() {
    const { plot, options } = this;
    /** @param {PointerEvent} event */
    const under = event => Math.max(0, Math.floor(
      (event.clientX - plot.getBoundingClientRect().left - EDGE.left) / this.slot));
    const leave = () => {
      this.anchor = -1;
      this.point(-1);
    };
    plot.onpointermove = event => under(event) !== this.at && this.point(under(event));
    plot.onpointerdown = event => {
      this.point(under(event));
      if (!options.onRange || event.pointerType === "touch" || event.button) return;
      this.anchor = this.at;
      plot.setPointerCapture(event.pointerId);
    };
    plot.onpointerup = () => this.endDrag();
    plot.onpointerleave = event => event.pointerType !== "touch" && leave();
    plot.onpointercancel = plot.onblur = leave;
    plot.onkeydown = event => {
      const last = this.data.times.length - 1;
      const from = this.at < 0 ? last + 1 : this.at;
      const to = { ArrowLeft: from - 1, ArrowRight: from + 1, Home: 0, End: last }[event.key];
      if (event.key === "Escape") leave();
      if (event.key === "Enter") this.endDrag();
      if (to === undefined || event.altKey) return;
      event.preventDefault();
      if (!event.shiftKey || !options.onRange) this.anchor = -1;
      else if (this.anchor < 0) this.anchor = Math.min(from, last);
      this.point(Math.max(0, to));
    };
  }
}
