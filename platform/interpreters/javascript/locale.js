// QuickJS has no `Intl`. These methods give what Node gives in its default locale, en-US, and refuse any other locale or options:
// an error is better than a wrong format.

/** Replaces a method by `implement`, which gets `this` and the first `acceptedCount` arguments. */
function define(type, name, acceptedCount, implement) {
  function checked(...values) {
    const [locale = "en", options] = values.slice(acceptedCount);
    if (!/^en(-US)?$/i.test(locale) || options !== undefined) {
      throw new RangeError(`${name} cannot follow options or a locale other than en-US, because there is no Intl`);
    }
    return implement(this, ...values);
  }
  Object.defineProperty(type.prototype, name, { value: checked, writable: true, configurable: true });
}

const grouped = (integer) => String(integer).replace(/\B(?=(\d{3})+$)/g, ",");

/** At most three decimals. Like ICU, it rounds the shortest decimal form, and not the binary value. */
function formatNumber(number) {
  const sign = number < 0 || Object.is(number, -0) ? "-" : "";
  if (!Number.isFinite(number)) return Number.isNaN(number) ? "NaN" : `${sign}\u221e`;
  const [mantissa, exponent] = Math.abs(number).toExponential().split("e");
  const digits = mantissa.replace(".", "");
  // Ten-thousandths: one digit more than is shown.
  const length = Math.max(Number(exponent) + 5, 0);
  const thousandths = (BigInt(digits.padEnd(length, "0").slice(0, length)) + 5n) / 10n;
  const decimals = `.${String(thousandths % 1000n).padStart(3, "0")}`.replace(/\.?0*$/, "");
  return sign + grouped(thousandths / 1000n) + decimals;
}

const twoDigits = (number) => String(number).padStart(2, "0");
const day = (date) => `${date.getMonth() + 1}/${date.getDate()}/${date.getFullYear()}`;
const time = (date) =>
  `${date.getHours() % 12 || 12}:${twoDigits(date.getMinutes())}:${twoDigits(date.getSeconds())} ${date.getHours() < 12 ? "AM" : "PM"}`;
const ifValid = (format) => (date) => (Number.isNaN(date.getTime()) ? "Invalid Date" : format(date));

define(Number, "toLocaleString", 0, (number) => formatNumber(number.valueOf()));
define(BigInt, "toLocaleString", 0, grouped);
define(Date, "toLocaleString", 0, ifValid((date) => `${day(date)}, ${time(date)}`));
define(Date, "toLocaleDateString", 0, ifValid(day));
define(Date, "toLocaleTimeString", 0, ifValid(time));
define(String, "toLocaleLowerCase", 0, (text) => String(text).toLowerCase());
define(String, "toLocaleUpperCase", 0, (text) => String(text).toUpperCase());

// The order of Unicode's root collation, which puts these before digits and letters.
const SIGNS = "\t\n\v\f\r _-,;:!?.'\"()[]{}@*/\\&#%`^+<=>|~$";
const ACCENTS = "\u0301\u0300\u0306\u0302\u030c\u030a\u0308\u030b\u0303\u0307\u0338\u0327\u0328\u0304";
const DECOMPOSED = { "\xdf": "ss", "\xf8": "o\u0338", "\xd8": "O\u0338" };

const rank = (order, character) => order.indexOf(character) + 1 || order.length + character.codePointAt(0);

/** The three levels by which texts are ordered: letters, then accents, then case. */
function sortKey(text) {
  const [letters, accents, cases] = [[], [], []];
  for (const composed of text.normalize("NFD")) {
    for (const character of DECOMPOSED[composed] ?? composed) {
      const lower = character.toLowerCase();
      if (character >= "\u0300" && character <= "\u036f") {
        accents.push(rank(ACCENTS, character));
        continue;
      }
      letters.push(rank(SIGNS, lower));
      accents.push(0);
      cases.push(composed === "\xdf" ? 2 : Number(lower !== character));
    }
  }
  return [...letters, -1, ...accents, -1, ...cases, -1];
}

// Libraries name a locale only to get the same order everywhere, and they do get that.
define(String, "localeCompare", 2, (one, other) => {
  const [left, right] = [sortKey(String(one)), sortKey(String(other))];
  const first = left.findIndex((weight, index) => weight !== right[index]);
  return first < 0 ? 0 : Math.sign(left[first] - right[first]);
});
